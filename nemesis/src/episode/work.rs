//! Measures how much there is to do in some rounds, independently of the system.
//!
//! Systems differ widely in the time that a step takes. But on any one system, the themes take time
//! in proportion to their numbers of steps, more closely than to their estimates from timeouts.

use std::{iter::Sum, time::Duration};

use super::round::{Episode, Round};
use crate::step::{Control, Step};

/// The typical number of steps of a round that is generated during the run.
const STEPS_OF_GENERATED_ROUND: u32 = 50;
/// The number of steps that take as long as a typical `lag`.
const STEPS_OF_LAG: u32 = 15;

/// An amount of steps.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Work {
    /// The number of those that advance at the system's pace.
    pub(super) steps: u32,
    /// The time of those that wait for a fixed time.
    pub(super) sleep: Duration,
}

impl Work {
    /// Returns the work of the setup of `episode` and of its first `rounds`.
    pub(super) fn of_beginning(episode: &Episode, rounds: usize) -> Self {
        let setup = episode.setup.iter().map(Self::of_step);
        let rounds = episode.rounds.iter().take(rounds).map(Self::of_round);
        setup.chain(rounds).sum()
    }

    pub(super) fn of(episode: &Episode) -> Self {
        Self::of_beginning(episode, episode.rounds.len())
    }

    pub(super) fn of_steps(steps: u32) -> Self {
        Self {
            steps,
            sleep: Duration::ZERO,
        }
    }

    fn of_round(round: &Round) -> Self {
        match round.terms {
            Some(_) => Self::of_steps(STEPS_OF_GENERATED_ROUND),
            None => round.steps.iter().map(Self::of_step).sum(),
        }
    }

    fn of_step(step: &Step) -> Self {
        match step {
            Step::Let { .. } => Self::default(),
            Step::Control(Control::Lag(_)) => Self::of_steps(STEPS_OF_LAG),
            Step::Sleep(time) => match time.fixed() {
                Some(sleep) => Self { steps: 0, sleep },
                None => Self::of_steps(1),
            },
            _ => Self::of_steps(1),
        }
    }

    /// Returns the time that the work takes on a system that needs `step_time` for a step.
    pub(super) fn length(self, step_time: Duration) -> Duration {
        self.sleep + step_time * self.steps
    }
}

impl Sum for Work {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |total, part| Self {
            steps: total.steps + part.steps,
            sleep: total.sleep + part.sleep,
        })
    }
}
