//! Generates the faults of a plan from its seed. If the nemesis selects themes, which are dangerous
//! situations to repeat, the result is episodes of those themes. Otherwise it is a schedule of
//! faults at fixed times.
//!
//! A *combined* nemesis (`mixed`, `swarm`, `flip-flop`) chooses among many fault classes. It skips
//! those that the machine or the target does not support, and the plan records each with the
//! reason. An unsupported class that the user requested by name is an error.

mod episodes;
mod schedule;

pub(super) use episodes::EpisodePacker;
pub(super) use schedule::check_schedule;

use super::Plan;
use super::backends::SandboxSetting;
use super::error::PlanError;
use super::faults::{Episodes, FaultSource, Faults};
use super::injection::ExcludedFaults;
use crate::target::Target;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::internal::Episode;
use ordeal_nemesis::planner::Nemesis;
use schedule::ScheduleGenerator;

/// The generator of a plan's faults. It replaces them, and records the classes that it excludes.
pub(crate) struct FaultGenerator<'a> {
    plan: &'a mut Plan,
    target: &'a dyn Target,
}

impl<'a> FaultGenerator<'a> {
    pub(crate) fn new(plan: &'a mut Plan, target: &'a dyn Target) -> Self {
        FaultGenerator { plan, target }
    }

    /// Generates the first faults of a new plan, without the classes that the target does not
    /// support. If they are episodes, they get the settings in `episode_keys`.
    pub(super) fn generate(mut self, episode_keys: Episodes) -> Result<(), PlanError> {
        let injection = &self.plan.injection;
        if injection.nemesis == Nemesis::FlipFlop
            && let Some(interval) = injection.timing.fault_interval
        {
            return Err(PlanError::Invalid(format!(
                "--fault-interval {interval} conflicts with nemesis flip-flop, whose intervals are \
                 as long as its faults; use --fault-duration"
            )));
        }

        let unsupported = self.target.without();
        let mut excluded = match injection.nemesis.members() {
            [Nemesis::Swarm | Nemesis::FlipFlop] => self.unsupported_admin_classes(),
            _ => ExcludedFaults::new(),
        };
        if injection.nemesis.is_combined() {
            excluded.extend(self.plan.checks.guarantees.excluded_classes());
            excluded.extend(unsupported.clone());
        }
        self.plan.injection.excluded_faults = excluded;
        self.replace_faults(episode_keys)?;

        // A combined nemesis has skipped the unsupported classes. If the schedule still has one,
        // the user has requested it by name, which is an error.
        let faults = self.plan.faults.scheduled().iter();
        let mut classes = faults.map(|planned| planned.fault.class());
        match classes.find_map(|class| unsupported.get(&class.released()?)) {
            None => Ok(()),
            Some(reason) => Err(PlanError::Invalid(format!(
                "target {} does not support nemesis {}: {reason}",
                self.plan.cluster.target, self.plan.injection.nemesis
            ))),
        }
    }

    /// Generates the faults again after the plan's settings have changed. A scenario or a session
    /// is left as it is, because the user wrote its steps.
    pub(super) fn regenerate(mut self) -> Result<(), PlanError> {
        if self.plan.faults.source() != FaultSource::Nemesis {
            return Ok(());
        }
        self.replace_faults(self.plan.faults.episode_keys())
    }

    /// Generates the default episodes again, for a run that has a limit and may not finish them.
    ///
    /// # Errors
    /// As for their first generation.
    pub(crate) fn repack_for_limit(self) -> Result<(), PlanError> {
        let is_default = self.plan.injection.nemesis == Nemesis::Mixed;
        if !is_default || !matches!(self.plan.faults, Faults::Episodes(_)) {
            return Ok(());
        }

        let keys = Episodes {
            is_limited: true,
            ..self.plan.faults.episode_keys()
        };
        let packer = EpisodePacker::new(self.plan, self.target);
        let themes = packer.select_themes(&keys.themes)?;
        self.plan.faults = Faults::Episodes(packer.episodes(&themes, keys)?);
        Ok(())
    }

    /// Returns the number of clusters, up to `wanted`, that the plan's episodes can keep busy.
    pub(crate) fn count_shares(&self, wanted: u16) -> u16 {
        let shares = EpisodePacker::new(self.plan, self.target).deal(wanted);
        u16::try_from(shares.len()).expect("there are at most `wanted`")
    }

    /// Keeps only the episodes of the cluster with the zero-based `index` among `count`. Returns
    /// the episodes of the other clusters.
    ///
    /// # Errors
    /// If the plan has no episodes.
    pub(crate) fn keep_share(self, index: usize, count: u16) -> Result<Vec<Episode>, PlanError> {
        let shares = EpisodePacker::new(self.plan, self.target).deal(count);
        if shares.is_empty() {
            let why = "no theme applies on this machine; remove --jobs";
            return Err(PlanError::Invalid(why.to_owned()));
        }
        // If this machine lacks some faults, it may have fewer shares than were counted.
        let share_of = |cluster: usize| shares[cluster % shares.len()].clone();
        let others = (0..usize::from(count)).filter(|cluster| *cluster != index);
        let elsewhere = others.flat_map(share_of).collect();
        let list = share_of(index);

        // The first cluster has the first episode, which `--crash-first-start` adds.
        self.plan.phases.crash_first_start &= index == 0;
        let keys = self.plan.faults.episode_keys();
        let deposes_leader = |episode: &Episode| episode.required && episode.awaits_new_leader();
        let must_fail_over = keys
            .must_fail_over
            .filter(|_| list.iter().any(deposes_leader));
        let own = Episodes {
            must_fail_over,
            list,
            ..keys
        };
        let own = own.checked(&self.plan.cluster.model(), self.plan.injection.unsurvivable)?;
        self.plan.faults = Faults::Episodes(own);
        Ok(elsewhere)
    }

    /// Gives the plan new episodes or a new schedule, as its nemesis requires.
    fn replace_faults(&mut self, episode_keys: Episodes) -> Result<(), PlanError> {
        let injection = &mut self.plan.injection;
        let is_unprivileged = self.plan.backends.sandbox == SandboxSetting::Unprivileged;
        if is_unprivileged && injection.nemesis.is_combined() {
            for class in [FaultClass::PowerLoss, FaultClass::Damage] {
                let reason = "it needs namespaces and FUSE".to_owned();
                injection.excluded_faults.insert(class, reason);
            }
        }

        let packer = EpisodePacker::new(self.plan, self.target);
        let themes = packer.select_themes(&episode_keys.themes)?;
        self.plan.faults = if themes.is_empty() {
            Faults::Schedule(ScheduleGenerator::new(self.plan).generate()?)
        } else {
            Faults::Episodes(packer.episodes(&themes, episode_keys)?)
        };
        Ok(())
    }

    /// Returns the fault classes that need admin commands that the target does not support.
    fn unsupported_admin_classes(&self) -> ExcludedFaults {
        let class_of = |kind: &AdminCommandKind| match kind {
            AdminCommandKind::Membership => FaultClass::Membership,
            _ => FaultClass::Admin,
        };
        let supported = self.target.orders(&self.plan.cluster.node_flags);
        // A `target.toml` may declare only some of the admin commands. The class then stays, and
        // only the declared commands are generated.
        let keeps_admin_class = self.plan.capabilities().declares_admin_commands
            && supported
                .iter()
                .any(|kind| class_of(kind) == FaultClass::Admin);

        let mut excluded = ExcludedFaults::new();
        for kind in AdminCommandKind::ALL.iter() {
            let class = class_of(kind);
            if supported.contains(kind) || (class == FaultClass::Admin && keeps_admin_class) {
                continue;
            }
            excluded
                .entry(class)
                .or_insert_with(|| self.unsupported_command_reason(*kind));
        }
        excluded
    }

    /// Returns the stored reason for excluding the faults that need the admin command `kind`.
    fn unsupported_command_reason(&self, kind: AdminCommandKind) -> String {
        let target = &self.plan.cluster.target;
        if self.plan.cluster.uses_protocol_2() {
            format!("target {target} does not support the admin command `{kind}`")
        } else {
            // Campaigns identify a run by a hash of its stored plan, which includes this reason.
            // Targets that earlier releases could run must therefore keep the old wording.
            format!("target {target} takes no orders of the kind `{kind}`")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Draft, read_named_files, validate};
    use crate::target::Targets;
    use ordeal_nemesis::internal::{ActionSpec, FaultKind};
    use std::collections::BTreeSet;

    fn plan(target: &str, seed: u64, nemesis: &str) -> Plan {
        let target = target.replace("./", concat!(env!("CARGO_MANIFEST_DIR"), "/"));
        let mut draft = crate::tests::draft(&format!("target = '{target}'; nemesis = '{nemesis}'"));
        read_named_files(&mut draft).unwrap();
        let plan = validate(draft, &Targets::default(), || seed);
        plan.unwrap_or_else(|error| panic!("{target}, {nemesis}, seed {seed}: {error}"))
    }

    /// Returns the names of the fault classes and partition shapes in `plan`.
    fn varieties(plan: &Plan) -> BTreeSet<String> {
        let faults = plan.possible_faults();
        let actions = faults.faults.iter().map(|planned| &planned.fault.action);
        let shapes = actions.filter_map(|action| match action {
            ActionSpec::Partition(shape) => Some(shape.name().to_owned()),
            _ => None,
        });
        let classes = plan.classes().into_keys().map(|class| class.to_string());
        classes.chain(shapes).collect()
    }

    /// Returns the names of the fault classes and partition shapes that the target supports.
    fn supported(plan: &Plan) -> BTreeSet<String> {
        let model = plan.cluster.model();
        let target = plan.resolve_target(&Targets::default()).target;
        let groups = model.topology.groups();
        let commands = target.orders(&plan.cluster.node_flags);
        let has_members = commands.contains(&AdminCommandKind::Membership);
        let is_excluded = |class: FaultClass| {
            target.without().contains_key(&class)
                || groups
                    .iter()
                    .all(|group| plan.cluster.unsupported_in(group).contains(&class))
        };
        let classes = FaultKind::ALL.into_iter().filter(|kind| match kind {
            _ if kind.released().is_some_and(is_excluded) => false,
            FaultKind::Admin => commands.len() > usize::from(has_members),
            FaultKind::Membership => has_members && plan.cluster.nodes > 2,
            FaultKind::Damage => target.distrusts_disks() && plan.cluster.nodes > 2,
            FaultKind::Custom => !model.custom.is_empty(),
            FaultKind::Upgrade => !model.upgrades.is_empty(),
            _ => true,
        });
        let size = groups.iter().map(|group| model.topology.size(group)).max();
        let shapes = [
            ("isolate", 2),
            ("halves", 3),
            ("one-way", 2),
            ("bridge", 3),
            ("ring", 4),
        ];
        let shapes = shapes.into_iter().filter(|(_, nodes)| size >= Some(*nodes));
        classes
            .map(|class| class.to_string())
            .chain(shapes.map(|(name, _)| name.into()))
            .collect()
    }

    #[test]
    fn three_seeds_cover_every_supported_class_and_shape() {
        let seeds = std::env::var("ORDEAL_SEEDS").map_or(3, |_| 60);
        let mut gaps = Vec::new();
        for target in Targets::default().names().chain(["./examples/raft"]) {
            let plans = (0..seeds).map(|seed| plan(target, seed, "mixed"));
            let plans = Vec::from_iter(plans.map(|plan| (supported(&plan), varieties(&plan))));
            for (first, three) in plans.windows(3).enumerate() {
                // Few seeds get a large cluster, so one of them must cover the shapes that need it.
                let all = BTreeSet::from_iter(three.iter().flat_map(|(supported, _)| supported));
                let is_missing =
                    |name: &&&String| !three.iter().any(|(_, planned)| planned.contains(**name));
                let missing = all.iter().filter(is_missing);
                gaps.extend(missing.map(|name| format!("{target} from seed {first}: {name}")));
            }
        }
        assert!(gaps.is_empty(), "{gaps:#?}");
    }

    #[test]
    fn partitions_separate_the_roles() {
        for nemesis in ["partition", "halves"] {
            let text = plan("./tests/layered", 1, nemesis).to_toml();
            assert!(text.contains("n3 | n1 n2"), "{nemesis}: {text}");
        }
    }

    #[test]
    fn plans_of_all_systems_are_valid_and_can_be_read_again() {
        let seeds = std::env::var("ORDEAL_SEEDS").map_or(3, |_| 12);
        for target in Targets::default().names().chain(["./tests/layered"]) {
            for (seed, nemesis) in (1..=seeds).zip(["swarm", "mixed", "flip-flop"].iter().cycle()) {
                let plan = plan(target, seed, nemesis);
                let text = plan.to_toml();
                let case = format!("{target}, {nemesis}, seed {seed}");
                assert_eq!(
                    plan.faults.episodes().is_empty(),
                    *nemesis != "mixed",
                    "{case}"
                );
                let draft: Draft = toml::from_str(&text).unwrap();
                let again = validate(draft, &Targets::default(), || seed).unwrap();
                assert_eq!(again.faults, plan.faults, "{case}");
            }
        }
    }

    #[test]
    fn default_workload_mixes_all_that_the_target_serves() {
        let plan = plan("etcd", 1, "none");
        let served: BTreeSet<_> = plan.cluster.system.unwrap().workloads.into_iter().collect();
        assert_eq!(plan.clients.mix.unwrap().parts(), served);
    }
}
