//! The steps of a scenario together: what can be known of them before anything starts.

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
    fault::{Ailment, Fault},
    node::Node,
    planner::atlas,
    schedule::{Schedule, validate_targets},
    text::joined,
};

/// Steps in their order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Script {
    /// Counted from 1 in what is told of them.
    pub steps: Vec<Step>,
}

/// A step that cannot be done, whatever happens before it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("step {step}, `{key}`: {why}")]
pub struct ScriptError {
    /// Which, counted from 1.
    pub step: usize,
    /// Which key of it.
    pub key: &'static str,
    /// Why not.
    pub why: String,
}

/// Two steps, counted from 1, and their faults.
pub type Close = [(usize, String); 2];

/// What is known of the names while the steps are gone through.
#[derive(Default)]
struct BoundNames {
    nodes: BTreeMap<String, Vec<Node>>,
    faults: BTreeSet<String>,
}

impl Script {
    /// Whether every step can be done in a cluster of `count`; the faults that it may inject, each
    /// with nodes in the places of those that are not known yet.
    ///
    /// # Errors
    /// The first step that cannot.
    pub fn check(&self, count: u16) -> Result<Schedule, ScriptError> {
        let mut possible = self.timeline(count)?.schedule();
        for planned in &mut possible.faults {
            (planned.at_ms, planned.for_ms) = (u64::from(planned.id), 1);
        }
        Ok(possible)
    }

    /// Goes through the steps: each is possible by itself, and with what may be in force then.
    fn timeline(&self, count: u16) -> Result<Timeline<'_>, ScriptError> {
        if self.steps.is_empty() {
            let why = "a scenario has at least one step".to_owned();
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
                    let fault = names.order(text, count).map_err(at("admin"))?;
                    let added = timeline.inject(number, step, text, fault, count);
                    added.map_err(at("admin"))?;
                }
                Step::Heal(Heal::Named(name)) => names.was_injected(name).map_err(at("heal"))?,
                Step::Wait { until, .. } => names.asked(until, count).map_err(at("wait"))?,
                Step::Expect { that, .. } => names.asked(that, count).map_err(at("expect"))?,
                Step::Heal(Heal::All) | Step::Workload(_) => {}
            }
            timeline.pass(step);
        }
        Ok(timeline)
    }

    /// Two steps that are too close, as [`atlas::too_close`] has it: the first makes nodes forget,
    /// while the second may keep others from having what those forgot.
    pub fn too_close(&self, count: u16) -> Option<Close> {
        let timeline = self.timeline(count).ok()?;
        let schedule = timeline.schedule();
        let (one, other) = atlas::too_close(&schedule, count)?;
        Some([one, other].map(|planned| {
            let scripted = &timeline.faults[planned.id as usize - 1];
            (scripted.number, scripted.fault.to_string())
        }))
    }

    /// How many disks each step may destroy at most, where it may destroy any, with its number: who
    /// is meant by a name is not known, so each fault counts on its own.
    pub fn destroys(&self, count: u16) -> Vec<(usize, usize)> {
        let faults = self.timeline(count).unwrap_or_default().faults;
        let nodes = |fault: &Fault| fault.targets().map_or(0, |targets| targets.most(count));
        let power_losses_from = |index: usize| -> usize {
            let later = faults[index..].iter().map(|one| &one.fault);
            let losses = later.filter(|fault| matches!(fault, Fault::PowerLoss(_)));
            losses.map(nodes).sum()
        };
        let destroyed = faults.iter().enumerate().map(|(index, one)| {
            let all = nodes(&one.fault);
            let disks = match (&one.fault, one.fault.ailment()) {
                (Fault::Damage(_), _) | (_, Some(Ailment::ReadFlip)) => all,
                (_, Some(ailment)) if ailment.is_lie() && power_losses_from(0) > 0 => all,
                // Only a power loss that comes later takes what such an fsync was to write.
                (_, Some(Ailment::FsyncError)) => all.min(power_losses_from(index)),
                _ => 0,
            };
            (one.number, disks)
        });
        destroyed.filter(|(_, disks)| *disks > 0).collect()
    }

    /// How long its waits and expectations may take, all together.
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
    /// Binds `name` to stand-ins for the nodes that the text means.
    fn bind(&mut self, name: &str, template: &Template, count: u16) -> Result<(), String> {
        self.known(template, count)?;
        let mut bindings = Bindings {
            count,
            leader: Some(Node(1)),
            bound: &self.nodes,
            rng: &mut ChaCha8Rng::seed_from_u64(0),
        };
        let nodes = template.nodes(&mut bindings).map_err(nobody)?;
        self.nodes.insert(name.to_owned(), nodes);
        Ok(())
    }

    fn name_fault(&mut self, name: Option<&str>) -> Result<(), String> {
        let Some(name) = name else { return Ok(()) };
        if self.faults.insert(name.to_owned()) {
            Ok(())
        } else {
            Err(format!("there is another fault of the name `{name}`"))
        }
    }

    fn was_injected(&self, name: &str) -> Result<(), String> {
        if self.faults.contains(name) {
            return Ok(());
        }
        let known = if self.faults.is_empty() {
            "none".to_owned()
        } else {
            joined(&self.faults, ", ")
        };
        Err(format!(
            "no fault was injected as `{name}` before; there are: {known}"
        ))
    }

    fn asked(&self, condition: &Condition, count: u16) -> Result<(), String> {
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
        exist(template, count, &spares)?;
        validate_targets(1, &fault, count).map_err(|error| error.to_string())?;
        Ok(fault)
    }

    fn order(&self, template: &Template, count: u16) -> Result<Fault, String> {
        let fault = self.fault(template, count)?;
        if fault.class().is_offered_by_target() {
            return Ok(fault);
        }
        Err(format!(
            "`{fault}` is no order of an administrator; inject it"
        ))
    }

    /// Whether every name means something, and every node exists.
    fn known(&self, template: &Template, count: u16) -> Result<(), String> {
        self.bound(template)?;
        exist(template, count, &BTreeSet::new())
    }

    /// Whether every name means something.
    fn bound(&self, template: &Template) -> Result<(), String> {
        let mut names = template.bound_names();
        match names.find(|name| !self.nodes.contains_key(*name)) {
            Some(name) => Err(format!("no step before binds `${name}` with `let`")),
            None => Ok(()),
        }
    }

    /// The text with nodes in the places of names, different ones as far as they go.
    fn fill(&self, template: &Template, count: u16) -> Result<String, String> {
        let used: Vec<Node> = template.literals().collect();
        let leader = Node::first(count).find(|node| !used.contains(node));
        // A few draws: that a role and a name happen to be the same node is not their fault.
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
            last = template.fill(&mut bindings).map_err(nobody)?;
            if last.parse::<Fault>().is_ok() {
                break;
            }
        }
        Ok(last)
    }

    /// What `let` has bound, with other nodes in as many places.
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

/// Whether every node that it names is one of the cluster, or of these spares.
fn exist(template: &Template, count: u16, spares: &BTreeSet<Node>) -> Result<(), String> {
    let is_odd = |node: &Node| node.0 > count && !spares.contains(node);
    match template.literals().find(is_odd) {
        Some(node) => Err(format!("{node} is no node of a cluster of {count}")),
        None => Ok(()),
    }
}

fn nobody(unbound: Unbound) -> String {
    match unbound {
        Unbound::NoLeader => "nobody leads".to_owned(),
        Unbound::Nobody(why) => why,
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

    fn error(steps: &[&str]) -> String {
        let text: Vec<String> = steps
            .iter()
            .map(|step| format!("[[step]]\n{step}\n"))
            .collect();
        script(&text.concat()).check(3).unwrap_err().to_string()
    }

    #[test]
    fn a_step_that_cannot_be_done_is_refused_before_anything_starts() {
        for (steps, why) in [
            (
                &["inject = \"kill $old\""][..],
                "step 1, `inject`: no step before binds `$old`",
            ),
            (
                &["heal = \"x\""],
                "step 1, `heal`: no fault was injected as `x` before",
            ),
            (
                &["inject = \"kill n7\""],
                "step 1, `inject`: n7 is no node of a cluster of 3",
            ),
            (&["inject = \"shoot $leader\""], "`shoot` is no fault"),
            (&["inject = \"halves $all | $rest\""], "`$rest` is nobody"),
            (
                &["inject = \"ring $all\""],
                "would change nothing in a cluster of 3",
            ),
            (
                &["wait = \"down $ghost\""],
                "step 1, `wait`: no step before binds `$ghost`",
            ),
            (
                &["admin = \"kill $leader\""],
                "is no order of an administrator",
            ),
            (
                &[
                    "inject = \"kill n1\"\nas = \"x\"",
                    "inject = \"kill n2\"\nas = \"x\"",
                ],
                "step 2, `as`: there is another fault of the name `x`",
            ),
        ] {
            let error = error(steps);
            assert!(error.contains(why), "{steps:?}: {error}");
        }
        assert!(Script::default().check(3).is_err());
    }

    #[test]
    fn an_administrator_may_be_asked_for_whatever_a_target_offers() {
        let orders = [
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
        let steps: Vec<String> = orders
            .iter()
            .map(|order| format!("[[step]]\nadmin = \"{order}\"\n[[step]]\nheal = \"all\"\n"))
            .collect();
        let script = script(&steps.concat());
        let possible = script.check(3).unwrap();
        assert_eq!(possible.faults.len(), orders.len());
        assert_eq!(possible.spares(3), 1, "n4 runs from the start");
    }

    #[test]
    fn what_may_be_injected_is_known_before() {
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
