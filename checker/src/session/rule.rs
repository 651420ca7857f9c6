//! The rules of each guarantee: which steps supersede a version, and which readers must know them.

use rustc_hash::FxHashMap;

use super::Observation;
use super::clock::Clock;
use crate::trace::Trace;

/// A level between sequential consistency and no guarantee at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guarantee {
    Causal,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

/// The evidence of one process that a version is older than the write `newer`. The process either
/// wrote `newer` or read it.
#[derive(Clone, Copy)]
pub(super) struct Marker {
    pub(super) guarantee: Guarantee,
    /// The step that wrote or read `newer`.
    pub(super) step: usize,
    pub(super) newer: usize,
    /// The step in which the process had read the version, if the order follows from that.
    pub(super) earlier_read: Option<usize>,
}

/// A write, or the initial value of a register, that some read may still observe.
#[derive(Default)]
pub(super) struct Version {
    pub(super) write: Option<usize>,
    pub(super) value: usize,
    /// The writes that happen before this one, including itself.
    pub(super) past: Clock,
    /// The first read of this version by each process.
    pub(super) readers: FxHashMap<usize, usize>,
    pub(super) markers: Vec<Marker>,
}

/// The writes that one process has observed.
#[derive(Default)]
pub(super) struct Knowledge {
    /// For each process, one more than its latest write that happens before this process's next
    /// step.
    pub(super) past: Clock,
    /// The latest write that was read from each process, on any register and on a particular one.
    latest: FxHashMap<(usize, Option<usize>), Observation>,
}

/// The rules of one guarantee, for one trace.
pub(super) struct Rules<'t> {
    trace: &'t Trace,
    pub(super) guarantee: Guarantee,
    depth: u32,
}

impl<'t> Rules<'t> {
    pub(super) fn new(trace: &'t Trace, guarantee: Guarantee) -> Self {
        Rules {
            trace,
            guarantee,
            depth: Clock::depth(trace.processes),
        }
    }

    fn process(&self, step: usize) -> usize {
        self.trace.steps[step].process
    }

    fn is_in(&self, write: usize, past: &Clock) -> bool {
        past.get(self.process(write), self.depth) > write
    }

    /// Returns true if observing `version` adds nothing to what the process of `read` knows.
    pub(super) fn is_known(&self, version: &Version, read: usize, known: &Knowledge) -> bool {
        version.write.is_none_or(|write| {
            self.process(write) == self.process(read)
                || version.readers.contains_key(&self.process(read))
                || self.is_in(write, &known.past)
        })
    }

    /// Updates `known` with a write of its own process.
    pub(super) fn write(&self, write: usize, known: &mut Knowledge) {
        if self.guarantee == Guarantee::Causal {
            known.past.set(self.process(write), self.depth, write + 1);
        }
    }

    /// Updates `known` with the observation of a write whose past is `past`.
    pub(super) fn observe(&self, observation: Observation, past: &Clock, known: &mut Knowledge) {
        let write = observation.write;
        let mut update = |register| {
            let latest = known.latest.entry((self.process(write), register));
            let latest = latest.or_insert(observation);
            if latest.write < write {
                *latest = observation;
            }
        };
        match self.guarantee {
            Guarantee::Causal if !self.is_in(write, &known.past) => {
                known.past = known.past.merged(past);
            }
            Guarantee::MonotonicWrites => update(None),
            Guarantee::WritesFollowReads => {
                update(None);
                update(self.trace.target(write));
            }
            _ => {}
        }
    }

    /// Returns the marker that `step` puts on `version` by writing or reading `newer`, unless an
    /// earlier marker implies it.
    pub(super) fn marker(
        &self,
        version: &Version,
        step: usize,
        newer: usize,
        known: &Knowledge,
    ) -> Option<Marker> {
        let is_write = step == newer;
        let is_older = (version.write)
            .is_none_or(|write| self.process(write) == self.process(newer) && write < newer);
        let read = || version.readers.get(&self.process(step)).copied();
        let either = || {
            if is_older {
                Some(None)
            } else {
                read().map(Some)
            }
        };
        let (guarantee, earlier_read) = match (self.guarantee, is_write) {
            _ if version.write == Some(newer) => return None,
            (Guarantee::Causal, true) => {
                let is_before = |write| self.is_in(write, &known.past);
                version.write.is_none_or(is_before).then_some(())?;
                (Guarantee::Causal, None)
            }
            (Guarantee::Causal | Guarantee::MonotonicReads, false) => {
                (Guarantee::MonotonicReads, either()?)
            }
            (Guarantee::ReadYourWrites, true) => (self.guarantee, either()?),
            (Guarantee::WritesFollowReads, true) => (self.guarantee, Some(read()?)),
            (Guarantee::MonotonicWrites, true) | (Guarantee::WritesFollowReads, false)
                if is_older =>
            {
                (self.guarantee, None)
            }
            _ => return None,
        };
        let is_implied = version.markers.iter().rev().any(|other| {
            let is_causal = other.guarantee == Guarantee::Causal;
            let is_same = self.process(other.step) == self.process(step)
                && (other.step == other.newer) == is_write;
            is_same || is_causal && self.is_in(other.step, &known.past)
        });
        (!is_implied).then_some(Marker {
            guarantee,
            step,
            newer,
            earlier_read,
        })
    }

    /// Returns `Some` if `marker` forbids `read` to observe `version`. It holds the observation
    /// through which the reading process depends on the marker, if that takes exactly one.
    pub(super) fn forbids(
        &self,
        marker: &Marker,
        version: &Version,
        read: usize,
        known: &Knowledge,
    ) -> Option<Option<Observation>> {
        let process = self.process(marker.step);
        let observed = |register, since: usize| {
            let latest = known.latest.get(&(process, register))?;
            (latest.write >= since).then_some(Some(*latest))
        };
        match marker.guarantee {
            Guarantee::Causal => self.is_in(marker.step, &known.past).then_some(None),
            Guarantee::ReadYourWrites | Guarantee::MonotonicReads => {
                (process == self.process(read)).then_some(None)
            }
            // Missing the very write that was read violates only monotonic reads.
            Guarantee::MonotonicWrites => {
                observed(None, marker.step + usize::from(version.write.is_none()))
            }
            Guarantee::WritesFollowReads if marker.step == marker.newer => {
                observed(self.trace.target(marker.step), marker.step)
            }
            Guarantee::WritesFollowReads => observed(None, marker.step),
        }
    }
}
