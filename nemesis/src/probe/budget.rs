//! How long a probe waits, and what it comes to when that was not long enough.
//!
//! A machine that is busy is slow, and lacks nothing. So whatever does not come in time is tried
//! once more with ten times as much, and told with the machine's load.

use std::{
    fs, io, thread,
    time::{Duration, Instant},
};

use crate::{disk::DiskError, network::NetworkError, process::ProcessError};

/// The time that a probe is given.
#[derive(Debug)]
pub(crate) struct ProbeBudget {
    /// For anything that takes milliseconds.
    pub(crate) wait: Duration,
    /// How often it measures what only a busy machine makes longer.
    pub(crate) times: u32,
}

const FIRST: ProbeBudget = ProbeBudget {
    wait: Duration::from_secs(1),
    times: 3,
};
const SECOND: ProbeBudget = ProbeBudget {
    wait: Duration::from_secs(10),
    times: 12,
};

/// Why a probe has not seen what it was to see.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeError {
    /// It was seen to be otherwise.
    #[error("{0}")]
    Failed(String),
    /// It did not come in time.
    #[error("{0}")]
    TimedOut(String),
}

impl ProbeError {
    /// The same, told of one part of what was tried.
    pub(crate) fn of(self, what: &str) -> Self {
        match self {
            Self::Failed(why) => Self::Failed(format!("{what}: {why}")),
            Self::TimedOut(why) => Self::TimedOut(format!("{what}: {why}")),
        }
    }
}

impl ProbeBudget {
    /// Waits until something is so, which otherwise is late.
    pub(crate) fn until(
        &self,
        unless: &str,
        condition: impl Fn() -> bool,
    ) -> Result<(), ProbeError> {
        let until = Instant::now() + self.wait;
        while !condition() {
            if Instant::now() > until {
                return Err(self.timed_out(unless));
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// What a call of a socket has come to that was to wait so long.
    pub(crate) fn over(&self, what: &str, error: &io::Error) -> ProbeError {
        if is_late(error) {
            self.timed_out(what)
        } else {
            ProbeError::Failed(format!("{what}: {error}"))
        }
    }

    pub(crate) fn timed_out(&self, what: &str) -> ProbeError {
        ProbeError::TimedOut(format!("{what} within {} s", self.wait.as_secs()))
    }
}

fn is_late(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock
    )
}

impl From<NetworkError> for ProbeError {
    fn from(error: NetworkError) -> Self {
        let late = matches!(&error, NetworkError::Call { source, .. } if is_late(source));
        probe_error(late, &error)
    }
}

impl From<ProcessError> for ProbeError {
    fn from(error: ProcessError) -> Self {
        probe_error(matches!(error, ProcessError::Deadline { .. }), &error)
    }
}

impl From<io::Error> for ProbeError {
    fn from(error: io::Error) -> Self {
        probe_error(is_late(&error), &error)
    }
}

impl From<DiskError> for ProbeError {
    fn from(error: DiskError) -> Self {
        Self::Failed(error.to_string())
    }
}

fn probe_error(late: bool, error: &dyn std::error::Error) -> ProbeError {
    if late {
        ProbeError::TimedOut(error.to_string())
    } else {
        ProbeError::Failed(error.to_string())
    }
}

/// Tries something; once more, with more patience, where it is late.
pub(crate) fn in_time<T>(
    attempt: impl Fn(&ProbeBudget) -> Result<T, ProbeError>,
) -> Result<T, String> {
    in_time_under(attempt, &load())
}

fn in_time_under<T>(
    attempt: impl Fn(&ProbeBudget) -> Result<T, ProbeError>,
    load: &str,
) -> Result<T, String> {
    match attempt(&FIRST) {
        Ok(seen) => return Ok(seen),
        Err(ProbeError::Failed(why)) => return Err(why),
        Err(ProbeError::TimedOut(_)) => {}
    }
    attempt(&SECOND).map_err(|error| match error {
        ProbeError::Failed(why) => why,
        ProbeError::TimedOut(why) => format!(
            "{why}, at the second try: either this machine is too slow for it just now ({load}), \
             or it cannot do it; try again when it has less to do"
        ),
    })
}

/// How much the machine has to do: `a load of 17.2 on 2 processors`.
fn load() -> String {
    let told = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = told.split(' ').next().unwrap_or_default();
    let processors = thread::available_parallelism().map_or(1, usize::from);
    format!("a load of {load} on {processors} processors")
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Tries what is late so often, and then comes to this.
    fn tried(late: u32, then: Result<u8, &str>) -> (Result<u8, String>, u32) {
        let tries = Cell::new(0);
        let attempt = |budget: &ProbeBudget| {
            tries.set(tries.get() + 1);
            if tries.get() > late {
                then.map_err(|why| ProbeError::Failed(why.to_owned()))
            } else {
                Err(budget.timed_out("it did not end"))
            }
        };
        let tried = in_time_under(attempt, "a load of 9.5 on 2 processors");
        (tried, tries.get())
    }

    #[test]
    fn what_is_late_is_tried_again_and_told_with_the_load_and_what_cannot_be_is_not() {
        assert_eq!(tried(0, Ok(7)), (Ok(7), 1));
        assert_eq!(tried(1, Ok(7)), (Ok(7), 2));
        let cannot = Err("no such call".to_owned());
        assert_eq!(tried(0, Err("no such call")), (cannot.clone(), 1));
        assert_eq!(tried(1, Err("no such call")), (cannot, 2));
        let (tried, tries) = tried(2, Ok(7));
        let why = tried.unwrap_err();
        assert_eq!(tries, 2);
        assert!(
            why.starts_with("it did not end within 10 s, at the second try"),
            "{why}"
        );
        assert!(why.contains("a load of 9.5 on 2 processors"), "{why}");
    }

    #[test]
    fn the_load_of_this_machine_is_a_number() {
        let load = load();
        let number = load.strip_prefix("a load of ").unwrap();
        assert!(
            number.split(' ').next().unwrap().parse::<f64>().is_ok(),
            "{load}"
        );
    }
}
