//! The planner: nemesis × nodes × time × seed → schedule. Pure: same input, same bytes.
//!
//! How a schedule comes about: each nemesis is a list of generators, one a kind of fault. They wait
//! in a shuffled queue, which is filled again when it is empty, so every kind has its turn before
//! any has a second one. Between two injections lies a random interval; each fault lasts a random
//! time, so faults overlap.
//!
//! - `mixed`: one of each *class* comes first, and who follows an isolated leader is hit too: most
//!   mistakes that survive one fault show where a second one meets a cluster that is not over the
//!   first.
//! - `swarm`: first draws which kinds there are at all, how hard each hits, and a narrower range of
//!   intervals and durations: what is left out lets the rest interact (Groce et al., Swarm Testing,
//!   ISSTA 2012).
//! - `flip-flop`: draws one length, for which each fault lasts and after which nothing does.
//!
//! The bounds that hold throughout:
//!
//! - two process faults never hit the same node at the same time, nor within a second of a heal,
//!   two after one of all nodes, or four where a disk was concerned: what was started again must be
//!   seen to serve;
//! - explicit targets down or paused at the same time are at most a minority (one, in a cluster of
//!   one or two);
//! - a fault on `leader` or `all` stands alone among process faults, since it may hit anybody;
//! - a node that was taken out of the cluster counts as down, and the members change one fault at
//!   a time: each heals by bringing back the first ones;
//! - one fault at a time sets clocks;
//! - at most a minority of the disks is ever damaged, over the whole run, and each while nothing
//!   keeps any other node from having what that one forgets; where machines lose power, fsyncs fail
//!   on the same minority only: see [`atlas`];
//! - what needs somebody who runs, as an fsync that is late or a clock that is wrong, is drawn for
//!   nodes that no fault hits, or for whoever leads then;
//! - no fault is planned that would change nothing in a cluster of this size;
//! - everything heals before the end of the main phase.

pub mod atlas;
mod compositions;
mod everyday;
mod nemesis;
mod orders;
mod pace;
mod queue;
mod spec;

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{RngExt, rngs::ChaCha8Rng, seq::SliceRandom};

pub use self::{
    compositions::{plan_with_compositions, with_bit_rot},
    everyday::with_everyday_trouble,
    nemesis::{Nemesis, NemesisNameError},
    orders::with_orders,
    spec::{PlanError, PlanSpec},
};

use self::{
    nemesis::at_leader,
    pace::{Pace, REST_MS, REST_OF_MEMBERS_MS, rest_ms},
    queue::{first_of_its_class, one_of_each_class_first},
    spec::{CALM_MS, Stream, check_range},
};
use crate::{
    fault::{
        Fault, FaultClass,
        generator::{BlastRadius, ClusterView, Draw, DurationRule, Generator, Strength},
    },
    node::{NODES_MAX, Node},
    schedule::{PlannedFault, Schedule, missing},
};

/// The schedule for `spec`.
///
/// # Errors
///
/// A cluster in which the nemesis could change nothing, or a time into which no fault fits.
pub fn plan(spec: &PlanSpec) -> Result<Schedule, PlanError> {
    check_range("interval_ms", &spec.interval_ms)?;
    check_range("duration_ms", &spec.duration_ms)?;
    let PlanSpec {
        nodes,
        nemesis,
        time_ms,
        ..
    } = *spec;
    let all = nemesis.generators();
    let mut generators = all.clone();
    generators.retain(|one| (one.nodes_min..=one.nodes_max).contains(&nodes));
    if nemesis.is_a_choice() {
        generators.retain(|one| !spec.without.contains(&one.class));
    }
    // There is no disk that a failed fsync and a power loss may destroy together.
    if atlas::expendable_most(nodes) == 0 && generators.iter().any(Generator::takes_power) {
        generators.retain(|one| one.blast_radius != BlastRadius::Unsyncable);
    }
    if nodes == 0 || nodes > NODES_MAX || (generators.is_empty() && !all.is_empty()) {
        let least = all.iter().map(|one| one.nodes_min).min().unwrap_or(1);
        let most = all.iter().map(|one| one.nodes_max).max();
        return Err(PlanError::Nodes {
            nemesis,
            least,
            most: most.unwrap_or(NODES_MAX),
            nodes,
        });
    }
    if generators.is_empty() {
        return Ok(Schedule::default());
    }
    let least_ms = spec.least_ms();
    if time_ms < least_ms {
        return Err(PlanError::Time {
            nemesis,
            least_ms,
            time_ms,
        });
    }
    Ok(ScheduleBuilder::new(spec, generators).schedule())
}

/// A leader that is cut off believes in itself for a while, and its successor is not over the
/// election yet: then that one is hit, while the cut lasts for so long at least.
const SUCCESSION_MS: RangeInclusive<u64> = 1000..=2000;
const CUT_OF_SUCCESSION_MS: u64 = 3500;

/// Below that, nobody is left to elect a third leader.
const NODES_OF_SUCCESSION: u16 = 5;

/// How long a node may take to come up on a busy machine.
const COMING_UP_MS: u64 = 2000;

/// A schedule in the making.
struct ScheduleBuilder<'a> {
    spec: &'a PlanSpec,
    pace: Pace,
    strength: Strength,
    rng: ChaCha8Rng,
    generators: Vec<Generator>,
    /// Whose turn is next.
    queue: Vec<Generator>,
    faults: Vec<PlannedFault>,
    /// Whose disks may be damaged.
    expendable: BTreeSet<Node>,
    /// Whose fsyncs may fail.
    unsyncable: BTreeSet<Node>,
    /// Nodes in a process fault, or at rest after one, and until when.
    busy: Vec<(u64, BTreeSet<Node>)>,
    /// Until when the members are other than the first ones, or just were.
    members_until_ms: u64,
    /// Until when some clock is wrong.
    clocks_until_ms: u64,
    /// Until when some node may not have what the others have.
    lagging_until_ms: u64,
    /// Until when some node has forgotten what it had.
    forgetting_until_ms: u64,
    /// Whether the leader has just been isolated, and the next fault is to hit its successor.
    is_succession: bool,
}

impl<'a> ScheduleBuilder<'a> {
    fn new(spec: &'a PlanSpec, mut generators: Vec<Generator>) -> Self {
        let mut rng = spec.rng(Stream::Faults);
        if spec.nemesis == Nemesis::Swarm {
            generators.shuffle(&mut rng);
            generators.truncate(rng.random_range(1..=generators.len()));
        }
        let pace = Pace::draw(spec, &mut rng);
        let strength = match spec.nemesis {
            Nemesis::Swarm => Strength::Swarm(spec.seed),
            _ => Strength::Usual,
        };
        let mut queue = generators.clone();
        queue.shuffle(&mut rng);
        let mut queue = one_of_each_class_first(queue);
        if spec.nemesis == Nemesis::Mixed {
            // It hits no process, so it waits for nobody: every class has its turn in time also
            // where few may be down at once.
            let is_late = |one: &Generator| one.class == FaultClass::Disk && !one.hits_processes();
            first_of_its_class(&mut queue, is_late);
            first_of_its_class(&mut queue, |one| {
                one.duration == DurationRule::UntilSucceeded
            });
        }
        // A lie is worth nothing once it is over: it comes first and stays.
        queue.sort_by_key(|one| one.duration != DurationRule::Throughout);
        let expendable = atlas::expendable(spec);
        let unsyncable = if generators.iter().any(Generator::takes_power) {
            expendable.clone()
        } else {
            Node::first(spec.nodes).collect()
        };
        Self {
            spec,
            pace,
            strength,
            rng,
            generators,
            queue,
            faults: Vec::new(),
            expendable,
            unsyncable,
            busy: Vec::new(),
            members_until_ms: 0,
            clocks_until_ms: 0,
            lagging_until_ms: 0,
            forgetting_until_ms: 0,
            is_succession: false,
        }
    }

    fn schedule(mut self) -> Schedule {
        let (soonest, latest) = (*self.pace.interval_ms.start(), *self.pace.interval_ms.end());
        let end_ms = self.spec.time_ms - CALM_MS;
        let (first_ms, shortest) = (self.pace.first_ms, *self.pace.duration_ms.start());
        let mut at_ms = self.rng.random_range(first_ms.div_ceil(2)..=first_ms);
        while at_ms.saturating_add(shortest) <= end_ms {
            self.busy.retain(|(until_ms, _)| *until_ms > at_ms);
            let Some(generator) = self.next(at_ms) else {
                // Every generator waits for nodes that are busy: on to when the first are not.
                let busy = self.busy.iter().map(|(until_ms, _)| *until_ms);
                let until_ms = busy.chain([
                    self.members_until_ms,
                    self.clocks_until_ms,
                    self.lagging_until_ms,
                    self.forgetting_until_ms,
                ]);
                let until_ms = until_ms.filter(|until_ms| *until_ms > at_ms).min();
                at_ms = until_ms.expect("one waits only for what is over at some time");
                continue;
            };
            self.add(&generator, at_ms, end_ms);
            let interval_ms = if self.is_succession {
                SUCCESSION_MS
            } else {
                soonest..=latest
            };
            at_ms = at_ms.saturating_add(self.rng.random_range(interval_ms));
        }
        Schedule {
            faults: self.faults,
        }
    }

    /// The generator whose turn it is. A queue in which none can have it is filled again: with all
    /// when it is empty, with partitions alone while process faults still wait in it.
    fn next(&mut self, at_ms: u64) -> Option<Generator> {
        let view = self.view(at_ms);
        if self.next_possible(&view).is_none() && !self.awaits_catch_up(&view) {
            let mut fresh = self.generators.clone();
            fresh.retain(|one| self.queue.is_empty() || !one.hits_processes());
            let is_clock = |one: &Generator| one.class == FaultClass::Clock;
            fresh.retain(|one| self.queue.is_empty() || view.clocks_are_right || !is_clock(one));
            fresh.retain(|one| one.duration != DurationRule::Throughout);
            fresh.shuffle(&mut self.rng);
            self.queue.append(&mut fresh);
        }
        if std::mem::take(&mut self.is_succession)
            && view.nobody_is_hit
            && let Some(index) = self.first_process()
            && let Some(successor) = at_leader(self.queue[index].class)
            && successor.is_possible(&view)
        {
            self.queue.remove(index);
            return Some(successor);
        }
        self.next_possible(&view)
            .map(|index| self.queue.remove(index))
    }

    /// Where the first one stands that may come now. Partitions may overtake a process fault that
    /// waits for busy nodes; process faults do not, or those that need everybody would wait for
    /// ever.
    fn next_possible(&self, view: &ClusterView) -> Option<usize> {
        let first_process = self.first_process();
        let awaits_catch_up = self.awaits_catch_up(view);
        self.queue.iter().enumerate().position(|(index, one)| {
            one.is_possible(view)
                && (!one.hits_processes() || Some(index) == first_process)
                && (one.suits_damage || !awaits_catch_up)
        })
    }

    fn first_process(&self) -> Option<usize> {
        self.queue.iter().position(Generator::hits_processes)
    }

    /// Whether it is the turn of damage once every node has what the others have: nothing may
    /// overtake it that keeps a node behind.
    fn awaits_catch_up(&self, view: &ClusterView) -> bool {
        let first = self.first_process().map(|index| self.queue[index].class);
        first == Some(FaultClass::Damage) && !view.all_caught_up
    }

    /// Whether the successor of a leader that is isolated now can be hit, too. Who asks for a pace
    /// of his own gets that.
    fn is_followed_up(&self, at_ms: u64, end_ms: u64) -> bool {
        let PlanSpec { nemesis, nodes, .. } = *self.spec;
        let usual = PlanSpec::new(nemesis, nodes, self.spec.time_ms, 0);
        let is_usual = self.spec.interval_ms == usual.interval_ms
            && self.spec.duration_ms == usual.duration_ms;
        nemesis == Nemesis::Mixed
            && nodes >= NODES_OF_SUCCESSION
            && is_usual
            && at_ms.saturating_add(CUT_OF_SUCCESSION_MS) <= end_ms
    }

    fn add(&mut self, generator: &Generator, at_ms: u64, end_ms: u64) {
        let fault = (generator.draw)(&mut Draw {
            view: &self.view(at_ms),
            strength: self.strength,
            rng: &mut self.rng,
        });
        let drawn = self.rng.random_range(self.pace.duration_ms.clone());
        let for_ms = match generator.duration {
            DurationRule::Throughout => end_ms - at_ms,
            DurationRule::UntilUpAgain => {
                let longest = *self.pace.duration_ms.end();
                drawn.max(COMING_UP_MS.min(longest)).min(end_ms - at_ms)
            }
            DurationRule::UntilSucceeded if self.is_followed_up(at_ms, end_ms) => {
                self.is_succession = true;
                drawn.max(CUT_OF_SUCCESSION_MS).min(end_ms - at_ms)
            }
            _ => drawn.min(end_ms - at_ms),
        };
        let over_ms = at_ms.saturating_add(for_ms);
        if matches!(fault, Fault::Member(_)) {
            self.members_until_ms = over_ms.saturating_add(REST_OF_MEMBERS_MS);
        }
        if matches!(fault, Fault::Clock(_)) {
            // Heals take a moment, and nobody else is to set that clock meanwhile.
            self.clocks_until_ms = over_ms.saturating_add(REST_MS);
        }
        let caught_up_ms = over_ms.saturating_add(atlas::CATCH_UP_MS);
        if !atlas::suits_damage(&fault) {
            self.lagging_until_ms = self.lagging_until_ms.max(caught_up_ms);
        }
        if matches!(fault, Fault::Damage(_)) {
            self.forgetting_until_ms = caught_up_ms;
        }
        let hit = missing(&fault, self.spec.nodes);
        if !hit.is_empty() {
            let rest_ms = rest_ms(&fault);
            self.busy.push((over_ms.saturating_add(rest_ms), hit));
        }
        let id = u32::try_from(self.faults.len() + 1).expect("a plan has few faults");
        self.faults.push(PlannedFault {
            id,
            at_ms,
            for_ms,
            fault,
        });
    }

    /// The processes that may be hit now.
    fn view(&self, at_ms: u64) -> ClusterView {
        let count = self.spec.nodes;
        let busy: BTreeSet<Node> = self
            .busy
            .iter()
            .flat_map(|(_, nodes)| nodes)
            .copied()
            .collect();
        let minority = usize::from((count.saturating_sub(1) / 2).max(1));
        ClusterView {
            count,
            nodes: Node::first(count)
                .filter(|node| !busy.contains(node))
                .collect(),
            budget: minority.saturating_sub(busy.len()),
            nobody_is_hit: busy.is_empty(),
            expendable: self.expendable.clone(),
            unsyncable: self.unsyncable.clone(),
            members_are_first: self.members_until_ms <= at_ms,
            clocks_are_right: self.clocks_until_ms <= at_ms,
            all_caught_up: self.lagging_until_ms <= at_ms,
            is_forgetting: self.forgetting_until_ms > at_ms,
        }
    }
}
