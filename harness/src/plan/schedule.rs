//! The fault schedule of a plan: either listed in the file or generated from the seed.
//!
//! A nemesis that draws from many fault classes (`mixed`, `swarm`, `flip-flop`) skips those that
//! the machine or the target does not support, and the plan records each with the reason. An
//! unsupported class that the user requested by name is an error.

use super::faults::{Episodes, Faults};
use super::generation::draw;
use super::{DiskSetting, Plan, PlanError, SandboxSetting};
use crate::target::Target;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::disk::{Directories, DiskBackendPreference};
use ordeal_nemesis::doctor::Row;
use ordeal_nemesis::internal::{FaultKind, FaultPlan, FaultSpec, ScheduledFault};
use ordeal_nemesis::planner::internal::CRASH_POINTS;
use ordeal_nemesis::planner::{Nemesis, atlas};
use std::collections::{BTreeMap, BTreeSet};

/// The duration of the power loss that `--crash-first-start` adds.
const FIRST_CRASH_MS: u64 = 1000;

/// The most crashes that a sweep injects during the first start.
const FIRST_START_CRASHES: usize = 40;

/// The fault classes that were excluded from a generated schedule, each with the reason.
pub(crate) type ExcludedFaults = BTreeMap<FaultClass, String>;

/// Parses and validates the `[[fault]]` tables of a plan file.
pub(super) fn listed(
    plan: &Plan,
    written: &[ScheduledFault<String>],
) -> Result<FaultPlan, PlanError> {
    let model = plan.model();
    let faults = written
        .iter()
        .map(|planned| match model.parse(&planned.fault) {
            Ok(fault) => Ok(planned.with(fault)),
            Err(problem) => Err(PlanError::Invalid(format!(
                "fault {}: {problem}",
                planned.id
            ))),
        });
    let faults = faults.collect::<Result<_, _>>()?;
    validate(plan, FaultPlan { faults })
}

/// Generates the faults of `plan`, without the classes that `target` does not support. If they are
/// episodes, they get the settings in `episode_settings`.
pub(super) fn generate_supported(
    plan: &mut Plan,
    episode_settings: Episodes,
    target: &dyn Target,
) -> Result<(), PlanError> {
    if plan.injection.nemesis == Nemesis::FlipFlop
        && let Some(interval) = plan.injection.timing.fault_interval
    {
        return Err(PlanError::Invalid(format!(
            "--fault-interval {interval} conflicts with nemesis flip-flop, whose intervals are as \
             long as its faults; use --fault-duration"
        )));
    }
    let unsupported = target.without();
    plan.injection.excluded_faults = match plan.injection.nemesis.members() {
        [Nemesis::Swarm | Nemesis::FlipFlop] => unsupported_admin_classes(plan, target),
        _ => ExcludedFaults::new(),
    };
    if plan.injection.nemesis.is_combined() {
        plan.injection.excluded_faults.extend(unsupported.clone());
    }
    generate(plan, episode_settings, target)?;
    let faults = plan.faults.scheduled().iter();
    let mut classes = faults.map(|planned| planned.fault.class());
    match classes.find_map(|class| unsupported.get(&class.released()?)) {
        None => Ok(()),
        Some(reason) => Err(PlanError::Invalid(format!(
            "target {1} does not support nemesis {0}: {reason}",
            plan.injection.nemesis, plan.cluster.target
        ))),
    }
}

/// Returns the default durability of directory entries: strict in random runs of a target that
/// syncs its directories.
pub(super) fn default_directories(target: &dyn Target, is_random: bool) -> Directories {
    if is_random && target.distrusts_disks() {
        Directories::Strict
    } else {
        Directories::default()
    }
}

/// Gives `plan` new episodes or a new schedule, as its nemesis requires.
pub(super) fn generate(
    plan: &mut Plan,
    episode_settings: Episodes,
    target: &dyn Target,
) -> Result<(), PlanError> {
    if !plan.faults.policy().can_be_generated {
        return Ok(());
    }
    if plan.backends.sandbox == SandboxSetting::Unprivileged && plan.injection.nemesis.is_combined()
    {
        let reason = |class| (class, "it needs namespaces and FUSE".to_owned());
        let classes = [FaultClass::PowerLoss, FaultClass::Damage];
        plan.injection.excluded_faults.extend(classes.map(reason));
    }
    let themes = plan.selected_themes(&episode_settings.themes)?;
    plan.faults = if themes.is_empty() {
        Faults::Schedule(generate_schedule(plan)?)
    } else {
        plan.pack(&themes, episode_settings, target)?
    };
    Ok(())
}

fn generate_schedule(plan: &Plan) -> Result<FaultPlan, PlanError> {
    let time_ms = plan.phases.time.as_millis();
    let mut faults = first_crashes(plan);
    let id_offset = u32::try_from(faults.len()).expect("there are few first crashes");
    let offset_ms = if plan.phases.crash_first_start {
        FIRST_CRASH_MS + atlas::CATCH_UP_MS
    } else {
        0
    };
    // Other faults follow the first crashes only if those leave at least half of the time.
    if faults.is_empty() || time_ms >= 2 * offset_ms {
        for mut planned in draw(plan, time_ms - offset_ms)?.faults {
            planned.id += id_offset;
            planned.at_ms += offset_ms;
            faults.push(planned);
        }
    }
    if !plan.topology().has_leader {
        for planned in &mut faults {
            planned.fault = without_leader(planned, plan);
        }
    }
    let is_combined = plan.injection.nemesis.is_combined();
    if is_combined {
        faults.retain(|planned| !plan.backends.disk.lacks(&planned.fault));
    }
    // Impossible faults are dropped. But if that would drop a whole class that the user requested,
    // its faults stay, so that a later check reports them.
    let is_possible = |planned: &ScheduledFault| plan.site_obstacle(&planned.fault).is_none();
    let possible_classes = BTreeSet::from_iter(
        faults
            .iter()
            .filter(|planned| is_possible(planned))
            .map(class_of),
    );
    faults.retain(|planned| {
        let must_be_reported = !is_combined && !possible_classes.contains(&class_of(planned));
        is_possible(planned) || must_be_reported
    });
    validate(plan, FaultPlan { faults })
}

/// Returns the fault of `planned` with ordinary nodes in place of the leader and its followers.
fn without_leader(planned: &ScheduledFault, plan: &Plan) -> FaultSpec {
    let members = plan.topology().members(planned.fault.scope.as_deref());
    let node = members[planned.id as usize % members.len()];
    planned.fault.aimed_at(node)
}

fn class_of(planned: &ScheduledFault) -> FaultKind {
    planned.fault.class()
}

/// Returns the faults that `--crash-first-start` adds. In a sweep of crash points, the seed selects
/// kills or power losses, of one node or of all.
fn first_crashes(plan: &Plan) -> Vec<ScheduledFault> {
    if !plan.phases.crash_first_start {
        return Vec::new();
    }
    let mut crashes = vec![("power-loss all".to_owned(), FIRST_CRASH_MS)];
    // With several roles, a node may need others that only the startup brings up in order.
    if plan.injection.nemesis.declared().contains(CRASH_POINTS) && plan.topology().roles.len() == 1
    {
        let (crash, nodes) = match plan.seed % 4 {
            1 => ("kill", "all"),
            2 => ("power-loss", "all"),
            3 => ("kill", "n1"),
            _ => ("power-loss", "n1"),
        };
        let text = format!("{crash} {nodes} at new-point in first-start");
        let for_ms = 1;
        crashes = vec![(text, for_ms); FIRST_START_CRASHES];
    }

    let planned = (1..)
        .zip(crashes)
        .map(|(id, (text, for_ms))| ScheduledFault {
            id,
            at_ms: u64::from(id - 1),
            for_ms,
            fault: text.parse().expect("the notation is valid"),
        });
    planned.collect()
}

fn validate(plan: &Plan, schedule: FaultPlan) -> Result<FaultPlan, PlanError> {
    let topology = plan.topology();
    schedule.validate(&topology, plan.phases.time.as_millis())?;
    if plan.injection.unsurvivable {
        return Ok(schedule);
    }
    if let Some((destroyed, nodes)) = schedule.excess_damage(&topology) {
        return Err(PlanError::Unsurvivable {
            destroyed,
            nodes,
            tolerated: atlas::max_expendable(nodes),
        });
    }
    let seconds = atlas::CATCH_UP_MS / 1000;
    match schedule.footprint(&topology).too_close(plan.cluster.nodes) {
        None => Ok(schedule),
        Some((data_loss, other)) => Err(PlanError::Invalid(format!(
            "fault {} (`{}`) makes a node lose acknowledged data that other nodes may not have \
             because of fault {} (`{}`); no fault that stops, slows or partitions nodes may be \
             active within {seconds} s of such a loss. Move them apart, or add --unsurvivable \
             (in a plan: `unsurvivable = true`)",
            data_loss.id, data_loss.fault, other.id, other.fault
        ))),
    }
}

/// Returns the fault classes that need admin commands that the target does not support.
fn unsupported_admin_classes(plan: &Plan, target: &dyn Target) -> ExcludedFaults {
    let supported = target.orders(&plan.cluster.node_flags);
    let mut excluded_faults = ExcludedFaults::new();
    for kind in AdminCommandKind::ALL
        .iter()
        .filter(|kind| !supported.contains(kind))
    {
        let class = match kind {
            AdminCommandKind::Membership => FaultClass::Membership,
            _ => FaultClass::Admin,
        };
        // A description can declare some of a class's operations, and only those are generated.
        let is_in_admin_class = |other: &AdminCommandKind| *other != AdminCommandKind::Membership;
        let is_declared = plan.capabilities().declares_admin_commands;
        if class == FaultClass::Admin && is_declared && supported.iter().any(is_in_admin_class) {
            continue;
        }
        let reason = || plan.unsupported_command_reason(*kind);
        excluded_faults.entry(class).or_insert_with(reason);
    }
    excluded_faults
}

impl Plan {
    /// Adapts the plan to a machine that forbids namespaces. If its faults were `generated_for` a
    /// target, generates new ones.
    ///
    /// # Errors
    /// If something that the user requested needs namespaces.
    pub(crate) fn leave_namespaces(
        &mut self,
        generated_for: Option<&dyn Target>,
    ) -> Result<(), PlanError> {
        self.backends.sandbox = SandboxSetting::Unprivileged;
        if let Some(target) = generated_for {
            generate(self, self.faults.keys().episodes, target)?;
        }
        self.check_without_namespaces()
    }

    /// Regenerates the faults without the fault classes that `missing` reports as unavailable on
    /// this machine. Returns false, and changes nothing, if the user requested one of them.
    ///
    /// # Errors
    /// If no valid schedule can be generated.
    pub(crate) fn exclude_unavailable(
        &mut self,
        missing: &[&Row],
        target: &dyn Target,
    ) -> Result<bool, PlanError> {
        let is_required = |row: &&Row| match row.fault {
            // These classes define the nemesis, so they cannot be excluded.
            FaultClass::Kill | FaultClass::Pause | FaultClass::Partition => true,
            class => {
                class.needs_disk()
                    && self.backends.disk == DiskSetting::Backend(DiskBackendPreference::Fuse)
            }
        };
        let is_flexible =
            self.injection.nemesis.is_combined() || self.faults.policy().chooses_classes;
        if !is_flexible || missing.iter().any(is_required) {
            return Ok(false);
        }
        // Exclude the classes that need a simulated disk first. Without them, another disk backend
        // may be able to provide the remaining ones.
        let needs_simulated_disk =
            |row: &&&Row| row.fault.needs_disk() && row.fault != FaultClass::Disk;
        let disk_rows: Vec<&Row> = missing
            .iter()
            .filter(needs_simulated_disk)
            .copied()
            .collect();
        let missing = if disk_rows.is_empty() {
            missing
        } else {
            &disk_rows
        };
        for row in missing {
            let reason = row.reason().unwrap_or_default();
            self.injection
                .excluded_faults
                .insert(row.fault, reason.to_owned());
        }
        generate(self, self.faults.keys().episodes, target)?;
        Ok(true)
    }
}
