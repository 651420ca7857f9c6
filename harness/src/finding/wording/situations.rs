//! The wording of the situations that a run did not reach.

use crate::finding::facts::Unreached;
use ordeal_checker::render::counted;
use std::fmt::{self, Display, Formatter};

impl Display for Unreached {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unreached::DiskError => "a disk error",
            Unreached::BrokenConnection => "a broken connection",
            Unreached::ReturnAsLeader => "a returning node as the leader",
            Unreached::Snapshot { .. } => "catching up by a snapshot",
            Unreached::CrashAtSnapshot => "a crash while a snapshot is installed",
        })
    }
}

impl Unreached {
    /// Returns the change to the target that would let a run reach the situation, if one would.
    pub(crate) fn advice(self) -> Option<String> {
        let lag = self.lag().filter(|lag| lag.writes > 0)?;
        let writes = counted(lag.writes, "write");
        let fewer = "keep at most 500 log entries behind a snapshot";
        Some(match (lag.needed_snapshot, lag.received_snapshot) {
            // The node needed one, and the round ended too early.
            (Some(true), _) => return None,
            (None, None) => format!(
                "a node missed {writes}; to confirm a snapshot, add its log line to the target as \
                 logs.events.snapshot-installed, and {fewer}"
            ),
            _ => format!("a node missed {writes} and needed none; configure the nodes to {fewer}"),
        })
    }
}
