//! Scenario scripts, and the validation that can be done before they run.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use super::timeline::Timeline;
use crate::{
    engine::ACTION_TIMEOUT,
    fault::{ActionSpec, ClusterModel, DiskFaultKind, FaultSpec, ScheduledFault, Targets},
    schedule::FaultPlan,
    step::{
        BoundNames, Condition, Control, Heal, Step, StepDraft, StepError, StepTime, WaitLimit,
        Workload, with_fixed_nodes,
    },
    topology::Topology,
};

/// The timeout of a scenario's `wait` that states none.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The ordered steps of a scenario. They are serialized as tables.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Vec<StepDraft>", try_from = "Vec<StepDraft>")]
pub struct StepList {
    /// The steps. Events and errors number them from 1.
    pub steps: Vec<Step>,
}

impl From<StepList> for Vec<StepDraft> {
    fn from(list: StepList) -> Self {
        list.steps.into_iter().map(StepDraft::from).collect()
    }
}

impl TryFrom<Vec<StepDraft>> for StepList {
    type Error = StepError;

    fn try_from(drafts: Vec<StepDraft>) -> Result<Self, StepError> {
        let steps: Result<_, _> = drafts.into_iter().map(Step::try_from).collect();
        steps.map(Self::new)
    }
}

/// An error in a step that makes it impossible to execute in any run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("step {step}, `{key}`: {why}")]
pub struct ScriptError {
    /// The step number, counted from 1.
    pub step: usize,
    /// The key of the step that has the error.
    pub key: &'static str,
    /// A description of the error.
    pub why: String,
}

/// Two steps whose faults are too close in time, each as its step number (from 1) and its fault's
/// notation.
pub type StepPair = [(usize, String); 2];

impl StepList {
    /// Creates the list of `steps`, in which every wait has a timeout.
    pub fn new(mut steps: Vec<Step>) -> Self {
        for step in &mut steps {
            if let Step::Wait { limit, .. } = step
                && *limit == WaitLimit::System
            {
                *limit = WaitLimit::Within(StepTime::Fixed(DEFAULT_TIMEOUT));
            }
        }
        Self { steps }
    }

    /// Replaces `$spare`, `$spares` and `$expendable` by their nodes, unless a role or a `let` has
    /// that name.
    ///
    /// # Errors
    ///
    /// Fails if the cluster has no such node.
    pub fn fix_nodes(&mut self, topology: &Topology) -> Result<(), ScriptError> {
        let mut defined = BTreeSet::from_iter(topology.names().into_iter().map(str::to_owned));
        for (number, step) in (1..).zip(&mut self.steps) {
            if let Step::Let { name, .. } = step {
                defined.insert(name.clone());
            }

            let fixed = with_fixed_nodes(step, topology, |name| defined.contains(name));
            *step = fixed.map_err(|why| ScriptError {
                step: number,
                key: "step",
                why,
            })?;
        }
        Ok(())
    }

    /// Validates the steps for a cluster. Returns the faults that they may inject, with example
    /// nodes for those that are known only at run time.
    ///
    /// # Errors
    ///
    /// Returns the error of the first invalid step.
    pub fn check_in(&self, model: &ClusterModel) -> Result<FaultPlan, ScriptError> {
        let mut possible = self.timeline(model)?.schedule();
        // The real times are unknown, so each fault gets a dummy time that only keeps the order.
        for planned in &mut possible.faults {
            planned.at_ms = u64::from(planned.id);
            planned.for_ms = 1;
        }
        Ok(possible)
    }

    /// Builds the timeline, checking each step on its own and against the faults that may be active
    /// at that point.
    fn timeline(&self, model: &ClusterModel) -> Result<Timeline<'_>, ScriptError> {
        if self.steps.is_empty() {
            let why = "a scenario needs at least one step".to_owned();
            return Err(ScriptError {
                step: 1,
                key: "step",
                why,
            });
        }

        let mut names = BoundNames::new(model);
        let mut timeline = Timeline::default();
        for (number, step) in (1..).zip(&self.steps) {
            let error_at = |key| {
                move |why| ScriptError {
                    step: number,
                    key,
                    why,
                }
            };
            match step {
                Step::Let { name, nodes } => names.bind(name, nodes).map_err(error_at("is"))?,
                Step::Inject {
                    fault: text, name, ..
                } => {
                    let fault = names.fault(text).map_err(error_at("inject"))?;
                    names.name_fault(name.as_deref()).map_err(error_at("as"))?;
                    let added = timeline.inject(number, step, text, fault, &model.topology);
                    added.map_err(error_at("inject"))?;
                }
                Step::Admin(text) => {
                    let fault = names.command(text).map_err(error_at("admin"))?;
                    let added = timeline.inject(number, step, text, fault, &model.topology);
                    added.map_err(error_at("admin"))?;
                }
                Step::Control(control) => {
                    for (text, fault) in names.control(control).map_err(error_at("control"))? {
                        let added = timeline.inject(number, step, &text, fault, &model.topology);
                        added.map_err(error_at("control"))?;
                    }
                }
                Step::Await(name) => names.check_injected(name).map_err(error_at("await"))?,
                Step::Heal(Heal::Named(name)) => {
                    names.check_injected(name).map_err(error_at("heal"))?;
                }
                Step::Wait { until, .. } => {
                    names.check_condition(until).map_err(error_at("wait"))?;
                }
                Step::Expect { that, .. } => {
                    names.check_condition(that).map_err(error_at("expect"))?;
                }
                Step::Heal(Heal::All) | Step::Sleep(_) | Step::Workload(_) => {}
            }
            timeline.pass(number, step);
        }
        Ok(timeline)
    }

    /// Fails at the first step that needs successful operations while no client sends any.
    ///
    /// # Errors
    ///
    /// Returns that step's error.
    pub fn check_workload_runs(&self) -> Result<(), ScriptError> {
        let mut idle_since = None;
        for (number, step) in (1..).zip(&self.steps) {
            let (key, needed) = match step {
                Step::Workload(Workload::Hold) => {
                    idle_since = Some(number);
                    continue;
                }
                // Aimed operations may succeed during any later step.
                Step::Workload(Workload::Resume)
                | Step::Control(Control::Aim { .. } | Control::Lag(_)) => {
                    idle_since = None;
                    continue;
                }
                Step::Expect { that, .. } => ("expect", that),
                Step::Wait {
                    until,
                    limit: WaitLimit::Within(_),
                } => ("wait", until),
                _ => continue,
            };

            if let (Some(hold), Condition::Ok(..) | Condition::Serves(_)) = (idle_since, needed) {
                return Err(ScriptError {
                    step: number,
                    key,
                    why: format!(
                        "`{needed}` needs operations, but step {hold} holds the workload; add \
                         `resume the workload` before this step"
                    ),
                });
            }
        }
        Ok(())
    }

    /// Returns two steps whose faults are so close in time that even a correct system could lose
    /// data, by the rules of the [atlas](crate::planner::atlas). The first makes a node lose stored
    /// data, and the second may prevent other nodes from having a copy of that data.
    pub fn too_close_in(&self, model: &ClusterModel) -> Option<StepPair> {
        let timeline = self.timeline(model).ok()?;
        let schedule = timeline.schedule().footprint(&model.topology);
        let (data_loss, other) = schedule.too_close(model.topology.count())?;
        Some([data_loss, other].map(|planned| {
            let scripted = &timeline.faults[planned.id as usize - 1];
            (scripted.number, scripted.fault.to_string())
        }))
    }

    /// Returns a pair for each step that may destroy the data on a disk of `group`: the step's
    /// number, and the most disks that it destroys in addition to those of earlier steps.
    ///
    /// A node counts only once if the steps list it by its number, or refer to it by a name from
    /// the same `let`. Other targets count each time, because their nodes are not known in advance.
    pub fn destroys_in(&self, model: &ClusterModel, group: &str) -> Vec<(usize, usize)> {
        let timeline = self.timeline(model).unwrap_or_default();
        let planned = timeline.schedule().of_group(&model.topology, group).faults;
        let count = model.topology.size(group);
        let has_power_loss = max_power_losses(&planned, count) > 0;

        // The disks that are counted already: by node, and by the number of the `let` that chose
        // them.
        let mut counted_nodes = BTreeSet::new();
        let mut counted_bindings = BTreeSet::new();
        let mut disks_by_step = Vec::new();
        for (index, ScheduledFault { id, fault, .. }) in planned.iter().enumerate() {
            let scripted = &timeline.faults[*id as usize - 1];
            if scripted
                .bound_by
                .is_some_and(|step| counted_bindings.contains(&step))
            {
                continue;
            }
            // With a placeholder, the fault's nodes are only examples, and cannot be compared.
            let listed = match fault.targets() {
                Some(Targets::Nodes(nodes)) if !scripted.has_placeholder() => nodes.clone(),
                _ => BTreeSet::new(),
            };
            let new_targets =
                max_targets(fault, count) - listed.intersection(&counted_nodes).count();

            let disks = match (&fault.action, fault.disk_fault_kind()) {
                (ActionSpec::Damage(_), _) | (_, Some(DiskFaultKind::ReadFlip)) => new_targets,
                // A lying write or fsync loses data only in a power loss.
                (_, Some(kind)) if kind.is_silent_loss() && has_power_loss => new_targets,
                // The data of a failed fsync is lost only if a power loss follows.
                (_, Some(DiskFaultKind::FsyncError)) => {
                    new_targets.min(max_power_losses(&planned[index..], count))
                }
                _ => 0,
            };

            // Remember the targets only if all of them lose their disks. If only some do, it is
            // unknown which ones.
            if disks == new_targets {
                counted_nodes.extend(listed);
                counted_bindings.extend(scripted.bound_by);
            }
            if disks > 0 {
                disks_by_step.push((scripted.number, disks));
            }
        }
        disks_by_step
    }

    /// Returns the maximum total time of the steps that wait, if elections take `election`.
    pub fn longest(&self, election: Duration) -> Duration {
        let times = self.steps.iter().map(|step| match step {
            Step::Sleep(time) => time.length(election),
            Step::Await(_) | Step::Control(_) => ACTION_TIMEOUT,
            Step::Wait { limit, .. } => match limit {
                WaitLimit::Within(time) | WaitLimit::Or(time) => time.length(election),
                WaitLimit::System => DEFAULT_TIMEOUT,
            },
            Step::Expect { within, lasts, .. } => within
                .iter()
                .chain(lasts)
                .map(|time| time.length(election))
                .sum(),
            _ => Duration::ZERO,
        });
        times.sum()
    }

    /// Returns the total of the waits for a fixed time. Any other wait may take no time.
    pub fn shortest(&self) -> Duration {
        let times = self.steps.iter().filter_map(|step| match step {
            Step::Sleep(time) => time.fixed(),
            _ => None,
        });
        times.sum()
    }
}

/// Returns the most nodes that `fault` can affect in a group of `count`.
fn max_targets(fault: &FaultSpec, count: u16) -> usize {
    let targets = fault.targets();
    targets.map_or(0, |targets| targets.max_nodes(count))
}

/// Returns the most times that a node of a group of `count` loses power during `planned`.
fn max_power_losses(planned: &[ScheduledFault], count: u16) -> usize {
    let faults = planned.iter().map(|planned| &planned.fault);
    let losses = faults.filter(|fault| matches!(fault.action, ActionSpec::PowerLoss(_)));
    losses.map(|loss| max_targets(loss, count)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Script;

    fn error(steps: &[&str]) -> ScriptError {
        let steps = steps.iter().map(|step| toml::from_str(step).unwrap());
        let steps = steps.collect();
        Script { steps }.check(3).unwrap_err()
    }

    #[test]
    fn rejects_invalid_steps_before_running() {
        let mut lines = Vec::new();
        for (steps, key) in [
            (&["inject = 'kill $old'"][..], "inject"),
            (&["heal = 'x'"], "heal"),
            (&["inject = 'kill n7'"], "inject"),
            (&["inject = 'shoot $leader'"], "inject"),
            (&["inject = 'halves $all | $rest'"], "inject"),
            (&["inject = 'ring $all'"], "inject"),
            (&["wait = 'down $ghost'"], "wait"),
            (&["admin = 'kill $leader'"], "admin"),
            (
                &[
                    "inject = 'kill n1'\nas = 'x'",
                    "inject = 'kill n2'\nas = 'x'",
                ],
                "as",
            ),
        ] {
            let error = error(steps);
            assert_eq!((error.step, error.key), (steps.len(), key), "{steps:?}");
            lines.push(format!("{steps:?} => {error}"));
        }
        lines.push(format!("[] => {}", Script::default().check(3).unwrap_err()));
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn admin_step_accepts_every_command() {
        let commands = [
            "transfer $follower",
            "transfer any: isolated",
            "campaign n2",
            "step-down",
            "snapshot $all",
            "compact $leader",
            "grow n4",
            "shrink $follower",
            "replace $leader -> n4",
        ];
        let steps = commands.map(|command| format!("admin {command}; heal all"));
        let possible = Script::of(&steps.join(";")).check(3).unwrap();
        assert_eq!(possible.faults.len(), commands.len());
        assert_eq!(possible.spares(3), 1, "n4 is a spare");
    }

    #[test]
    fn a_listed_disk_is_destroyed_only_once() {
        let twice = |first: &str, second: &str| {
            let steps = [first, second].map(|nodes| {
                format!("inject disk {nodes}: fsync-error; inject power-loss all; heal all")
            });
            Script::of(&steps.join(";")).destroys(5)
        };
        assert_eq!(twice("n1", "n1"), [(1, 1)]);
        assert_eq!(twice("n1", "n1 n2"), [(1, 1), (4, 1)]);
        assert_eq!(twice("$leader", "$leader"), [(1, 1), (4, 1)]);
    }

    #[test]
    fn disks_of_one_binding_are_destroyed_only_once() {
        let destroys = |steps: &str| {
            let failure = "inject disk $x: fsync-error; inject power-loss $x; heal all";
            Script::of(&steps.replace("FAIL", failure)).destroys(5)
        };
        assert_eq!(destroys("let $x = $leader; FAIL; FAIL; FAIL"), [(2, 1)]);
        assert_eq!(destroys("let $x = $minority; FAIL; FAIL"), [(2, 2)]);

        // A second `let` may choose another node.
        let rebound = "let $x = $leader; FAIL; let $x = $leader; FAIL";
        assert_eq!(destroys(rebound), [(2, 1), (6, 1)]);
    }

    #[test]
    fn reports_possible_faults_and_duration() {
        let script = Script::of(
            "let $old = $leader; let $new = $follower; inject halves $old $new | $rest;
             inject damage $minority: wipe; wait 3s; expect ok 5 within 2s",
        );
        let possible = script.check(5).unwrap();
        assert_eq!(possible.faults.len(), 2);
        assert_eq!(script.destroys(5), [(4, 2)]);
        assert_eq!(script.longest(), Duration::from_secs(5));
    }

    #[test]
    fn step_that_needs_operations_is_rejected_while_the_workload_is_held() {
        for (steps, rejected) in [
            ("wait 1s; expect ok 5 within 1s", Some(3)),
            ("wait serves n1", Some(2)),
            ("resume the workload; wait ok 5", None),
            ("write 1 at n1; wait ok 1", None),
            ("wait ok 1 or 1s; expect no ok for 1s; wait leader", None),
        ] {
            let lines = ["hold the workload"].into_iter().chain(steps.split("; "));
            let list = StepList::new(lines.map(|line| line.parse().unwrap()).collect());
            let error = list.check_workload_runs().err();
            assert_eq!(error.map(|error| error.step), rejected, "{steps}");
        }
    }
}
