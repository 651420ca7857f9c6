//! The ways in which a test can ask the simulated cluster to misbehave.

use ordeal_nemesis::Node;
use std::ops::Range;
use std::time::Duration;

/// A leader that has lost its majority keeps serving reads.
pub(crate) const STALE_READS: &str = "stale_reads";
/// A leader acknowledges a write before any other node has it.
pub(crate) const EARLY_ACK: &str = "early_ack";
/// A power loss takes all that a node has written since the warm-up.
pub(crate) const NO_FSYNC: &str = "no_fsync";
/// A node starts with an empty log.
pub(crate) const NO_STORAGE: &str = "no_storage";
/// Every node answers reads from its own state, which followers update once a second.
pub(crate) const LOCAL_READS: &str = "local_reads";
/// A node exits when it is started again.
pub(crate) const NO_RESTART: &str = "no_restart";
/// Only a build can have this defect, which sets [`Behavior::invents_values_from`].
pub(crate) const INVENTED_VALUES: &str = "invented_values";

/// The seeded defects of the simulated target.
pub(super) const DEFECTS: [&str; 6] = [
    STALE_READS,
    EARLY_ACK,
    NO_FSYNC,
    NO_STORAGE,
    LOCAL_READS,
    NO_RESTART,
];

/// The text that precedes the name of a defect in the files of a described target.
pub(super) const DEFECT_MARK: &str = "# has the defect ";

/// The panic message of a node that crashes.
pub(crate) const PANIC: &str = "thread 'applier' panicked at src/log.rs:3:5: entry 9 is not there";

/// Something that happens at a planned time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Incident {
    /// The node exits with [`PANIC`].
    Crash(Node),
    /// The harness receives the signal with this number.
    Signal(u8),
}

/// The behavior of a simulated cluster. The default is correct and fast. Times count from the
/// deployment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Behavior {
    /// Defects in addition to those of the plan. The nodes do not report them.
    pub(crate) defects: Vec<&'static str>,
    /// Whether the nodes report a defect that the plan lacks.
    pub(crate) reports_defect: bool,
    /// The incidents, in the order of their times.
    pub(crate) incidents: Vec<(Duration, Incident)>,
    /// The period in which nodes report their status, but answer no request.
    pub(crate) stall: Range<Duration>,
    /// The period whose requests are never answered, even when it is over.
    pub(crate) forgetful: Range<Duration>,
    /// The node that stops reporting its status at that time, while its clients are still served.
    pub(crate) hangs_unnoticed: Option<(u16, Duration)>,
    /// Whether nodes answer no request while any link is cut.
    pub(crate) needs_all_links: bool,
    /// Whether a node that would not answer a dequeue reports an empty queue instead.
    pub(crate) guesses_empty_queue: bool,
    /// Whether a node that would not answer a `cas` reports a mismatch instead.
    pub(crate) guesses_mismatch: bool,
    /// Whether every write is declined while a link is cut.
    pub(crate) declines_under_partitions: bool,
    /// The time from which followers store entries, but never apply them.
    pub(crate) lags_from: Option<Duration>,
    /// The time from which reads of registers return a value that no client wrote.
    pub(crate) invents_values_from: Option<Duration>,
    /// The additional time that each request takes.
    pub(crate) latency: Duration,
    /// The additional time that a node takes to start.
    pub(crate) start_time: Duration,
    /// The time without partitions that a node needs to become a member again, after it was
    /// isolated or restarted. Meanwhile it reports its status, but its peers ignore it.
    pub(crate) rejoin_time: Duration,
    /// The time for which a node keeps running after a disk error.
    pub(crate) exit_delay: Duration,
    /// Whether a node leads only if it is promoted, except for the first leader.
    pub(crate) needs_promotion: bool,
    /// Whether threads appear to wait for a CPU most of the time.
    pub(crate) is_overloaded: bool,
    /// Whether installing a partition fails.
    pub(crate) cannot_cut: bool,
    /// Whether healing a partition fails.
    pub(crate) cannot_heal: bool,
    /// The keys of a description's commands that fail, each with the number of its failures.
    pub(crate) failing: Vec<(&'static str, usize)>,
}

impl Behavior {
    /// Returns the behavior of a cluster that has the defects that are marked in `text`.
    pub(super) fn of_build(text: &str) -> Self {
        let is_marked = |defect: &&str| text.contains(&format!("{DEFECT_MARK}{defect}"));
        Behavior {
            defects: DEFECTS.into_iter().filter(is_marked).collect(),
            invents_values_from: is_marked(&INVENTED_VALUES).then_some(Duration::from_secs(2)),
            ..Behavior::default()
        }
    }

    /// Returns the behavior of a cluster that has only `defect`.
    pub(crate) fn with(defect: &'static str) -> Self {
        let defects = vec![defect];
        Behavior {
            defects,
            ..Behavior::default()
        }
    }
}
