//! The two properties of a plan's faults that decide how a run treats them.

use ordeal_nemesis::internal::Policy;

/// The origin of a kind of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultSource {
    /// A nemesis generates such faults, although a plan file may also list them. They can be
    /// generated again for another machine.
    ///
    /// They rely on no particular load, so the clients default to extra workers, large values and
    /// short-lived keys.
    Nemesis,
    /// The user has written steps in a file. Coverage requires every step to run, and every trigger
    /// to fire. The clients keep a plain load, on which the steps may rely.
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
    /// Many brief rounds advance on acknowledged writes, and so set the pace of the workers. The
    /// run records each round for coverage, and messages do not name each fault.
    ///
    /// A fault can be over within one request timeout, so the workers need a wider range of
    /// timeouts. A partition can also last as long as an election.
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
