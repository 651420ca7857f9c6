//! The exit status of a command.

use ordeal_checker::verdict::Validity;
use std::fmt;

/// The exit status of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Consistency, durability, progress and coverage are all valid, and nothing else is violated.
    Valid,
    /// There are violations, but the user has accepted all of them as known findings.
    Known,
    /// Consistency, durability, an assertion or a trace invariant is violated.
    Violated,
    /// No violation was found, but a check exhausted its budget or the run exercised too little.
    Undecided,
    /// The cluster did not recover in time, a node exited, or a scenario expectation failed.
    NoProgress,
    /// The signal with this number stopped the command before it found a violation.
    Interrupted(u8),
    /// The arguments or the plan are invalid, so nothing was started.
    Usage,
    /// The harness itself failed, which implies nothing about the target.
    Harness,
}

impl Exit {
    /// Returns the result for the target that this status implies.
    pub(crate) fn validity(self) -> Validity {
        match self {
            Exit::Valid | Exit::Known => Validity::Valid,
            Exit::Violated | Exit::NoProgress => Validity::Invalid,
            _ => Validity::Unknown,
        }
    }

    /// Returns the process exit code.
    pub(crate) fn code(self) -> u8 {
        match self {
            Exit::Valid | Exit::Known => 0,
            Exit::Violated => 1,
            Exit::Undecided => 2,
            Exit::NoProgress => 3,
            Exit::Usage => 64,
            Exit::Harness => 70,
            // The shell convention for a process that a signal terminated.
            Exit::Interrupted(signal) => 128 | signal,
        }
    }

    /// Returns the rank of this status when several are combined. A higher rank takes precedence.
    pub(crate) fn severity(self) -> u8 {
        match self {
            Exit::Violated => 7,
            Exit::NoProgress => 6,
            Exit::Harness => 5,
            Exit::Usage => 4,
            Exit::Undecided => 3,
            Exit::Interrupted(_) => 2,
            Exit::Known => 1,
            Exit::Valid => 0,
        }
    }

    /// Returns the more severe of the two statuses, or `self` if they are equally severe.
    pub(crate) fn worse(self, other: Exit) -> Exit {
        std::cmp::max_by_key(other, self, |exit| exit.severity())
    }

    /// Replaces a status that is not a failure by `Interrupted` if there is a `signal`.
    pub(crate) fn or_interrupted(self, signal: Option<u8>) -> Exit {
        match (self, signal) {
            (Exit::Valid | Exit::Known | Exit::Undecided, Some(signal)) => {
                Exit::Interrupted(signal)
            }
            _ => self,
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Exit::Valid => "valid",
            Exit::Known => "known",
            Exit::Violated => "violated",
            Exit::Undecided => "undecided",
            Exit::NoProgress => "no progress",
            Exit::Usage => "usage error",
            Exit::Harness => "harness error",
            Exit::Interrupted(_) => "interrupted",
        })
    }
}
