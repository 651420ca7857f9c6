//! Learns from the earlier attempts of a run which method best makes a chosen candidate win. An
//! attempt leads to a *decision* if the candidate reaches its goal, or its voters refuse it.

use std::collections::BTreeMap;

/// The number of elections that may run out of time, without any decision so far, before the system
/// counts as unsteerable. If half of a system's elections can be steered, the chance of giving up
/// by mistake is 1 in 16.
const LOSSES_MAX: u32 = 4;

/// A way to make a candidate request votes before its voters do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Method {
    /// The target's own `campaign` command.
    Command,
    /// The voters are paused until the candidate's timer has expired.
    PauseVoters,
    /// No voter is paused, and the candidate's timer expires by itself. Some voters count ticks,
    /// which stop during a pause, so only this method makes them give up on their old leader.
    Wait,
}

/// The results of the attempts so far.
#[derive(Debug, Default)]
pub(super) struct Experience {
    /// For each method, the attempts that led to a decision, minus those that did not.
    scores: BTreeMap<Method, i64>,
    /// The pauses after which the voters campaigned immediately, minus the other pauses.
    expired_timer_score: i64,
    /// Whether a node has ever accepted the target's command.
    has_command_worked: bool,
    /// Whether any attempt has led to a decision.
    has_decided: bool,
    /// The number of elections that ran out of time.
    losses: u32,
}

impl Experience {
    /// Returns the method of the attempt that follows one with the method `last`.
    pub(super) fn choose_method(&self, has_command: bool, last: Option<Method>) -> Method {
        // Until a command has worked, it takes turns with the other methods. One attempt shows
        // little: a busy node may have missed the command, or may not have needed it.
        let is_turn_of_command = matches!(last, None | Some(Method::PauseVoters));
        if has_command && (self.has_command_worked || is_turn_of_command) {
            return Method::Command;
        }

        // Each of the other two methods prepares for the other, so they alternate. The one that
        // has worked better begins.
        let score = |method| self.scores.get(&method).copied().unwrap_or(0);
        match last {
            Some(Method::Wait) => Method::PauseVoters,
            None if score(Method::PauseVoters) > score(Method::Wait) => Method::PauseVoters,
            _ => Method::Wait,
        }
    }

    pub(super) fn note_attempt(&mut self, method: Method, is_decisive: bool) {
        let score = self.scores.entry(method).or_default();
        *score += if is_decisive { 1 } else { -1 };
        self.has_decided |= is_decisive;
    }

    /// Records an election that ran out of time.
    pub(super) fn note_loss(&mut self) {
        self.losses += 1;
    }

    /// Records that a node has accepted the target's command.
    pub(super) fn note_accepted_command(&mut self) {
        self.has_command_worked = true;
    }

    /// Records whether the election timer of a voter expired while it was paused.
    pub(super) fn note_pause(&mut self, has_timer_expired: bool) {
        self.expired_timer_score += if has_timer_expired { 1 } else { -1 };
    }

    pub(super) fn has_command_worked(&self) -> bool {
        self.has_command_worked
    }

    /// Returns true if election timers seem to expire during a pause. Those that follow a clock do,
    /// and those that count ticks do not.
    pub(super) fn do_timers_expire_in_pause(&self) -> bool {
        self.expired_timer_score > 0
    }

    /// Returns true if further elections would probably only run out of time.
    pub(super) fn is_futile(&self) -> bool {
        !self.has_decided && self.losses >= LOSSES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_decision_outweighs_any_number_of_losses() {
        let mut experience = Experience {
            losses: u32::MAX,
            ..Experience::default()
        };
        assert!(experience.is_futile());
        experience.note_attempt(Method::Wait, true);
        experience.note_attempt(Method::Wait, false);
        assert!(!experience.is_futile());
    }

    #[test]
    fn command_that_never_succeeded_takes_turns_with_steering_from_outside() {
        let attempts = |has_command_worked| {
            let experience = Experience {
                has_command_worked,
                ..Experience::default()
            };
            let mut last = None;
            [(); 4].map(|()| {
                let method = experience.choose_method(true, last);
                last = Some(method);
                method
            })
        };
        assert_eq!(attempts(true), [Method::Command; 4]);
        assert_eq!(
            attempts(false),
            [
                Method::Command,
                Method::Wait,
                Method::PauseVoters,
                Method::Command
            ]
        );
    }
}
