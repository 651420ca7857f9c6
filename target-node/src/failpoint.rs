//! Failpoints: named sites in the code at which the node can be made to crash, sleep or fail a
//! system call.
//!
//! If no failpoint is set, passing a site costs one atomic load.

#![allow(
    clippy::disallowed_methods,
    reason = "the sleep action blocks the thread on purpose"
)]

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use thiserror::Error;

use crate::protocol::{self, FailpointAction, FailpointRequest, FailpointState, SystemError};

/// Declares the failpoint sites. Each has a variant, a name, a flag that is true if it represents a
/// system call that can fail, and a description.
macro_rules! sites {
    ($($variant:ident $name:literal $fails:literal $summary:literal)*) => {
        /// A location in the code at which a failpoint can be set.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Site {
            $(#[doc = $summary] $variant,)*
        }

        impl Site {
            const ALL: &[Self] = &[$(Self::$variant,)*];

            const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns true if the site represents a system call and can return an error.
            const fn can_fail(self) -> bool {
                match self { $(Self::$variant => $fails,)* }
            }
        }
    };
}

sites! {
    BeforeRecover "before_recover" false "At startup, before the data directory is read."
    AfterRecover "after_recover" false "At startup, after recovery and before serving clients."
    BeforePersist "before_persist" false "Before the driver submits a batch to the log writer."
    BeforeSend "before_send" false "Before sending messages that do not wait for the disk."
    BeforePromise "before_promise" false "Before sending votes and acknowledgements."
    AfterPromise "after_promise" false "After sending votes and acknowledgements."
    BeforeApply "before_apply" false "Before applying each entry."
    AfterApply "after_apply" false "After applying each entry, before responding to its client."
    AfterReply "after_reply" false "After responding to a client."
    BeforeInstall "before_install" false "Before restoring the state machine from a snapshot."
    AfterInstall "after_install" false "After restoring the state machine from a snapshot."
    BeforeSnapshot "before_snapshot" false "Before taking a snapshot."
    AfterSnapshot "after_snapshot" false "After taking a snapshot, before it is written."
    BeforeWrite "before_write" true "Before writing log records."
    BeforeSync "before_sync" true "After writing log records, before the fsync."
    AfterSync "after_sync" true "After the fsync of the log, before the driver is notified."
    BeforeSnapshotWrite "before_snapshot_write" true "Before writing a snapshot file."
    BeforeSnapshotRename "before_snapshot_rename" true
        "After writing and syncing a snapshot under its temporary name."
    AfterSnapshotRename "after_snapshot_rename" true "After renaming a snapshot to its final name."
    BeforePurge "before_purge" true "Before deleting a log file."
    AfterPurge "after_purge" true "After deleting a log file."
}

impl Site {
    fn names() -> Vec<&'static str> {
        Self::ALL.iter().map(|site| site.name()).collect()
    }
}

/// An invalid failpoint request.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum FailpointError {
    #[error("unknown failpoint site {0:?}; expected one of: {all}", all = Site::names().join(", "))]
    NoSite(String),
    #[error(
        "failpoint site {0} is not a system call and cannot return an error; use crash or sleep"
    )]
    CannotFail(&'static str),
}

/// The table of active failpoints. Clones share the same table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failpoints {
    is_armed: Arc<AtomicBool>,
    points: Arc<Mutex<BTreeMap<Site, FailpointState>>>,
}

impl Failpoints {
    /// Runs the failpoint at a system call's `site`, if one is set, and returns any injected error.
    pub(crate) fn hit(&self, site: Site) -> io::Result<()> {
        if self.is_armed.load(Ordering::Relaxed) {
            self.act(site)
        } else {
            Ok(())
        }
    }

    /// Runs the failpoint at a `site` that cannot return an error, if one is set.
    pub(crate) fn pass(&self, site: Site) {
        debug_assert!(!site.can_fail(), "{site:?} can fail; call `hit` instead");
        let done = self.hit(site);
        done.expect("`set` rejects error actions for sites that cannot fail");
    }

    fn act(&self, site: Site) -> io::Result<()> {
        let action = {
            let mut points = self.points();
            let Some(point) = points.get_mut(&site) else {
                return Ok(());
            };
            point.hits += 1;
            let is_exhausted = point
                .request
                .limit
                .is_some_and(|limit| point.fired >= limit);
            if point.hits <= point.request.skip || is_exhausted {
                return Ok(());
            }
            point.fired += 1;
            point.request.action
        };
        match action {
            FailpointAction::Crash => {
                let sent = kill(Pid::this(), Signal::SIGKILL);
                unreachable!("the process survived SIGKILL: {sent:?}")
            }
            FailpointAction::Sleep { ms } => {
                thread::sleep(Duration::from_millis(ms));
                Ok(())
            }
            FailpointAction::Error(error) => Err(io::Error::from(match error {
                SystemError::Io => Errno::EIO,
                SystemError::NoSpace => Errno::ENOSPC,
            })),
        }
    }

    /// Creates a table with the failpoints in `requests` already set.
    pub(crate) fn of(requests: &[FailpointRequest]) -> Result<Self, FailpointError> {
        let failpoints = Self::default();
        requests
            .iter()
            .try_for_each(|request| failpoints.set(request.clone()))?;
        Ok(failpoints)
    }

    /// Sets a failpoint, replacing any existing one at the same site.
    pub(crate) fn set(&self, request: FailpointRequest) -> Result<(), FailpointError> {
        let site = find(&request.site)?;
        if matches!(request.action, FailpointAction::Error(_)) && !site.can_fail() {
            return Err(FailpointError::CannotFail(site.name()));
        }
        let point = FailpointState {
            request,
            hits: 0,
            fired: 0,
        };
        self.points().insert(site, point);
        self.is_armed.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Removes the failpoint at `site`, or all failpoints if `site` is `None`.
    pub(crate) fn clear(&self, site: Option<&str>) -> Result<(), FailpointError> {
        let site = site.map(find).transpose()?;
        let mut points = self.points();
        points.retain(|&point, _| site.is_some_and(|site| point != site));
        self.is_armed.store(!points.is_empty(), Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn list(&self) -> protocol::Failpoints {
        protocol::Failpoints {
            set: self.points().values().cloned().collect(),
            sites: Site::names().into_iter().map(str::to_owned).collect(),
        }
    }

    fn points(&self) -> MutexGuard<'_, BTreeMap<Site, FailpointState>> {
        self.points.lock().expect("the lock is not poisoned")
    }
}

fn find(name: &str) -> Result<Site, FailpointError> {
    let found = Site::ALL.iter().copied().find(|site| site.name() == name);
    found.ok_or_else(|| FailpointError::NoSite(name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(site: &str, action: FailpointAction) -> FailpointRequest {
        FailpointRequest {
            site: site.to_owned(),
            action,
            skip: 0,
            limit: None,
        }
    }

    #[test]
    fn failpoint_honors_skip_and_limit() {
        let failpoints = Failpoints::default();
        let error = FailpointAction::Error(SystemError::Io);
        let limited = FailpointRequest {
            skip: 1,
            limit: Some(2),
            ..request("before_sync", error)
        };
        failpoints.set(limited).unwrap();
        let results: Vec<bool> = (0..5)
            .map(|_| failpoints.hit(Site::BeforeSync).is_ok())
            .collect();
        assert_eq!(results, [true, false, false, true, true]);
        assert!(failpoints.hit(Site::BeforeWrite).is_ok());
        let listed = failpoints.list();
        assert_eq!((listed.set[0].hits, listed.set[0].fired), (5, 2));
        failpoints.clear(Some("before_sync")).unwrap();
        assert!(failpoints.list().set.is_empty());
    }

    #[test]
    fn rejects_unknown_sites_and_impossible_errors() {
        let failpoints = Failpoints::default();
        let unknown = failpoints.set(request("before_lunch", FailpointAction::Crash));
        assert_eq!(
            unknown,
            Err(FailpointError::NoSite("before_lunch".to_owned()))
        );
        let error = FailpointAction::Error(SystemError::NoSpace);
        let result = failpoints.set(request("before_apply", error));
        assert_eq!(result, Err(FailpointError::CannotFail("before_apply")));
        assert!(failpoints.clear(Some("before_lunch")).is_err());
    }
}
