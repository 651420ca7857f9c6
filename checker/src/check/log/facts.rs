//! The facts that the log check reports. Their wording is in `render`.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::anomaly::Scope;
use crate::anomaly::facts::Client;
use crate::finding::Validity;
use crate::history::Position;

pub(crate) const LOST: &str = "lost_write";
pub(crate) const UNSEEN: &str = "unseen";
pub(super) const UNEXPECTED: &str = "unexpected-message";
pub(super) const DUPLICATE: &str = "duplicate";

/// The counts behind the verdict on a history.
#[derive(Default, Serialize)]
pub(crate) struct LogSummary {
    pub(crate) scope: Scope,
    pub(crate) keys: usize,
    /// The number of messages that are known to have been committed.
    pub(crate) messages: u64,
    /// The number of acknowledged commits of offsets.
    pub(crate) commits: u64,
    /// The number of messages that some successful poll returned.
    pub(crate) polled: u64,
    /// The number of messages and commits whose survival no read tested.
    pub(crate) unverified: u64,
    /// The number of successful operations with a poll whose result was not recorded.
    pub(crate) polls_without_result: u64,
    /// The number of jumps within an operation that a rebalance may explain.
    pub(crate) possibly_rebalanced: u64,
    /// The number of anomalies of each kind, including those that are not listed.
    pub(crate) violations: BTreeMap<&'static str, u64>,
}

impl LogSummary {
    pub(crate) fn validity(&self) -> Validity {
        let has_evidence = match self.scope {
            Scope::Contents => self.polled > 0,
            _ => self.messages + self.commits > 0 && self.unverified == 0,
        };
        if !self.violations.is_empty() {
            Validity::Invalid
        } else if has_evidence && self.possibly_rebalanced == 0 {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }
}

/// A violation, its key, and its operations.
#[derive(Serialize)]
pub(crate) struct LogAnomaly {
    #[serde(skip)]
    pub(crate) key: Option<String>,
    #[serde(flatten)]
    pub(crate) violation: LogViolation,
    pub(crate) operations: Vec<Cited>,
}

/// An operation that an anomaly refers to.
#[derive(Serialize)]
pub(crate) struct Cited {
    pub(crate) process: Client,
    pub(crate) f: &'static str,
    pub(crate) position: Position,
}

/// A message, and its offset if that is known.
#[derive(Serialize)]
pub(crate) struct Entry {
    pub(crate) message: Value,
    pub(crate) offset: Option<i64>,
}

/// The facts of one violation. Each variant lists the operations of its [`LogAnomaly`].
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum LogViolation {
    /// The send, and a final read. No final read has the message.
    Lost { entry: Entry },
    /// The send, and the poll that returned `later`. No poll returned the message.
    Bypassed { entry: Entry, later: Entry },
    /// The send. No poll returned the message or a later one.
    Unseen { entry: Entry },
    /// A complete read that lacks the message, and the earlier operation that reported it.
    StaleLog { entry: Entry },
    /// The operations that reported `first` and `second`, which have the same offset.
    InconsistentOffsets { first: Entry, second: Entry },
    /// The operations that reported the message at each of `offsets`.
    Duplicate { message: Value, offsets: [i64; 2] },
    /// A poll of a message that was never sent.
    Unexpected { entry: Entry },
    /// A poll, and the failed send of the message.
    Aborted { entry: Entry },
    /// A transaction that polled its own message.
    Precommitted { entry: Entry },
    /// The poll that returned `next`, the one that returned `previous` unless `is_internal`, and
    /// the operation that reported `skipped`.
    Skip {
        previous: Entry,
        next: Entry,
        skipped: Entry,
        is_internal: bool,
    },
    /// The poll that returned `next`, and the one that returned `previous` unless `is_internal`.
    NonmonotonicPoll {
        previous: Entry,
        next: Entry,
        is_internal: bool,
    },
    /// A poll from `start` or the beginning, and the operation that reported `skipped`. If nothing
    /// is skipped, `first` is before `start`.
    WrongStart {
        start: Option<i64>,
        first: Entry,
        skipped: Option<Entry>,
    },
    /// The send of `next`, and that of `previous` unless `is_internal`.
    NonmonotonicSend {
        previous: Entry,
        next: Entry,
        is_internal: bool,
    },
    /// The commit, and a final read of the committed offset.
    LostCommit { offset: i64, read: Option<i64> },
    /// A read of the committed offset, and the operation that committed or read `offset` earlier.
    StaleCommit { offset: i64, read: Option<i64> },
    /// A read of an offset that no client had committed.
    UnexpectedCommit { read: i64 },
    /// The operations of a cycle. Each depends on the next, and the last on the first.
    Cycle { dependencies: Vec<Dependency> },
}

/// The reason that an operation must follow another.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Dependency {
    /// It polled a message that the other sent.
    Polled { key: Option<String>, message: Value },
    /// Its process performed the other first.
    Process,
    /// It began after the other completed.
    RealTime,
}

impl LogViolation {
    /// Returns the value of [`Anomaly::kind`](crate::finding::Anomaly::kind).
    pub(super) fn kind(&self) -> &'static str {
        let either = |is_internal: &bool, internal, external| {
            if *is_internal { internal } else { external }
        };
        match self {
            Self::Lost { .. } | Self::Bypassed { .. } | Self::LostCommit { .. } => LOST,
            Self::Unseen { .. } => UNSEEN,
            Self::StaleLog { .. } | Self::StaleCommit { .. } => "stale_read",
            Self::InconsistentOffsets { .. } => "inconsistent-offsets",
            Self::Duplicate { .. } => DUPLICATE,
            Self::Unexpected { .. } => UNEXPECTED,
            Self::UnexpectedCommit { .. } => "unexpected-offset",
            Self::Aborted { .. } => "G1a",
            Self::Precommitted { .. } => "precommitted-read",
            Self::Skip { is_internal, .. } => either(is_internal, "int-poll-skip", "poll-skip"),
            Self::NonmonotonicPoll { is_internal, .. } => {
                either(is_internal, "int-nonmonotonic-poll", "nonmonotonic-poll")
            }
            Self::WrongStart { skipped: None, .. } => "nonmonotonic-poll",
            Self::WrongStart { .. } => "poll-skip",
            Self::NonmonotonicSend { is_internal, .. } => {
                either(is_internal, "int-nonmonotonic-send", "nonmonotonic-send")
            }
            Self::Cycle { dependencies } => {
                let mut all = dependencies.iter();
                if all.clone().any(|one| matches!(one, Dependency::RealTime)) {
                    "G1c-realtime"
                } else if all.any(|one| matches!(one, Dependency::Process)) {
                    "G1c-process"
                } else {
                    "G1c"
                }
            }
        }
    }
}
