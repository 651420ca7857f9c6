//! The two properties of a plan's faults that decide how a run treats them: who chooses the faults,
//! and when the next one starts.
//!
//! *Coverage* is the part of the verdict that decides whether a run has tested enough to pass.

use ordeal_nemesis::internal::Policy;

/// The origin of a kind of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultSource {
    /// A nemesis generates the faults from the seed, so they can be generated again for another
    /// machine. A stored plan lists the result.
    ///
    /// Random faults do not depend on particular requests. The clients therefore default to a
    /// varied load, with extra workers, large values and short-lived keys.
    Nemesis,
    /// The user has written steps in a file. Coverage requires every step to run, and every fault
    /// that waits for an event to start. The clients keep a plain load, because the steps may rely
    /// on its timing.
    Script,
    /// The user enters steps during the run. They are treated like those of a script. In addition,
    /// the run reports violations and new leaders as they occur.
    Prompt,
}

/// The rule for when the next fault starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pacing {
    /// Each fault has a start and a duration, which shrinking can change. Coverage derives its
    /// rounds from those times, and requires a new leader after faults that took out the old one.
    Clock,
    /// Each step runs once, and waits for evidence of its effect.
    Steps,
    /// Faults come in many brief rounds, each of which ends when enough writes are acknowledged.
    /// The rounds therefore also set the pace of the workers. The run records each round for
    /// coverage, and its messages do not name each fault, because there are too many.
    ///
    /// A fault can end within one request timeout, so the workers need a wider range of timeouts. A
    /// partition can also last as long as an election.
    Rounds,
}

impl Pacing {
    /// Returns the rules by which the engine executes steps.
    pub(crate) fn step_policy(self) -> Policy {
        match self {
            Pacing::Clock | Pacing::Steps => Policy::SCENARIO,
            Pacing::Rounds => Policy::EPISODES,
        }
    }
}
