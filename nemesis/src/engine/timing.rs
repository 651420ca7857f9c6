//! Measures how long the system's elections take, and derives the lengths of waits from that.

use std::time::Duration;

use super::settings::EngineSettings;
use crate::step::StepTime;

/// The shortest wait that counts as an election.
const ELECTION_MIN: Duration = Duration::from_millis(100);
/// The number of election times after which a wait gives up on a cluster that need not serve.
const ELECTIONS_UNTIL_GIVING_UP: u32 = 3;
/// The assumed ratio of an election's length to a message's round trip. Raft requires elections to
/// be an order of magnitude slower than messages.
const REPLIES_PER_ELECTION: u32 = 10;
/// The assumed ratio of a request's timeout to a message's round trip, in a system without a
/// leader. It is large because a quorum write takes several round trips.
const REPLIES_PER_REQUEST: u32 = 50;

/// The typical times of the system under test. They are real times, because the nodes' timers keep
/// running on a busy machine.
pub(super) struct Timing {
    has_leader: bool,
    election_timeout: Duration,
    request_timeout: Duration,
    /// The lengths of the elections so far, in ascending order.
    elections: Vec<Duration>,
}

impl Timing {
    pub(super) fn new(settings: &EngineSettings) -> Self {
        Self {
            has_leader: settings.model.topology.has_leader,
            election_timeout: settings.limits.election_timeout,
            request_timeout: settings.limits.request_timeout,
            elections: Vec::new(),
        }
    }

    /// Records an election that took `length`.
    pub(super) fn note_election(&mut self, length: Duration) {
        if length >= ELECTION_MIN {
            let index = self.elections.partition_point(|earlier| *earlier < length);
            self.elections.insert(index, length);
        }
    }

    /// Returns the median of the elections so far, or else a third of the election timeout.
    pub(super) fn election_time(&self) -> Duration {
        // A system without a leader has no elections. A fault delays its requests only until they
        // time out, so that timeout takes the place of an election.
        if !self.has_leader {
            return self.request_timeout;
        }

        let median = self.elections.get(self.elections.len() / 2).copied();
        median.unwrap_or(self.election_timeout / 3)
    }

    /// Returns the time within which a node replies to a message, if it replies at all.
    pub(super) fn reply_time(&self) -> Duration {
        if self.has_leader {
            self.election_time() / REPLIES_PER_ELECTION
        } else {
            self.request_timeout / REPLIES_PER_REQUEST
        }
    }

    /// Returns the time within which any node's election timer expires. A typical election takes
    /// only as long as the shortest of several timers.
    pub(super) fn longest_timer(&self) -> Duration {
        self.election_time() * 3 / 2
    }

    /// Returns the time after which a wait gives up on a cluster that need not serve.
    pub(super) fn give_up_time(&self) -> Duration {
        ELECTIONS_UNTIL_GIVING_UP * self.election_time()
    }

    /// Returns the length of `time` on this system.
    pub(super) fn length(&self, time: StepTime) -> Duration {
        time.length(self.election_time())
    }
}
