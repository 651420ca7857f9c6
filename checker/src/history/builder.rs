//! Builds a [`History`] from events, and rejects malformed sequences.

use super::{History, Operation, OperationId, Outcome, Process, Reason, Time};
use rustc_hash::FxHashMap;

/// Collects invocations and completions into a [`History`].
///
/// The events of each process must be added in order. Events of different processes may be
/// interleaved arbitrarily.
#[derive(Debug)]
pub struct HistoryBuilder<O, R> {
    operations: Vec<Operation<O, R>>,
    processes: Processes,
}

/// The state of each process, for validating a sequence of events. [`HistoryBuilder`] uses this.
#[derive(Debug, Default)]
pub struct Processes(FxHashMap<Process, ProcessState>);

#[derive(Clone, Copy, Debug)]
enum ProcessState {
    /// No operation has been pending since this time.
    Idle(Time),
    /// The operation with this index has been pending since this time.
    Busy(Time, usize),
    /// The last operation was indeterminate.
    Retired,
}

impl Processes {
    /// Records that `process` invoked an operation, which the caller identifies by `index`.
    ///
    /// # Errors
    /// If `process` has a pending operation, has retired, or has an event later than `at`.
    pub fn invoke(
        &mut self,
        process: Process,
        at: Time,
        index: usize,
    ) -> Result<(), MalformedHistory> {
        let state = self.0.entry(process).or_insert(ProcessState::Idle(at));
        *state = match *state {
            ProcessState::Busy(..) => Err(MalformedHistory::StillOpen(process, at)),
            ProcessState::Retired => Err(MalformedHistory::Retired(process, at)),
            ProcessState::Idle(since) if at < since => {
                Err(MalformedHistory::Backwards(process, at, since))
            }
            ProcessState::Idle(_) => Ok(ProcessState::Busy(at, index)),
        }?;
        Ok(())
    }

    /// Records that the pending operation of `process` completed, and returns its index. If
    /// `is_info` is true, the process retires.
    ///
    /// # Errors
    /// If `process` has no pending operation, or invoked it later than `at`.
    pub fn complete(
        &mut self,
        process: Process,
        at: Time,
        is_info: bool,
    ) -> Result<usize, MalformedHistory> {
        let Some(state @ &mut ProcessState::Busy(since, index)) = self.0.get_mut(&process) else {
            return Err(MalformedHistory::NotOpen(process, at));
        };
        if at < since {
            return Err(MalformedHistory::Backwards(process, at, since));
        }
        *state = if is_info {
            ProcessState::Retired
        } else {
            ProcessState::Idle(at)
        };
        Ok(index)
    }

    /// Returns the time of the last completion of `process`, if it can invoke another operation.
    pub(crate) fn idle_since(&self, process: Process) -> Option<Time> {
        match self.0.get(&process) {
            Some(ProcessState::Idle(since)) => Some(*since),
            _ => None,
        }
    }
}

/// A sequence of events that single-threaded clients cannot produce.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MalformedHistory {
    /// A process invoked an operation while another one was pending.
    #[error("process {0} invoked an operation at {1}{STILL_OPEN}")]
    StillOpen(Process, Time),
    /// A process invoked an operation after an indeterminate one.
    #[error("process {0} invoked an operation at {1}{RETIRED}")]
    Retired(Process, Time),
    /// A completion has no matching invocation.
    #[error("process {0} completed an operation at {1}{NOT_OPEN}")]
    NotOpen(Process, Time),
    /// An event is earlier than the previous event of the same process.
    #[error("process {0} has an event at {1}, which is earlier than its previous event at {2}")]
    Backwards(Process, Time, Time),
}

const STILL_OPEN: &str = " while its previous operation was still pending; concurrent operations \
                          need different processes";
const RETIRED: &str = " after an indeterminate (info) one; continue under a new process number";
const NOT_OPEN: &str = " that it never invoked";

impl MalformedHistory {
    /// Formats the error for callers that report the line of the event. It omits the process, whose
    /// number may be synthetic, and the time, which the file may not have.
    pub(crate) fn without_time(&self) -> String {
        match self {
            Self::StillOpen(..) => {
                format!("this process invoked an operation{STILL_OPEN}")
            }
            Self::Retired(..) => format!("this process invoked an operation{RETIRED}"),
            Self::NotOpen(..) => {
                format!("this process completed an operation{NOT_OPEN}")
            }
            Self::Backwards(_, at, previous) => {
                format!("this process has an event at {at}, but its previous one is at {previous}")
            }
        }
    }
}

impl<O, R> Default for HistoryBuilder<O, R> {
    fn default() -> Self {
        HistoryBuilder {
            operations: Vec::new(),
            processes: Processes::default(),
        }
    }
}

impl<O, R> HistoryBuilder<O, R> {
    /// Creates a builder for an empty history.
    pub fn new() -> Self {
        Self::default()
    }

    /// Records that `process` invoked `op` at the time `at`.
    ///
    /// # Errors
    /// If `process` has a pending operation, has retired, or has an event later than `at`.
    pub fn invoke(&mut self, process: Process, at: Time, op: O) -> Result<(), MalformedHistory> {
        self.processes.invoke(process, at, self.operations.len())?;
        self.operations.push(Operation {
            id: OperationId(self.operations.len()),
            process,
            op,
            invoked: at,
            completed: None,
            outcome: Outcome::Info(Reason("still pending at the end of the history".into())),
        });
        Ok(())
    }

    /// Records the `outcome` of the pending operation of `process`.
    ///
    /// # Errors
    /// If `process` has no pending operation, or invoked it later than `at`.
    pub fn complete(
        &mut self,
        process: Process,
        at: Time,
        outcome: Outcome<R>,
    ) -> Result<(), MalformedHistory> {
        let index = self.processes.complete(process, at, outcome.is_info())?;
        let operation = &mut self.operations[index];
        operation.completed = Some(at);
        operation.outcome = outcome;
        Ok(())
    }

    /// Returns the operations so far, in the order they were added. Pending ones are indeterminate.
    pub(crate) fn operations(&self) -> &[Operation<O, R>] {
        &self.operations
    }

    /// Returns the history. Operations that are still pending become indeterminate.
    pub fn finish(self) -> History<O, R> {
        let mut operations = self.operations;
        operations.sort_by_key(|operation| (operation.invoked, operation.id));
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.id = OperationId(rank);
        }
        History { operations }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builder() -> HistoryBuilder<&'static str, u8> {
        HistoryBuilder::new()
    }

    #[test]
    fn events_of_a_process_must_alternate_in_time_order() {
        use MalformedHistory::{Backwards, NotOpen, Retired, StillOpen};
        let (mut history, p, at) = (builder(), Process(1), Time(5));
        let ok = Outcome::Ok(1);
        assert_eq!(history.complete(p, at, ok.clone()), Err(NotOpen(p, at)));
        history.invoke(p, at, "write").unwrap();
        assert_eq!(history.invoke(p, at, "read"), Err(StillOpen(p, at)));
        let early = history.complete(p, Time(4), ok);
        assert_eq!(early, Err(Backwards(p, Time(4), at)));
        let info = Outcome::Info(Reason("timed out".into()));
        history.complete(p, at, info).unwrap();
        assert_eq!(history.invoke(p, at, "read"), Err(Retired(p, at)));
    }

    #[test]
    fn finish_sorts_operations_by_invocation_time() {
        let mut history = builder();
        history.invoke(Process(1), Time(5), "later").unwrap();
        history.invoke(Process(2), Time(3), "earlier").unwrap();
        let history = history.finish();
        let ops: Vec<_> = history
            .operations()
            .iter()
            .map(|o| (o.id().0, *o.op()))
            .collect();
        assert_eq!(ops, [(0, "earlier"), (1, "later")]);
        assert!(history.operations()[0].outcome().is_info());
    }
}
