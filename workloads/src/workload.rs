//! The traits that every workload implements.

use crate::check::{HistoryCheck, Monitor};

use crate::observable_write::ObservableWrite;
use crate::operation::{Key, Kind};
use crate::request::Request;
use ordeal_checker::history::{Event, Outcome};
use serde_json::Value;
use std::collections::BTreeSet;

/// The number of generated requests that [`Workload::kinds`] examines to find out whether the
/// workload has reads, writes or both.
pub(crate) const SAMPLE_SIZE: usize = 100;

/// A function that selects a monitor, given a workload's own monitor and its checks.
pub(crate) type ChooseMonitor<'a> =
    &'a dyn Fn(Option<Box<dyn Monitor>>, Vec<HistoryCheck>) -> Option<Box<dyn Monitor>>;

/// A set of client requests, together with the checks that apply to the resulting history.
pub trait Workload: Send + Sync {
    /// Returns the endless request stream of one worker. The stream is determined by `seed`,
    /// `worker` and the outcomes passed to [`Generator::learn`].
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator>;

    /// Returns the request stream of a read-only worker, or `None` if the workload has no reads
    /// before the final phase.
    fn read_generator(&self, _seed: u64, _worker: u32) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns the kinds of request that workers send throughout a run. A run proves little unless
    /// at least one request of each kind succeeds.
    fn kinds(&self) -> BTreeSet<Kind> {
        let mut generator = self.generator(0, 0);
        let kinds = std::iter::repeat_with(|| generator.next_request().kind());
        kinds.take(SAMPLE_SIZE).collect()
    }

    /// Returns the name of the component workload that sent `invocation`. Returns `None` unless
    /// this is a mix whose components are all active throughout the run.
    fn part_of(&self, _invocation: &Event) -> Option<&'static str> {
        None
    }

    /// Returns the requests to send to every node after the cluster has recovered. `used` contains
    /// the keys that the run accessed.
    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request>;

    /// Returns a write and a read that test whether a node is serving. `count` numbers the probes
    /// of a run, so that each can use a fresh value.
    fn probes(&self, count: u64) -> [Request; 2];

    /// Returns example requests of every type, each with the result that a correct system gives if
    /// they are sent in order to a new cluster. The result `"*"` matches any value, and
    /// `{"without": 8}` any list that lacks 8.
    fn examples(&self) -> Vec<(Request, Value)>;

    /// Returns one request of each mutating type, with reads that reveal whether it took effect.
    /// Each `count` yields different keys and values.
    fn observable_writes(&self, _count: u64) -> Vec<ObservableWrite> {
        Vec::new()
    }

    /// Applies `request` to a sequential reference model and returns the result. `state` is
    /// initially null. Returns `None`, with no effect, if a correct system declines the request.
    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value>;

    /// Returns true if a correct system in `state` may respond to `request` with `result`, and
    /// advances `state` accordingly. If it returns false, `state` is unspecified.
    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        self.apply(state, request).as_ref() == Some(result)
    }

    /// Returns an incremental monitor that detects violations during a run, if the workload has
    /// one. Without it, a run repeats the consistency check on prefixes of its history.
    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        None
    }

    /// Returns the reason why the workload can no longer generate requests, if it depends on
    /// something that has failed. The requests that it returns from then on must not be sent.
    fn error(&self) -> Option<String> {
        None
    }

    /// Returns the checks to run on the complete history.
    fn checks(&self) -> Vec<HistoryCheck>;

    /// Like [`Workload::probes`], but on the key of this `variant`, so that they reach any shard.
    #[doc(hidden)]
    fn spread_probes(&self, count: u64, _variant: u32) -> [Request; 2] {
        self.probes(count)
    }

    /// Moves all workers to keys that have not been used, if they share their keys.
    #[doc(hidden)]
    fn renew_keys(&self) {}

    /// Returns the checks after passing each through `replace`. A mix passes those of its
    /// components, before it restricts them to their events.
    #[doc(hidden)]
    fn checks_with(&self, replace: &dyn Fn(HistoryCheck) -> HistoryCheck) -> Vec<HistoryCheck> {
        self.checks().into_iter().map(replace).collect()
    }

    /// Returns the monitor that `choose` selects. A mix calls it for each component.
    #[doc(hidden)]
    fn monitor_with(&self, choose: ChooseMonitor<'_>) -> Option<Box<dyn Monitor>> {
        choose(self.monitor(), self.checks())
    }
}

/// The request stream of one worker.
pub trait Generator: Send {
    /// Returns the next request to send.
    fn next_request(&mut self) -> Request;

    /// Records the outcome of the most recent request, on which later requests may depend.
    fn learn(&mut self, _request: &Request, _outcome: &Outcome<Value>) {}

    /// Returns the requests that finish this worker's work, such as releasing a lock that it still
    /// holds. Each is sent once, to the worker's own node, after the cluster has recovered.
    fn final_requests(&mut self) -> Vec<Request> {
        Vec::new()
    }

    /// Limits the next requests of a mix to those of its components `parts`, if it has any of them.
    #[doc(hidden)]
    fn focus(&mut self, _parts: &[crate::WorkloadName]) {}

    /// Advances the stream and describes the next request, for a dry run in which no outcomes are
    /// known.
    fn describe_next(&mut self) -> String {
        self.next_request().to_string()
    }
}

/// Any closure that returns requests is a generator that ignores outcomes.
impl<F: FnMut() -> Request + Send> Generator for F {
    fn next_request(&mut self) -> Request {
        self()
    }
}

#[cfg(test)]
mod tests {
    use crate::{Kind, WorkloadName};

    #[test]
    fn kinds_exclude_reads_of_the_final_phase() {
        let kinds = |name: WorkloadName| name.build(10).kinds();
        assert_eq!(
            kinds(WorkloadName::REGISTER),
            [Kind::Read, Kind::Write].into()
        );
        assert_eq!(kinds(WorkloadName::SET), [Kind::Write].into());
    }
}
