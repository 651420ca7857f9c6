//! Scenario scripts, and the validation that can be done before they run.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::{SeedableRng, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};

use super::{
    condition::Condition,
    step::{Heal, Step},
    template::{Bindings, Template, Unbound},
    timeline::Timeline,
};
use crate::{
    fault::{DiskFaultKind, Fault},
    node::Node,
    planner::atlas,
    schedule::{Schedule, validate_targets},
    text::joined,
};

/// The ordered steps of a scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Script {
    /// The steps. Events and errors number them from 1.
    pub steps: Vec<Step>,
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

/// The node and fault names that the steps so far have defined.
#[derive(Default)]
struct BoundNames {
    nodes: BTreeMap<String, Vec<Node>>,
    faults: BTreeSet<String>,
}

impl Script {
    /// Validates the script for a cluster of `count` nodes. Returns the faults that it may inject,
    /// with placeholder nodes for those that are known only at run time.
    ///
    /// # Errors
    ///
    /// Returns the error of the first invalid step.
    pub fn check(&self, count: u16) -> Result<Schedule, ScriptError> {
        let mut possible = self.timeline(count)?.schedule();
        for planned in &mut possible.faults {
            (planned.at_ms, planned.for_ms) = (u64::from(planned.id), 1);
        }
        Ok(possible)
    }

    /// Builds the timeline, checking each step on its own and against the faults that may be active
    /// at that point.
    fn timeline(&self, count: u16) -> Result<Timeline<'_>, ScriptError> {
        if self.steps.is_empty() {
            let why = "a scenario needs at least one step".to_owned();
            return Err(ScriptError {
                step: 1,
                key: "step",
                why,
            });
        }
        let (mut names, mut timeline) = (BoundNames::default(), Timeline::default());
        for (number, step) in (1..).zip(&self.steps) {
            let at = |key| {
                move |why| ScriptError {
                    step: number,
                    key,
                    why,
                }
            };
            match step {
                Step::Let { name, nodes } => names.bind(name, nodes, count).map_err(at("is"))?,
                Step::Inject {
                    fault: text, name, ..
                } => {
                    let fault = names.fault(text, count).map_err(at("inject"))?;
                    names.name_fault(name.as_deref()).map_err(at("as"))?;
                    let added = timeline.inject(number, step, text, fault, count);
                    added.map_err(at("inject"))?;
                }
                Step::Admin(text) => {
                    let fault = names.command(text, count).map_err(at("admin"))?;
                    let added = timeline.inject(number, step, text, fault, count);
                    added.map_err(at("admin"))?;
                }
                Step::Heal(Heal::Named(name)) => names.check_injected(name).map_err(at("heal"))?,
                Step::Wait { until, .. } => {
                    names.check_condition(until, count).map_err(at("wait"))?;
                }
                Step::Expect { that, .. } => {
                    names.check_condition(that, count).map_err(at("expect"))?;
                }
                Step::Heal(Heal::All) | Step::Workload(_) => {}
            }
            timeline.pass(step);
        }
        Ok(timeline)
    }

    /// Returns two steps whose faults are too close by [`atlas::too_close`]. The first makes a node
    /// lose stored data, and the second may prevent other nodes from having a copy of that data.
    pub fn too_close(&self, count: u16) -> Option<StepPair> {
        let timeline = self.timeline(count).ok()?;
        let schedule = timeline.schedule();
        let (one, other) = atlas::too_close(&schedule, count)?;
        Some([one, other].map(|planned| {
            let scripted = &timeline.faults[planned.id as usize - 1];
            (scripted.number, scripted.fault.to_string())
        }))
    }

    /// Returns the step number and the maximum number of destroyed disks for each step that may
    /// destroy any. Each fault is counted separately, because the nodes behind a `$name` are not
    /// known in advance.
    pub fn destroys(&self, count: u16) -> Vec<(usize, usize)> {
        let faults = self.timeline(count).unwrap_or_default().faults;
        let nodes = |fault: &Fault| {
            fault
                .targets()
                .map_or(0, |targets| targets.max_nodes(count))
        };
        let power_losses_from = |index: usize| -> usize {
            let later = faults[index..].iter().map(|one| &one.fault);
            let losses = later.filter(|fault| matches!(fault, Fault::PowerLoss(_)));
            losses.map(nodes).sum()
        };
        let destroyed = faults.iter().enumerate().map(|(index, one)| {
            let all = nodes(&one.fault);
            let disks = match (&one.fault, one.fault.disk_fault_kind()) {
                (Fault::Damage(_), _) | (_, Some(DiskFaultKind::ReadFlip)) => all,
                (_, Some(ailment)) if ailment.is_silent_loss() && power_losses_from(0) > 0 => all,
                // The data of a failed fsync is lost only if a power loss follows.
                (_, Some(DiskFaultKind::FsyncError)) => all.min(power_losses_from(index)),
                _ => 0,
            };
            (one.number, disks)
        });
        destroyed.filter(|(_, disks)| *disks > 0).collect()
    }

    /// Returns the maximum total time of the script's `wait` and `expect` steps.
    pub fn longest(&self) -> Duration {
        let times = self.steps.iter().map(|step| match step {
            Step::Wait {
                until: Condition::Passed(time),
                ..
            } => *time,
            Step::Wait { within, .. } => *within,
            Step::Expect { within, lasts, .. } => {
                within.unwrap_or_default() + lasts.unwrap_or_default()
            }
            _ => Duration::ZERO,
        });
        times.sum()
    }
}

impl BoundNames {
    /// Binds `name` to placeholder nodes, as many as `template` will resolve to.
    fn bind(&mut self, name: &str, template: &Template, count: u16) -> Result<(), String> {
        self.known(template, count)?;
        let mut bindings = Bindings {
            count,
            leader: Some(Node(1)),
            bound: &self.nodes,
            rng: &mut ChaCha8Rng::seed_from_u64(0),
        };
        let nodes = template.nodes(&mut bindings).map_err(unbound_message)?;
        self.nodes.insert(name.to_owned(), nodes);
        Ok(())
    }

    fn name_fault(&mut self, name: Option<&str>) -> Result<(), String> {
        let Some(name) = name else { return Ok(()) };
        if self.faults.insert(name.to_owned()) {
            Ok(())
        } else {
            Err(format!("the fault name `{name}` is already in use"))
        }
    }

    fn check_injected(&self, name: &str) -> Result<(), String> {
        if self.faults.contains(name) {
            return Ok(());
        }
        let known = if self.faults.is_empty() {
            "none".to_owned()
        } else {
            joined(&self.faults, ", ")
        };
        Err(format!(
            "no earlier step injects a fault named `{name}`; known names: {known}"
        ))
    }

    fn check_condition(&self, condition: &Condition, count: u16) -> Result<(), String> {
        match condition.nodes() {
            Some(nodes) => self.known(nodes, count),
            None => Ok(()),
        }
    }

    fn fault(&self, template: &Template, count: u16) -> Result<Fault, String> {
        self.bound(template)?;
        let text = self.fill(template, count)?;
        let fault: Fault = text.parse().map_err(|error| format!("{error}"))?;
        let spares = match &fault {
            Fault::Member(fault) => fault.joining(),
            _ => BTreeSet::new(),
        };
        check_nodes_exist(template, count, &spares)?;
        validate_targets(1, &fault, count).map_err(|error| error.to_string())?;
        Ok(fault)
    }

    fn command(&self, template: &Template, count: u16) -> Result<Fault, String> {
        let fault = self.fault(template, count)?;
        if fault.class().uses_admin_commands() {
            return Ok(fault);
        }
        Err(format!(
            "`{fault}` is not an admin command; use `inject` instead"
        ))
    }

    /// Checks that every `$name` in `template` is defined and every named node exists.
    fn known(&self, template: &Template, count: u16) -> Result<(), String> {
        self.bound(template)?;
        check_nodes_exist(template, count, &BTreeSet::new())
    }

    /// Checks that every `$name` in `template` is a role or was bound by `let`.
    fn bound(&self, template: &Template) -> Result<(), String> {
        let mut names = template.bound_names();
        match names.find(|name| !self.nodes.contains_key(*name)) {
            Some(name) => Err(format!(
                "`${name}` is not defined; bind it with `let` in an earlier step"
            )),
            None => Ok(()),
        }
    }

    /// Substitutes placeholder nodes for the names in `template`, distinct ones if possible.
    fn fill(&self, template: &Template, count: u16) -> Result<String, String> {
        let used: Vec<Node> = template.literals().collect();
        let leader = Node::first(count).find(|node| !used.contains(node));
        // Try several assignments, because a role and a name may resolve to the same node by
        // chance.
        let mut last = String::new();
        for (seed, leader) in (0_u64..64).zip(leader.into_iter().chain(Node::first(count)).cycle())
        {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let bound = self.shuffled(count, &mut rng);
            let mut bindings = Bindings {
                count,
                leader: Some(leader),
                bound: &bound,
                rng: &mut rng,
            };
            last = template.fill(&mut bindings).map_err(unbound_message)?;
            if last.parse::<Fault>().is_ok() {
                break;
            }
        }
        Ok(last)
    }

    /// Returns the `let` bindings with each one reassigned to the same number of random nodes.
    fn shuffled(&self, count: u16, rng: &mut ChaCha8Rng) -> BTreeMap<String, Vec<Node>> {
        let mut next = Node::shuffled(count, rng).into_iter().cycle();
        let bound = self.nodes.iter().map(|(name, nodes)| {
            let mut nodes: Vec<Node> = next.by_ref().take(nodes.len()).collect();
            nodes.sort();
            (name.clone(), nodes)
        });
        bound.collect()
    }
}

/// Checks that every node named in `template` is in the cluster or in `spares`.
fn check_nodes_exist(
    template: &Template,
    count: u16,
    spares: &BTreeSet<Node>,
) -> Result<(), String> {
    let is_missing = |node: &Node| node.0 > count && !spares.contains(node);
    match template.literals().find(is_missing) {
        Some(node) => Err(format!("{node} does not exist in a {count}-node cluster")),
        None => Ok(()),
    }
}

fn unbound_message(unbound: Unbound) -> String {
    match unbound {
        Unbound::NoLeader => "there is no leader".to_owned(),
        Unbound::NoNodes(why) => why,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(text: &str) -> Script {
        #[derive(Deserialize)]
        struct File {
            step: Script,
        }
        toml::from_str::<File>(text).unwrap().step
    }

    fn error(steps: &[&str]) -> ScriptError {
        let text: Vec<String> = steps
            .iter()
            .map(|step| format!("[[step]]\n{step}\n"))
            .collect();
        script(&text.concat()).check(3).unwrap_err()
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
        let steps: Vec<String> = commands
            .iter()
            .map(|command| format!("[[step]]\nadmin = \"{command}\"\n[[step]]\nheal = \"all\"\n"))
            .collect();
        let script = script(&steps.concat());
        let possible = script.check(3).unwrap();
        assert_eq!(possible.faults.len(), commands.len());
        assert_eq!(possible.spares(3), 1, "n4 is a spare");
    }

    #[test]
    fn reports_possible_faults_and_duration() {
        let script = script(
            "[[step]]\nlet = \"old\"\nis = \"$leader\"\n\
             [[step]]\nlet = \"new\"\nis = \"$follower\"\n\
             [[step]]\ninject = \"halves $old $new | $rest\"\n\
             [[step]]\ninject = \"damage $minority: wipe\"\n[[step]]\nwait = \"3s\"\n\
             [[step]]\nexpect = \"ok 5\"\nwithin = \"2s\"\n",
        );
        let possible = script.check(5).unwrap();
        assert_eq!(possible.faults.len(), 2);
        assert_eq!(script.destroys(5), [(4, 2)]);
        assert_eq!(script.longest(), Duration::from_secs(5));
    }
}
