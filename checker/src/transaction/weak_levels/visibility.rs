//! Finds the writers that a transaction must see, although it did not read from them.
//!
//! ```text
//!   p1  T1 ─▶ T2 ─────▶ T5       strong session read atomic    T5 sees T1 and T2 of its process
//!        ╲ wr           ▲ wr     causal consistency            T5 sees T4, and so T3 and T1
//!   p2    ╰─▶ T3 ─wr─▶ T4
//! ```
//!
//! The transactions are divided into *chains*, in which each sees the previous one. If the level
//! has sessions, those are the chains. A vector clock then gives the part of each chain that a
//! transaction sees, and only the last visible writer of an object in each chain matters.

use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashMap;

use super::super::adjacency::Adjacency;
use super::super::edge_visitor::EdgeVisitor;
use super::super::effort::{BudgetExhausted, Effort};
use super::super::level::{Base, Level, Precedence};
use super::super::log::OutcomeKind;
use super::super::object::{NONE, ObjectHistories};
use super::super::order;
use super::super::reason::Reasons;
use super::observation::{Accesses, Observation};
use crate::session::clock::Clock;

/// The transactions that each transaction sees directly. They must form no cycle.
pub(super) struct Visibility {
    /// The transactions that it read from, if visibility is transitive, and its `previous` one.
    sources: Adjacency,
    /// The previous transaction of its process if the level has sessions, or else [`NONE`].
    previous: Vec<u32>,
    level: Level,
}

/// The chain of a transaction, and the length of that chain up to and including it.
#[derive(Clone, Copy, Default)]
struct Place {
    chain: u32,
    length: u32,
}

impl Visibility {
    pub(super) fn of(
        accesses: &Accesses<'_, '_>,
        level: Level,
        effort: &Effort,
    ) -> Result<Self, BudgetExhausted> {
        let log = accesses.objects.log;
        let mut previous = vec![NONE; log.len()];
        if level.precedence() == Precedence::Process {
            let mut visit = |from, to: u32, _| previous[to as usize] = from;
            let mut edges = EdgeVisitor::new(log.indices().end, Reasons::PROCESS, &mut visit);
            order::edges(&mut edges, log);
        }
        let sources = Adjacency::gather(log.len(), effort, |rows| {
            for (index, previous) in log.indices().zip(&previous) {
                let observed = accesses.observations(index);
                let observed = observed.take_while(|_| level.base() == Base::Causal);
                let sources = observed.map(|one| one.writer).chain([*previous]);
                sources
                    .filter(|source| *source != NONE)
                    .for_each(|source| rows.add(index, source));
            }
        });
        Ok(Visibility {
            sources: sources.ok_or(BudgetExhausted)?,
            previous,
            level,
        })
    }

    /// Returns the transactions in an order in which each follows its sources, their places, and
    /// the number of chains.
    fn chains(&self, objects: &ObjectHistories<'_>) -> (Vec<u32>, Vec<Place>, usize) {
        let mut places = vec![Place::default(); objects.log.len()];
        let (mut order, mut lengths) = (Vec::new(), Vec::<u32>::new());
        let mut stack = Vec::from_iter(objects.log.indices().rev());
        while let Some(&index) = stack.last() {
            let (sources, height) = (self.sources.row(index), stack.len());
            stack.extend(
                sources
                    .iter()
                    .filter(|it| places[**it as usize].length == 0),
            );
            if stack.len() > height {
                continue;
            }
            stack.pop();
            if places[index as usize].length > 0 {
                continue;
            }
            // An indeterminate transaction is not followed by the rest of its session.
            let is_acknowledged = objects.log.outcome(index) == OutcomeKind::Ok;
            let has_sessions = self.level.precedence() == Precedence::Process;
            let may_follow = |source: &&u32| {
                is_acknowledged && (!has_sessions || **source == self.previous[index as usize])
            };
            let sources = sources.iter().filter(may_follow);
            let mut ends = sources.map(|source| places[*source as usize]);
            let end = ends.find(|place| lengths[place.chain as usize] == place.length);
            let chain = end.map_or(lengths.len(), |end| end.chain as usize);
            lengths.resize(lengths.len().max(chain + 1), 0);
            lengths[chain] += 1;
            places[index as usize] = Place {
                length: lengths[chain],
                chain: u32::try_from(chain).expect("transactions are numbered by u32"),
            };
            order.push(index);
        }
        (order, places, lengths.len())
    }

    /// Calls `visit` with reads, and with visible writers of their objects whose order with the
    /// version that was read does not follow from visibility. Fails if the budget runs out.
    pub(super) fn for_each_writer<'a, 'h>(
        &self,
        accesses: &Accesses<'a, 'h>,
        effort: &Effort,
        visit: &mut dyn FnMut(Observation<'a, 'h>, u32),
    ) -> Result<(), BudgetExhausted> {
        let objects = accesses.objects;
        let (order, places, chains) = self.chains(objects);
        let depth = Clock::depth(chains);
        let clock_bytes = Clock::bytes(depth);
        // A clock is kept until all transactions that see its own directly have theirs.
        let (mut clocks, mut users) = (
            vec![Clock::default(); order.len()],
            self.sources.in_degrees(),
        );
        // For each object and chain, the writers so far that some transaction sees.
        let mut writers: Vec<BTreeMap<u32, Vec<u32>>> = vec![BTreeMap::new(); objects.all.len()];
        for index in order {
            let sources = self.sources.row(index).iter().map(|it| *it as usize);
            let merge = |clock: Clock, source: usize| clock.merged(&clocks[source]);
            let mut clock = sources.clone().fold(Clock::default(), merge);
            let place = places[index as usize];
            for read in accesses.observations(index) {
                let (all, known) = (&writers[read.at as usize], clocks.get(read.writer as usize));
                let visible = match self.level.base() {
                    Base::Causal => all.range(..),
                    _ => all.range(place.chain..=place.chain),
                };
                for (chain, writers) in visible {
                    effort.visit().then_some(()).ok_or(BudgetExhausted)?;
                    let last = |clock: &Clock| {
                        let length = clock.get(*chain as usize, depth);
                        writers.partition_point(|it| places[*it as usize].length as usize <= length)
                    };
                    if last(&clock) > known.map_or(0, last) {
                        visit(read, writers[last(&clock) - 1]);
                    }
                }
            }
            for source in sources {
                users[source] -= 1;
                if users[source] == 0 {
                    clocks[source] = Clock::default();
                    effort.release(clock_bytes);
                }
            }
            if users[index as usize] > 0 {
                effort.reserve(clock_bytes);
                clock.set(place.chain as usize, depth, place.length as usize);
                clocks[index as usize] = clock;
                for at in accesses.written.row(index) {
                    let writers = writers[*at as usize].entry(place.chain).or_default();
                    writers.push(index);
                }
            }
        }
        Ok(())
    }

    /// Returns the transactions on a shortest path by which `reader` sees `writer`, without these.
    pub(super) fn path(&self, writer: u32, reader: u32) -> Vec<u32> {
        let (mut next, mut queue) = (FxHashMap::default(), VecDeque::from([reader]));
        while let Some(index) = queue.pop_front().filter(|index| *index != writer) {
            for source in self.sources.row(index) {
                next.entry(*source).or_insert_with(|| {
                    queue.push_back(*source);
                    index
                });
            }
        }
        let path = std::iter::successors(next.get(&writer), |index| next.get(*index));
        path.copied().filter(|index| *index != reader).collect()
    }
}
