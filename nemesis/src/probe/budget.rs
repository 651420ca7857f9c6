//! Timeouts, retries and errors of probes.
//!
//! A probe tests whether a fault can be injected on this machine. It can time out on a busy machine
//! that supports the fault. It is therefore retried once with a tenfold timeout, and a second
//! timeout is reported with the load average.

use std::{
    fs, io, thread,
    time::{Duration, Instant},
};

use crate::{disk::DiskError, network::NetworkError, process::ProcessError};

/// The time limits of one probe attempt.
#[derive(Debug)]
pub(crate) struct ProbeBudget {
    /// The timeout for a step that normally takes milliseconds.
    pub(crate) wait: Duration,
    /// The maximum number of repetitions of a measurement that machine load can inflate.
    pub(crate) times: u32,
}

const FIRST_ATTEMPT: ProbeBudget = ProbeBudget {
    wait: Duration::from_secs(1),
    times: 3,
};
const SECOND_ATTEMPT: ProbeBudget = ProbeBudget {
    wait: Duration::from_secs(10),
    times: 12,
};

/// The reason why a probe failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeError {
    /// The probe observed an unexpected result.
    #[error("{0}")]
    Failed(String),
    /// The expected result did not occur in time.
    #[error("{0}")]
    TimedOut(String),
    /// The machine lacks a feature, and the fix is known.
    #[error("{reason}; {remedy}")]
    Unsupported { reason: String, remedy: String },
    /// `tc` failed with an error about a queueing discipline.
    #[error("{0}")]
    QdiscRejected(String),
}

impl ProbeError {
    /// Returns a closure for `map_err` that reports an unexpected error after `failure`.
    pub(crate) fn of<E: std::fmt::Display>(failure: &str) -> impl FnOnce(E) -> Self {
        move |error| Self::Failed(format!("{failure}: {error}"))
    }

    /// Prefixes the message with `step`, the part of the probe that failed.
    pub(crate) fn in_step(self, step: &str) -> Self {
        match self {
            Self::Failed(why) => Self::Failed(format!("{step}: {why}")),
            Self::TimedOut(why) => Self::TimedOut(format!("{step}: {why}")),
            // These do not depend on the step.
            Self::Unsupported { .. } | Self::QdiscRejected(_) => self,
        }
    }

    /// Encodes the error for [`crate::doctor::Row::result`]: the reason on the first line, and the
    /// remedy, if any, on the second. [`split_remedy`] decodes it.
    pub(crate) fn encode(self) -> String {
        match self {
            Self::Unsupported { reason, remedy } => {
                format!("{}\n{remedy}", reason.replace('\n', " "))
            }
            other => other.to_string().replace('\n', " "),
        }
    }
}

/// Splits the result of [`ProbeError::encode`] into the reason and the remedy.
pub(crate) fn split_remedy(encoded: &str) -> (&str, Option<&str>) {
    let parts = encoded.split_once('\n');
    parts.map_or((encoded, None), |(reason, remedy)| (reason, Some(remedy)))
}

impl ProbeBudget {
    /// Polls `condition` until it holds. On timeout, the error message starts with `failure`.
    pub(crate) fn until(
        &self,
        failure: &str,
        condition: impl Fn() -> bool,
    ) -> Result<(), ProbeError> {
        let until = Instant::now() + self.wait;
        while !condition() {
            if Instant::now() > until {
                return Err(self.timed_out(failure));
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Converts the error of a socket call that used this budget's timeout. The message starts with
    /// `failure`.
    pub(crate) fn socket_error(&self, failure: &str, error: &io::Error) -> ProbeError {
        if is_timeout(error) {
            self.timed_out(failure)
        } else {
            ProbeError::Failed(format!("{failure}: {error}"))
        }
    }

    pub(crate) fn timed_out(&self, failure: &str) -> ProbeError {
        ProbeError::TimedOut(format!("{failure} within {} s", self.wait.as_secs()))
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock
    )
}

impl From<NetworkError> for ProbeError {
    fn from(error: NetworkError) -> Self {
        let (reason, remedy) = match &error {
            NetworkError::Tun { source, advice } => (
                "/dev/net/tun is unavailable".to_owned(),
                format!("{advice}; the error was: {source}"),
            ),
            NetworkError::Missing { program, package } => (
                format!("{program} is not installed"),
                format!("run `sudo apt install {package}`"),
            ),
            NetworkError::Cannot { .. } => (
                "no rule or qdisc has this effect".to_owned(),
                "use `--network switch`".to_owned(),
            ),
            // `said` is the command's error output, in which `tc` mentions a qdisc that it rejects.
            NetworkError::Tool { said, .. } if said.contains("qdisc") => {
                return Self::QdiscRejected(error.to_string());
            }
            NetworkError::Call { source, .. } => return probe_error(is_timeout(source), &error),
            _ => return Self::Failed(error.to_string()),
        };
        Self::Unsupported { reason, remedy }
    }
}

impl From<ProcessError> for ProbeError {
    fn from(error: ProcessError) -> Self {
        probe_error(matches!(error, ProcessError::Deadline { .. }), &error)
    }
}

impl From<io::Error> for ProbeError {
    fn from(error: io::Error) -> Self {
        probe_error(is_timeout(&error), &error)
    }
}

impl From<DiskError> for ProbeError {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::Fuse { source, advice } => Self::Unsupported {
                reason: "/dev/fuse is unavailable".to_owned(),
                remedy: format!("{advice}; the error was: {source}"),
            },
            other => Self::Failed(other.to_string()),
        }
    }
}

fn probe_error(timed_out: bool, error: &dyn std::error::Error) -> ProbeError {
    if timed_out {
        ProbeError::TimedOut(error.to_string())
    } else {
        ProbeError::Failed(error.to_string())
    }
}

/// Runs `attempt`, and retries it once with a larger budget if it times out. Returns errors in the
/// form of [`ProbeError::encode`].
pub(crate) fn with_retry<T>(
    attempt: impl Fn(&ProbeBudget) -> Result<T, ProbeError>,
) -> Result<T, String> {
    retry_with_load(attempt, &load())
}

fn retry_with_load<T>(
    attempt: impl Fn(&ProbeBudget) -> Result<T, ProbeError>,
    load: &str,
) -> Result<T, String> {
    let result = match attempt(&FIRST_ATTEMPT) {
        Err(ProbeError::TimedOut(_)) => attempt(&SECOND_ATTEMPT),
        result => result,
    };
    result.map_err(|error| match error {
        ProbeError::TimedOut(why) => ProbeError::Unsupported {
            reason: format!("{why} (second attempt, {load})"),
            remedy:
                "the machine is overloaded or does not support this fault; retry when it is idle"
                    .to_owned(),
        }
        .encode(),
        other => other.encode(),
    })
}

/// Describes the machine's load, as in `load average 17.2 on 2 CPUs`.
fn load() -> String {
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    format!("load average {} on {cpus} CPUs", load_average())
}

fn load_average() -> String {
    let averages = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    averages.split(' ').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Runs a probe that times out `timeouts` times and then returns `then`. Returns the result and
    /// the number of attempts.
    fn run(timeouts: u32, then: Result<u8, &str>) -> (Result<u8, String>, u32) {
        let attempts = Cell::new(0);
        let attempt = |budget: &ProbeBudget| {
            attempts.set(attempts.get() + 1);
            if attempts.get() > timeouts {
                then.map_err(|why| ProbeError::Failed(why.to_owned()))
            } else {
                Err(budget.timed_out("the process did not exit"))
            }
        };
        let result = retry_with_load(attempt, "load average 9.5 on 2 CPUs");
        (result, attempts.get())
    }

    #[test]
    fn only_timeouts_are_retried() {
        assert_eq!(run(0, Ok(7)), (Ok(7), 1));
        assert_eq!(run(1, Ok(7)), (Ok(7), 2));
        let failure = Err("no such call".to_owned());
        assert_eq!(run(0, Err("no such call")), (failure.clone(), 1));
        assert_eq!(run(1, Err("no such call")), (failure, 2));
        let (result, attempts) = run(2, Ok(7));
        assert_eq!(attempts, 2);
        insta::assert_snapshot!(result.unwrap_err());
    }

    #[test]
    fn reason_is_separate_from_remedy() {
        let source = || io::Error::from_raw_os_error(libc::ENOENT);
        let advice = "the advice";
        let errors: [ProbeError; 5] = [
            DiskError::Fuse {
                source: source(),
                advice,
            }
            .into(),
            NetworkError::Tun {
                source: source(),
                advice,
            }
            .into(),
            NetworkError::Missing {
                program: "tc".to_owned(),
                package: "iproute2",
            }
            .into(),
            NetworkError::Cannot {
                effect: crate::PacketEffect::CorruptDeliver,
            }
            .into(),
            ProbeError::Failed("two\nlines".to_owned()),
        ];
        let lines = errors.map(|error| {
            let encoded = error.in_step("step").encode();
            let (reason, remedy) = split_remedy(&encoded);
            format!("{reason} => {remedy:?}")
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn load_average_is_a_number() {
        assert!(load_average().parse::<f64>().is_ok(), "{}", load());
    }
}
