//! Checks the history while it is being recorded, and reports the first definite violation.
//!
//! A violation that matches a *known finding*, a bug that the user has accepted, is not reported.
//! Matching needs the kind of the anomaly, such as a stale read. A *diagnosis* derives that kind
//! from the history so far, which is kept in memory for this purpose.

use super::live::Live;
use crate::checks::diagnosis::{early_kinds, may_become};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::facts::LiveViolation;
use crate::finding::known::{KnownEntry, side_effects};
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Event;
use ordeal_workloads::check::{HistoryError, Monitor};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use tokio::sync::SetOnce;

/// The size of the history up to which violations are diagnosed, in bytes.
const HISTORY_BYTES_MAX: usize = 64 << 20;

/// The first definite violation, which tasks can wait for.
pub(crate) type FirstViolation = Arc<SetOnce<LiveViolation>>;

/// Starts a thread that feeds events to `watcher`, and returns the sender for those events. The
/// thread exits at the first error or new violation, or when the sender is dropped.
///
/// # Errors
/// If the thread cannot be started.
pub(super) fn watch(
    mut watcher: Watcher,
    live: Arc<Live>,
    first_violation: FirstViolation,
) -> io::Result<Sender<Event>> {
    let (sender, events) = channel();
    let check_all = move || {
        // Stop at the first result that is a violation or an error.
        let mut results = events.iter().map(|event| watcher.observe(event));
        match results.find_map(Result::transpose) {
            None => {}
            Some(Ok(violation)) => {
                // Only the first violation is kept.
                let _ = first_violation.set(violation);
            }
            Some(Err(error)) => live.log(
                "warning",
                format!(
                    "live checking stopped; the history will be checked after the run: {error}"
                ),
            ),
        }
    };
    std::thread::Builder::new()
        .name("watch".into())
        .spawn(check_all)?;
    Ok(sender)
}

/// A monitor that reports only the violations that the verdict will not find to be known.
pub(super) struct Watcher {
    monitor: Box<dyn Monitor>,
    known: Vec<KnownEntry>,
    /// The number of events so far.
    count: u64,
    /// The events so far as JSON, which is several times smaller, while they can serve a diagnosis.
    history: Option<Vec<u8>>,
    /// The workloads for which a violation has been examined. The monitor keeps returning a
    /// workload's first violation, so its later results are skipped.
    examined_workloads: BTreeSet<Option<String>>,
}

impl Watcher {
    /// Returns a watcher that diagnoses violations only if the run `has_built_in_operations`.
    pub(super) fn new(
        monitor: Box<dyn Monitor>,
        known: Vec<KnownEntry>,
        has_built_in_operations: bool,
    ) -> Self {
        Watcher {
            history: (has_built_in_operations && !known.is_empty()).then(Vec::new),
            monitor,
            known,
            count: 0,
            examined_workloads: BTreeSet::new(),
        }
    }

    /// Consumes the next `event`, and returns a new violation if there is one.
    fn observe(&mut self, mut event: Event) -> Result<Option<LiveViolation>, HistoryError> {
        // An anomaly names its events by index, but they get theirs only when they are stored.
        event.index = self.count;
        self.count += 1;

        let is_too_long = |json: &Vec<u8>| json.len() > HISTORY_BYTES_MAX;
        if self.history.as_ref().is_some_and(is_too_long) {
            self.history = None;
        }
        if let Some(json) = &mut self.history {
            serde_json::to_writer(json, &event).expect("events are serializable");
        }

        let Some(finding) = self.monitor.observe(&event)? else {
            return Ok(None);
        };
        let is_first_of_workload = self.examined_workloads.insert(finding.workload.clone());
        if !is_first_of_workload {
            return Ok(None);
        }

        let mut anomalies = finding.anomalies.iter().zip(self.kinds(&finding));
        let new = anomalies.find(|(_, kind)| !self.may_be_known(kind, &finding));
        Ok(new.map(|(anomaly, _)| LiveViolation {
            axis: Axis::Consistency,
            workload: finding.workload.clone(),
            description: anomaly.details.to_string(),
        }))
    }

    /// Returns the kind of each anomaly of `finding`, with a diagnosis if that is possible.
    fn kinds(&self, finding: &Finding) -> Vec<AnomalyKind> {
        let diagnosed = self.history.as_ref().and_then(|json| {
            let events = || Ok(serde_json::Deserializer::from_slice(json).into_iter::<Event>());
            early_kinds(finding, events).ok()
        });
        let anomalies = finding.anomalies.iter();
        diagnosed.unwrap_or_else(|| {
            anomalies
                .map(|anomaly| AnomalyKind::named(&anomaly.kind))
                .collect()
        })
    }

    /// Returns true if an entry may cover an anomaly of `finding` that has this `kind` so far.
    fn may_be_known(&self, kind: &AnomalyKind, finding: &Finding) -> bool {
        self.known.iter().any(|entry| {
            let is_about = |name| entry.workload.is_empty() || entry.workload.contains(name);
            let is_side_effect = entry.side_effects && side_effects(&entry.kind).contains(kind);
            finding.workload.as_ref().is_none_or(is_about)
                && (is_side_effect || may_become(kind, &entry.kind))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::events_of;
    use ordeal_checker::history::Time;
    use ordeal_workloads::WorkloadName;

    /// Returns true if the register history `script` stops a run that has an entry with `keys`.
    fn stops(script: &str, keys: &str) -> bool {
        let entry = toml::from_str(&format!("reason = 'r'\n{keys}")).unwrap();
        let workload = "register".parse::<WorkloadName>().unwrap().build(2);
        let mut watcher = Watcher::new(workload.monitor().unwrap(), vec![entry], true);

        // The monitor waits for later events.
        let events = events_of(&format!("{script}; write 8 ok; write 9 ok"));
        (1..).zip(events).any(|(seconds, mut event)| {
            event.time = Time(seconds * 1_000_000_000);
            event.index = 0;
            watcher.observe(event).unwrap().is_some()
        })
    }

    #[test]
    fn only_a_violation_that_no_entry_can_cover_stops_a_run() {
        let stale = "write 1 ok; write 2 ok; read null 1";
        let unwritten = "write 1 ok; read null 7";
        let failed = "write 7 fail; read null 7";
        for (script, kind, is_new) in [
            (stale, "lost write", false),
            (stale, "stale read", false),
            (stale, "read of an unwritten value", true),
            (stale, "lock held twice", true),
            (unwritten, "lost write", true),
            (unwritten, "duplicated write", true),
            (unwritten, "stale read", true),
            (unwritten, "read of an unwritten value", false),
            (unwritten, "future read", false),
            (failed, "lost write", true),
            (failed, "duplicated write", true),
        ] {
            let keys = format!("kind = '{kind}'");
            assert_eq!(stops(script, &keys), is_new, "{script}, {kind}");
        }
        assert!(!stops(
            failed,
            "kind = 'duplicated write'\nside_effects = true"
        ));
        assert!(stops(stale, "kind = 'stale read'\nworkload = 'set'"));
    }
}
