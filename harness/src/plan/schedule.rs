//! The schedule of a plan: the one in the file, or one drawn from what can be injected.
//!
//! A nemesis that is a choice of many (`mixed`, `swarm`, `flip-flop`) does without what this
//! machine cannot do and what the target does not offer; the plan says what was left out, and why.
//! What was asked for by its name is refused instead.

use super::{Plan, PlanError};
use crate::target::Target;
use ordeal_nemesis::disk::{Directories, DiskWanted};
use ordeal_nemesis::doctor::Row;
use ordeal_nemesis::lever::OrderKind;
use ordeal_nemesis::planner::{self, Nemesis, PlanSpec, atlas};
use ordeal_nemesis::{FaultClass, PlannedFault, Schedule};
use ordeal_workloads::seed;
use rand::seq::SliceRandom;
use std::collections::{BTreeMap, BTreeSet};

/// Classes that are not drawn, each with the reason.
pub(crate) type LeftOut = BTreeMap<FaultClass, String>;

/// Gives a plan its schedule: as it stands in a file, with what it says was left out, or drawn.
pub(super) fn give(
    plan: &mut Plan,
    target: &dyn Target,
    given: Option<(Vec<PlannedFault>, Option<LeftOut>)>,
) -> Result<(), PlanError> {
    if let Some((faults, left_out)) = given {
        plan.schedule = checked(plan, Schedule { faults })?;
        plan.left_out = left_out.unwrap_or_default();
        return Ok(());
    }
    let senseless = target.without();
    plan.left_out = match plan.nemesis {
        Nemesis::Swarm | Nemesis::FlipFlop => not_offered(plan, target),
        _ => LeftOut::new(),
    };
    if plan.nemesis.is_a_choice() {
        plan.left_out.extend(senseless.clone());
    }
    plan.orders_between = has_orders(plan, target);
    // What the target's own node promises, another program does not.
    plan.schedule = draw(plan, target.distrusts_disks() && plan.node_binary.is_none())?;
    let faults = plan.schedule.faults.iter();
    let mut classes = faults.map(|planned| planned.fault.class());
    match classes.find_map(|class| senseless.get(&class)) {
        None => Ok(()),
        Some(why) => Err(PlanError::Invalid(format!(
            "nemesis {} makes no sense for target {}: {why}",
            plan.nemesis, plan.target
        ))),
    }
}

/// Flags for all nodes, of each kind that the target lets a run draw: what nobody switches on is
/// never tried. Of a list of so many as many seeds in a row have one each, in a drawn order: few
/// runs try all.
pub(super) fn flags(target: &dyn Target, seed: u64, is_drawn: bool) -> Vec<String> {
    if !is_drawn {
        return Vec::new();
    }
    // People count seeds from 1.
    let seed = seed.wrapping_sub(1);
    let lists = (0..).zip(target.variations());
    let drawn = lists.filter_map(|(list, mut flags)| {
        let count = u64::try_from(flags.len()).ok().filter(|count| *count > 0)?;
        flags.shuffle(&mut seed::derive(seed / count, "node flags", list));
        let turn = usize::try_from(seed % count).ok()?;
        Some(flags.swap_remove(turn)).filter(|flag| !flag.is_empty())
    });
    drawn.collect()
}

/// When names become durable: in drawn runs as late as the target is written for.
pub(super) fn directories(target: &dyn Target, is_drawn: bool) -> Directories {
    if is_drawn && target.distrusts_disks() {
        Directories::Strict
    } else {
        Directories::default()
    }
}

/// Whether orders come between the faults that are drawn: where nodes elect when told to.
fn has_orders(plan: &Plan, target: &dyn Target) -> bool {
    let taken = target.orders(&plan.node_flags);
    let needed = [
        OrderKind::Campaign,
        OrderKind::Transfer,
        OrderKind::StepDown,
        OrderKind::Membership,
    ];
    plan.nemesis == Nemesis::Mixed && needed.iter().all(|kind| taken.contains(kind))
}

fn draw(plan: &Plan, notices_damage: bool) -> Result<Schedule, PlanError> {
    let (time_ms, seed) = (plan.time.as_millis(), plan.seed);
    let mut without: BTreeSet<FaultClass> = plan.left_out.keys().copied().collect();
    if plan.nemesis == Nemesis::Mixed && !plan.orders_between {
        without.extend([FaultClass::Admin, FaultClass::Membership]);
    }
    let spec = PlanSpec {
        without,
        ..PlanSpec::new(plan.nemesis, plan.nodes, time_ms, seed)
    };
    let schedule = match (planner::plan_with_compositions(&spec)?, plan.nemesis) {
        (schedule, Nemesis::Mixed) => planner::with_everyday_trouble(schedule, &spec),
        (schedule, _) => schedule,
    };
    let schedule = if plan.orders_between {
        planner::with_orders(schedule, &spec)
    } else {
        schedule
    };
    if notices_damage && plan.nemesis == Nemesis::Mixed {
        checked(plan, planner::with_bit_rot(schedule, &spec))
    } else {
        checked(plan, schedule)
    }
}

fn checked(plan: &Plan, schedule: Schedule) -> Result<Schedule, PlanError> {
    schedule.validate(plan.nodes, plan.time.as_millis())?;
    if plan.unsurvivable {
        return Ok(schedule);
    }
    let destroyed = atlas::destroyed_most(&schedule, plan.nodes);
    let most = atlas::expendable_most(plan.nodes);
    if destroyed > most {
        return Err(PlanError::Unsurvivable {
            destroyed,
            nodes: plan.nodes,
            most,
        });
    }
    let seconds = atlas::CATCH_UP_MS / 1000;
    match atlas::too_close(&schedule, plan.nodes) {
        None => Ok(schedule),
        Some((one, other)) => Err(PlanError::Invalid(format!(
            "fault {} (`{}`) makes a node forget what it acknowledged, and fault {} (`{}`) may \
             keep others from having it: nothing that stops, slows or separates nodes may be in \
             force from {seconds} s before until {seconds} s after; move them apart, or add \
             --unsurvivable (in a plan: `unsurvivable = true`)",
            one.id, one.fault, other.id, other.fault
        ))),
    }
}

/// What the target takes no orders for.
fn not_offered(plan: &Plan, target: &dyn Target) -> LeftOut {
    let (taken, name) = (target.orders(&plan.node_flags), &plan.target);
    let mut left_out = LeftOut::new();
    for kind in OrderKind::ALL.iter().filter(|kind| !taken.contains(kind)) {
        let class = match kind {
            OrderKind::Membership => FaultClass::Membership,
            _ => FaultClass::Admin,
        };
        let why = format!("target {name} takes no orders of the kind `{kind}`");
        left_out.entry(class).or_insert(why);
    }
    left_out
}

impl Plan {
    /// Draws the schedule once more, without what these rows say cannot be done here. False: some
    /// of it was asked for, and nothing was changed.
    ///
    /// # Errors
    /// As when it was drawn first.
    pub(crate) fn do_without(&mut self, missing: &[&Row]) -> Result<bool, PlanError> {
        let was_asked_for = |row: &&&Row| match row.fault {
            // Without these it is another nemesis.
            FaultClass::Kill | FaultClass::Pause | FaultClass::Partition => true,
            class => class.needs_disk() && self.disk == DiskWanted::Fuse,
        };
        if !self.nemesis.is_a_choice() || missing.iter().any(|row| was_asked_for(&row)) {
            return Ok(false);
        }
        // What makes disks ill may be another one, once nothing has to be taken back.
        let takes_back = |row: &&&Row| row.fault.needs_disk() && row.fault != FaultClass::Disk;
        let first: Vec<&Row> = missing.iter().filter(takes_back).copied().collect();
        let missing = if first.is_empty() { missing } else { &first };
        for row in missing {
            let (Ok(why) | Err(why)) = &row.result;
            self.left_out.insert(row.fault, why.clone());
        }
        self.schedule = draw(self, self.schedule.classes().contains(&FaultClass::Damage))?;
        Ok(true)
    }

    /// What was left out and why, in one line a reason.
    pub(super) fn left_out_in_words(&self) -> Option<String> {
        let mut reasons: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (class, why) in &self.left_out {
            reasons.entry(why).or_default().push(class.to_string());
        }
        let words: Vec<String> = reasons
            .iter()
            .map(|(why, classes)| format!("{}: {why}", classes.join(", ")))
            .collect();
        (!words.is_empty()).then(|| words.join("; "))
    }
}
