//! From the events of a run to findings: each workload's checks, each on its axis.

use crate::operation::Foreign;
use ordeal_checker::history::{Event, MalformedHistory};
use ordeal_checker::judge;
use ordeal_checker::linearizability::MonitorError;
use ordeal_checker::verdict::Finding;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The question that a check answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Axis {
    /// Is the client history what the workload promises?
    Consistency,
    /// Is every acknowledged write still there?
    Durability,
}

/// One property of a run's events.
pub trait Check: Send + Sync {
    /// The axis it speaks on.
    fn axis(&self) -> Axis;

    /// Nothing seen yet of a history.
    fn begin(&self) -> Box<dyn Judge>;

    /// Its answer on a whole history.
    ///
    /// # Errors
    /// If the events are not a history that this workload could have left.
    fn judge(&self, events: &[Event], effort: &Effort) -> Result<Judgement, Unjudgeable> {
        let mut judge = self.begin();
        for (line, event) in (1..).zip(events) {
            judge.see(line, event)?;
        }
        Ok(judge.finish(effort))
    }
}

/// A check made of its axis and of a function that makes its judge.
pub(crate) struct Property<F = fn() -> Box<dyn Judge>>(pub(crate) Axis, pub(crate) F);

/// A [`Property`] whose judge has parameters.
pub(crate) fn property(
    axis: Axis,
    begin: impl Fn() -> Box<dyn Judge> + Send + Sync + 'static,
) -> Box<dyn Check> {
    Box::new(Property(axis, begin))
}

impl<F: Fn() -> Box<dyn Judge> + Send + Sync> Check for Property<F> {
    fn axis(&self) -> Axis {
        self.0
    }

    fn begin(&self) -> Box<dyn Judge> {
        (self.1)()
    }
}

/// A check that is shown a history event by event, and keeps no more of it than it needs.
pub trait Judge: Send {
    /// Takes note of an event, in the order of the file, where it stands on that line.
    ///
    /// # Errors
    /// If with it the events are not a history that this workload could have left.
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable>;

    /// The answer.
    fn finish(self: Box<Self>, effort: &Effort) -> Judgement;
}

/// So many events are shown to all checks of a workload together. Of a longer history fewer of them
/// are shown it at a time, since what each takes note of has to fit in memory.
const EVENTS_TOGETHER: u64 = 1_000_000;

/// So many of these checks are shown a history of so many events together.
pub fn together(checks: usize, events: u64) -> usize {
    let passes = usize::try_from(events / EVENTS_TOGETHER).unwrap_or(usize::MAX);
    checks.div_ceil(passes.saturating_add(1)).max(1)
}

/// The answers of these checks, in their order, on a history of so many events, which can be read
/// again and again.
///
/// # Errors
/// If it cannot be read, or is not one that their workload could have left.
pub fn judge_all<Events, E>(
    checks: &[Box<dyn Check>],
    effort: &Effort,
    count: u64,
    read: impl Fn() -> Result<Events, E>,
) -> Result<Vec<Judgement>, E>
where
    Events: Iterator<Item = Result<Event, E>>,
    E: From<Unjudgeable>,
{
    let mut judgements = Vec::with_capacity(checks.len());
    for together in checks.chunks(together(checks.len(), count)) {
        let mut judges: Vec<_> = together.iter().map(|check| check.begin()).collect();
        for (line, event) in (1..).zip(read()?) {
            let event = event?;
            for judge in &mut judges {
                judge.see(line, &event)?;
            }
        }
        judgements.extend(judges.into_iter().map(|judge| judge.finish(effort)));
    }
    Ok(judgements)
}

/// A check's answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// The verdict.
    pub finding: Finding,
    /// Its evidence drawn for a terminal, where there is something to draw.
    pub explanation: Option<String>,
}

/// So many anomalies of one kind are told; a summary counts all. More would show nothing new, and
/// where every answer is wrong, their words take more room than the history.
const TOLD_MAX: usize = 10_000;

impl From<Finding> for Judgement {
    fn from(mut finding: Finding) -> Self {
        let mut told: BTreeMap<String, usize> = BTreeMap::new();
        finding.anomalies.retain(|anomaly| {
            let count = told.entry(anomaly.kind.clone()).or_default();
            *count += 1;
            *count <= TOLD_MAX
        });
        Judgement {
            finding,
            explanation: None,
        }
    }
}

/// A property of a run that is judged while it goes on.
pub trait Watch: Send {
    /// What is certainly violated, in words, once it is; stays so.
    ///
    /// # Errors
    /// If the events are no history of this workload, or come too far out of order. Then it must
    /// not be asked again.
    fn see(&mut self, event: &Event) -> Result<Option<String>, Unjudgeable>;
}

/// How much a check may spend before it says *unknown*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// Search states, for each key.
    pub states_max: u64,
    /// Bytes that the memory of those may take, for each key.
    pub bytes_max: u64,
    /// How long a check may take on each key; `None` where its answer must not depend on the
    /// speed of the machine.
    pub wall_max: Option<Duration>,
}

impl Default for Effort {
    fn default() -> Self {
        Effort {
            states_max: 20_000_000,
            bytes_max: 1 << 30,
            wall_max: Some(Duration::from_secs(20)),
        }
    }
}

/// Events that are no history of this workload.
#[derive(Debug, thiserror::Error)]
pub enum Unjudgeable {
    /// An event is not one of ours.
    #[error(transparent)]
    Foreign(#[from] Foreign),
    /// The checker cannot take it.
    #[error(transparent)]
    Unread(#[from] judge::Unjudgeable),
    /// The events contradict each other.
    #[error("event {index}: {source}")]
    Malformed {
        /// Where.
        index: u64,
        /// How.
        source: MalformedHistory,
    },
    /// The events cannot be judged while they come.
    #[error("event {index}: {source}")]
    Unwatched {
        /// Where.
        index: u64,
        /// How.
        source: MonitorError,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Request;
    use crate::samples::history;
    use crate::{Key, WorkloadName};
    use ordeal_checker::verdict::Validity;
    use serde_json::{Value, json};
    use std::cell::Cell;

    #[test]
    fn a_long_history_is_read_again_for_each_check_and_judged_alike() {
        let read = || Request::of("read", Key(1), Value::Null);
        let events = history(&[
            (1, Request::of("write", Key(1), 5), Some(Value::Null), ""),
            (1, Request::of("write", Key(1), 6), Some(Value::Null), ""),
            (2, read(), Some(json!(5)), "final"),
        ]);
        let checks = "register".parse::<WorkloadName>().unwrap().load(2).checks();
        let judged = |count| {
            let passes = Cell::new(0);
            let read = || {
                passes.set(passes.get() + 1);
                Ok::<_, Unjudgeable>(events.iter().cloned().map(Ok))
            };
            let judgements = judge_all(&checks, &Effort::default(), count, read).unwrap();
            (passes.get(), judgements)
        };
        let ((once, together), (passes, alone)) = (judged(6), judged(100 * EVENTS_TOGETHER));
        assert_eq!((once, passes), (1, checks.len()));
        assert!(together.len() == checks.len() && together == alone);
        let is_invalid = |judged: &Judgement| judged.finding.validity == Validity::Invalid;
        assert!(together.iter().all(is_invalid), "{together:?}");
    }
}
