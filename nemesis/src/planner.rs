//! The planner, a pure function from nemesis, cluster size, duration and seed to a fault schedule.
//!
//! Each nemesis is a list of generators, one per kind of fault. The generators wait in a shuffled
//! queue that is refilled when empty, so every kind occurs once before any occurs twice. The
//! interval between injections and the duration of each fault are random, so faults overlap.
//!
//! - `mixed` starts with one fault of each class, and follows the isolation of a leader with a
//!   fault on its successor. Most bugs that survive one fault appear when a second fault hits a
//!   cluster that is still recovering.
//! - `swarm` first picks a random subset of the kinds, an intensity for each, and narrower ranges
//!   for intervals and durations. Omitting some kinds lets the others interact more (Groce et al.,
//!   "Swarm Testing", ISSTA 2012).
//! - A list of nemeses starts with one fault of each member.
//! - `flip-flop` picks one duration, and alternates faults and fault-free intervals of that length.
//!
//! A *process fault* is one that may kill or stop a process. Every schedule satisfies these
//! constraints:
//!
//! - Two process faults never overlap on a node. After a heal the node is left alone for 1 s (2 s
//!   after a fault on all nodes, 4 s after a disk fault), so that its recovery can be observed.
//! - At most a minority of explicitly named nodes is down or paused at a time (one node in a
//!   cluster of one or two).
//! - A fault on `leader` or `all` can hit any node, so it overlaps no other process fault.
//! - A removed member counts as down. Membership changes never overlap, because healing one
//!   restores the original members.
//! - Clock faults never overlap.
//! - At most a minority of the disks is damaged over the whole run, and only while all other nodes
//!   can catch up. If the run has power losses, fsyncs fail only on that minority. See [`atlas`].
//! - A fault that needs a running node, such as a slow fsync or a clock skew, targets the leader or
//!   includes a node that no process fault affects.
//! - No fault is a no-op for the cluster size.
//! - Every fault heals before the main phase ends.

pub mod atlas;
mod declared;
mod groups;
#[doc(hidden)]
pub mod internal;
mod nemesis;
mod pace;
mod queue;
mod random;
mod selection;
mod spec;

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{RngExt, rngs::ChaCha8Rng, seq::SliceRandom};

pub use self::{
    nemesis::{Nemesis, NemesisNameError},
    spec::{PlanError, PlanSpec},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{
    plan, plan_with_compositions, plan_with_compound_faults, with_admin_commands,
    with_background_faults, with_bit_rot, with_everyday_trouble, with_orders,
};

use self::{
    nemesis::at_leader,
    pace::{MEMBERSHIP_REST_MS, Pace, REST_MS, Spacing, rest_ms},
    queue::{first_of_its_class, one_of_each_class_first, one_of_each_member_first},
    spec::{FINAL_IDLE_MS, Stream},
};
use crate::{
    fault::{
        ActionSpec, FaultKind, FaultSpec, ScheduledFault,
        generator::{ClusterView, Draw, DurationRule, Generator, Strength},
    },
    node::Node,
    schedule::{FaultPlan, missing},
    topology::minority,
};

/// The delay from isolating a leader to hitting its successor. At that point the old leader may
/// still consider itself the leader, and the new one has only just been elected.
const SUCCESSION_MS: RangeInclusive<u64> = 1000..=2000;
/// The minimum duration of a leader's isolation if its successor is also hit.
const SUCCESSION_ISOLATION_MS: u64 = 3500;

/// The smallest cluster that can elect a third leader while the first two are unavailable.
const SUCCESSION_NODES_MIN: u16 = 5;

/// The time that a node may need to start serving on a busy machine.
const STARTUP_MS: u64 = 2000;

/// The planner's state while it builds a schedule.
struct ScheduleBuilder<'a> {
    spec: &'a PlanSpec,
    pace: Pace,
    spacing: Spacing,
    strength: Strength,
    rng: ChaCha8Rng,
    generators: Vec<Generator>,
    /// The pending generators, next first.
    queue: Vec<Generator>,
    faults: Vec<ScheduledFault>,
    /// The nodes whose disks may be damaged.
    expendable: BTreeSet<Node>,
    /// The nodes whose fsyncs may fail.
    unsyncable: BTreeSet<Node>,
    /// The nodes in a process fault or recovering from one, with the time at which they become
    /// available.
    busy: Vec<(u64, BTreeSet<Node>)>,
    /// The time by which the original members are restored and have settled.
    members_until_ms: u64,
    /// The time by which all clocks are correct again.
    clocks_until_ms: u64,
    /// The time by which all nodes have caught up after the last disruptive fault.
    lagging_until_ms: u64,
    /// The time by which the last damaged node has caught up.
    damaged_until_ms: u64,
    /// Whether the previous fault isolated the leader, so that the next should hit its successor.
    is_succession: bool,
}

impl<'a> ScheduleBuilder<'a> {
    /// Creates a builder. `members` has the generators of each nemesis in the list.
    fn new(spec: &'a PlanSpec, members: &[Vec<Generator>], spacing: Spacing) -> Self {
        let mut generators = members.concat();
        let mut rng = spec.rng(Stream::Faults);
        if spec.nemesis == Nemesis::Swarm {
            generators.shuffle(&mut rng);
            generators.truncate(rng.random_range(1..=generators.len()));
        }

        let pace = Pace::draw(spec, spacing, &mut rng);
        let strength = match spec.nemesis {
            Nemesis::Swarm => Strength::Swarm(spec.seed),
            _ => Strength::Preset,
        };

        let mut queue = if members.len() > 1 {
            one_of_each_member_first(members, &mut rng)
        } else {
            let mut queue = generators.clone();
            queue.shuffle(&mut rng);
            one_of_each_class_first(queue)
        };

        if spec.nemesis == Nemesis::Mixed {
            // Prefer a disk fault that stops no process. It never has to wait for nodes, so every
            // class occurs early even in a small cluster.
            let is_slow_disk = |generator: &Generator| {
                generator.class == FaultKind::Disk && !generator.hits_processes()
            };
            first_of_its_class(&mut queue, is_slow_disk);
            // Prefer the isolation of the leader, which a fault on its successor then follows.
            first_of_its_class(&mut queue, |generator| {
                generator.duration == DurationRule::UntilNewLeader
            });
        }

        // A fault that lasts for the whole run, such as a lying fsync, must come first.
        queue.sort_by_key(|generator| generator.duration != DurationRule::Throughout);

        let expendable = atlas::expendable(spec);
        // A failed fsync loses data only if the node later loses power. It then counts as damage.
        let unsyncable = if generators.iter().any(Generator::takes_power) {
            expendable.clone()
        } else {
            Node::first(spec.nodes).collect()
        };

        Self {
            spec,
            pace,
            spacing,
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
            damaged_until_ms: 0,
            is_succession: false,
        }
    }

    /// Adds faults until no more fit into the main phase.
    fn schedule(mut self) -> FaultPlan {
        let soonest = *self.pace.interval_ms.start();
        let latest = *self.pace.interval_ms.end();
        let end_ms = self.spec.time_ms - FINAL_IDLE_MS;
        let first_ms = self.pace.first_ms;
        let shortest = *self.pace.duration_ms.start();

        let mut at_ms = self.rng.random_range(first_ms.div_ceil(2)..=first_ms);
        while at_ms.saturating_add(shortest) <= end_ms {
            self.busy.retain(|(until_ms, _)| *until_ms > at_ms);
            let Some(generator) = self.next(at_ms) else {
                // All generators are blocked.
                at_ms = self.next_expiry_ms(at_ms);
                continue;
            };

            let heal_ms = self.add(&generator, at_ms, end_ms);
            if self.spacing == Spacing::Sequential && generator.duration != DurationRule::Throughout
            {
                at_ms = heal_ms;
            }
            let interval_ms = if self.is_succession {
                SUCCESSION_MS
            } else {
                soonest..=latest
            };
            at_ms = at_ms.saturating_add(self.rng.random_range(interval_ms));
        }

        FaultPlan {
            faults: self.faults,
        }
    }

    /// Returns the first time after `at_ms` at which a constraint on the generators expires.
    fn next_expiry_ms(&self, at_ms: u64) -> u64 {
        let busy = self.busy.iter().map(|(until_ms, _)| *until_ms);
        let expiries = busy.chain([
            self.members_until_ms,
            self.clocks_until_ms,
            self.lagging_until_ms,
            self.damaged_until_ms,
        ]);
        let next = expiries.filter(|until_ms| *until_ms > at_ms).min();
        next.expect("a blocked generator waits for a constraint that expires")
    }

    /// Removes and returns the next generator that can run at `at_ms`. If none can, and no disk
    /// damage is waiting for the nodes to catch up, the queue is refilled first: with all
    /// generators if it is empty, and otherwise only with those that affect no process.
    fn next(&mut self, at_ms: u64) -> Option<Generator> {
        let view = self.view(at_ms);
        if self.next_possible(&view).is_none() && !self.awaits_catch_up(&view) {
            self.refill_queue(&view);
        }

        // After a leader's isolation, aim the next process fault at the new leader.
        let follows_isolation = std::mem::take(&mut self.is_succession);
        if follows_isolation
            && view.all_available
            && let Some(index) = self.first_process_fault()
            && let Some(successor) = at_leader(self.queue[index].class)
            && successor.is_possible(&view)
        {
            self.queue.remove(index);
            return Some(successor);
        }
        self.next_possible(&view)
            .map(|index| self.queue.remove(index))
    }

    /// Appends another round of generators to the queue, in random order.
    fn refill_queue(&mut self, view: &ClusterView) {
        let mut fresh = self.generators.clone();

        // The generators that remain in the queue are blocked. Further process faults, or clock
        // faults while a clock is skewed, would only pile up behind them.
        if !self.queue.is_empty() {
            fresh.retain(|generator| !generator.hits_processes());
            if !view.clocks_are_correct {
                fresh.retain(|generator| generator.class != FaultKind::Clock);
            }
        }

        // A fault that lasts for the whole run is injected only once.
        fresh.retain(|generator| generator.duration != DurationRule::Throughout);
        fresh.shuffle(&mut self.rng);
        self.queue.append(&mut fresh);
    }

    /// Returns the queue index of the first generator that can run now. Other faults may overtake a
    /// blocked process fault, but process faults keep their order, because otherwise one that needs
    /// all nodes could starve.
    fn next_possible(&self, view: &ClusterView) -> Option<usize> {
        let first_process_fault = self.first_process_fault();
        let awaits_catch_up = self.awaits_catch_up(view);
        self.queue
            .iter()
            .enumerate()
            .position(|(index, generator)| {
                generator.is_possible(view)
                    && (!generator.hits_processes() || Some(index) == first_process_fault)
                    && (generator.is_damage_safe || !awaits_catch_up)
            })
    }

    fn first_process_fault(&self) -> Option<usize> {
        self.queue.iter().position(Generator::hits_processes)
    }

    /// Returns true if the next process fault is disk damage that is waiting for all nodes to catch
    /// up. No fault that delays replication may overtake it.
    fn awaits_catch_up(&self, view: &ClusterView) -> bool {
        let first = self
            .first_process_fault()
            .map(|index| self.queue[index].class);
        first == Some(FaultKind::Damage) && !view.all_caught_up
    }

    /// Returns true if a leader isolation at `at_ms` should be followed by a fault on the new
    /// leader. This is disabled if the spec has custom intervals or durations, so that those are
    /// respected.
    fn is_followed_up(&self, at_ms: u64, end_ms: u64) -> bool {
        let PlanSpec { nemesis, nodes, .. } = *self.spec;
        let default = PlanSpec::new(nemesis, nodes, self.spec.time_ms, 0);
        let has_default_pace = self.spec.interval_ms == default.interval_ms
            && self.spec.duration_ms == default.duration_ms;
        nemesis == Nemesis::Mixed
            && nodes >= SUCCESSION_NODES_MIN
            && has_default_pace
            && self.spacing == Spacing::Overlapping
            && at_ms.saturating_add(SUCCESSION_ISOLATION_MS) <= end_ms
    }

    /// Adds a fault from `generator` at `at_ms`, and returns its healing time.
    fn add(&mut self, generator: &Generator, at_ms: u64, end_ms: u64) -> u64 {
        let action = (generator.draw)(&mut Draw {
            view: &self.view(at_ms),
            strength: self.strength,
            rng: &mut self.rng,
        });
        let fault = FaultSpec::from(action);

        let random_ms = self.rng.random_range(self.pace.duration_ms.clone());
        let for_ms = match generator.duration {
            DurationRule::Throughout => end_ms - at_ms,
            DurationRule::UntilServing => {
                let longest = *self.pace.duration_ms.end();
                random_ms.max(STARTUP_MS.min(longest)).min(end_ms - at_ms)
            }
            DurationRule::UntilNewLeader if self.is_followed_up(at_ms, end_ms) => {
                self.is_succession = true;
                random_ms.max(SUCCESSION_ISOLATION_MS).min(end_ms - at_ms)
            }
            _ => random_ms.min(end_ms - at_ms),
        };
        let heal_ms = at_ms.saturating_add(for_ms);
        self.record_constraints(&fault, heal_ms);

        let id = u32::try_from(self.faults.len() + 1).expect("the number of faults fits in a u32");
        self.faults.push(ScheduledFault {
            id,
            at_ms,
            for_ms,
            fault,
        });
        heal_ms
    }

    /// Records until when `fault`, which heals at `heal_ms`, restricts the later faults.
    fn record_constraints(&mut self, fault: &FaultSpec, heal_ms: u64) {
        if matches!(fault.action, ActionSpec::Member(_)) {
            self.members_until_ms = heal_ms.saturating_add(MEMBERSHIP_REST_MS);
        }
        if matches!(fault.action, ActionSpec::Clock(_)) {
            // Healing takes a moment, and no other fault may change the clock until it is done.
            self.clocks_until_ms = heal_ms.saturating_add(REST_MS);
        }

        let caught_up_ms = heal_ms.saturating_add(atlas::CATCH_UP_MS);
        if !atlas::is_damage_safe(fault) {
            self.lagging_until_ms = self.lagging_until_ms.max(caught_up_ms);
        }
        if matches!(fault.action, ActionSpec::Damage(_)) {
            self.damaged_until_ms = caught_up_ms;
        }

        let unavailable = missing(fault, self.spec.nodes);
        if !unavailable.is_empty() {
            let rest_ms = rest_ms(fault);
            self.busy
                .push((heal_ms.saturating_add(rest_ms), unavailable));
        }
    }

    /// Returns the planned state of the cluster at `at_ms`.
    fn view(&self, at_ms: u64) -> ClusterView {
        let count = self.spec.nodes;
        let busy: BTreeSet<Node> = self
            .busy
            .iter()
            .flat_map(|(_, nodes)| nodes)
            .copied()
            .collect();
        let minority = minority(count.into()).max(1);
        ClusterView {
            count,
            nodes: Node::first(count)
                .filter(|node| !busy.contains(node))
                .collect(),
            budget: minority.saturating_sub(busy.len()),
            all_available: busy.is_empty(),
            expendable: self.expendable.clone(),
            unsyncable: self.unsyncable.clone(),
            has_original_members: self.members_until_ms <= at_ms,
            clocks_are_correct: self.clocks_until_ms <= at_ms,
            all_caught_up: self.lagging_until_ms <= at_ms,
            has_damaged_node: self.damaged_until_ms > at_ms,
        }
    }
}
