//! The error type of the disk backends.

use std::{
    io,
    path::{Path, PathBuf},
};

use nix::errno::Errno;

use super::{Damage, DiskFaultId};
use crate::node::Node;

/// An error from creating a disk or injecting a disk fault.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DiskError {
    /// The node's data directory is not managed by this backend.
    #[error("the data directory of {0} is not managed by the disk backend")]
    NoDisk(Node),
    /// The disk fault was never installed or has been healed.
    #[error("disk fault {} is not installed", .0.0)]
    NoSuchAilment(DiskFaultId),
    /// The backend does not support the operation.
    #[error("the disk backend does not support {what}: {why}")]
    Unsupported {
        /// The requested operation.
        what: String,
        /// The reason and the suggested fix.
        why: &'static str,
    },
    /// The disk holds no data to damage.
    #[error("cannot apply {damage} to the disk of {node}: there is no data to damage")]
    Nothing {
        /// The node that owns the disk.
        node: Node,
        /// The requested damage.
        damage: Damage,
    },
    /// The node runs in a container, and has written a file that is not on its disk.
    #[error(
        "{node} keeps data outside its volumes, which a power loss does not affect: {file:?}; add \
         its directory to `volumes`, or to `scratch` if it is not data"
    )]
    OutsideVolumes {
        /// The node.
        node: Node,
        /// The largest such file, as the container sees it.
        file: PathBuf,
    },
    /// The FUSE device is missing or inaccessible.
    #[error("cannot open /dev/fuse: {source}; {advice}")]
    Fuse {
        /// The underlying error.
        source: io::Error,
        /// The suggested fix.
        advice: &'static str,
    },
    /// The machine lacks something that real file systems need.
    #[error("{reason}; {advice}")]
    Unavailable {
        /// The missing prerequisite.
        reason: String,
        /// The suggested fix.
        advice: &'static str,
    },
    /// A system call failed unexpectedly.
    #[error("disk {}: {call}: {source}", .path.display())]
    Call {
        /// The disk's mount point.
        path: PathBuf,
        /// The operation that failed.
        call: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

impl DiskError {
    /// Returns a closure for `map_err` that reports a failed `call` on the disk at `path`.
    pub(super) fn call(path: &Path, call: &'static str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Call { path, call, source }
    }
}

/// Returns the suggested fix for a failure to open `/dev/fuse`.
pub(super) fn advice(source: &io::Error) -> &'static str {
    match source.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EACCES | Errno::EPERM) => {
            "use sudo or run `sudo chmod 666 /dev/fuse`; in a container, pass `--device \
             /dev/fuse`; if access is still denied, check `findmnt -T /dev/fuse` for `nodev`"
        }
        _ => "run `sudo modprobe fuse`, or start the container with `--device /dev/fuse`",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskBackendPreference;

    #[test]
    fn error_messages() {
        let node = Node(2);
        let damage = Damage::Truncate;
        let fuse = |errno| {
            let source = io::Error::from_raw_os_error(errno);
            let advice = advice(&source);
            DiskError::Fuse { source, advice }
        };
        let errors = [
            DiskError::NoDisk(node),
            DiskError::NoSuchAilment(DiskFaultId(7)),
            DiskError::Unsupported {
                what: "power loss".to_owned(),
                why: "reason",
            },
            DiskError::Nothing { node, damage },
            fuse(libc::ENOENT),
            fuse(libc::EACCES),
            DiskError::call(Path::new("/data"), "mount")(io::Error::other("cause")),
        ];
        let mut lines = errors.map(|error| error.to_string()).to_vec();
        lines.push(
            "tape"
                .parse::<DiskBackendPreference>()
                .unwrap_err()
                .to_string(),
        );
        insta::assert_snapshot!(lines.join("\n"));
    }
}
