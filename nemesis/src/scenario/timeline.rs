//! A static estimate of when each fault of a script is active.
//!
//! Injections, heals and waits for a condition can finish immediately, so the only time that is
//! certain to pass between two steps comes from `wait = "2s"` and `for = "2s"`. Faults that are too
//! close on this timeline may therefore be too close in a real run.
//!
//! Two faults must not change the same clock, or the membership, at the same time, because healing
//! one would undo the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    fault::{FaultKind, FaultSpec, ScheduledFault, Targets},
    node::Node,
    schedule::FaultPlan,
    step::{Heal, Step, StepTime, Template},
    sync::millis,
    topology::Topology,
};

/// The faults of the steps so far, placed as close together in time as they could occur.
#[derive(Default)]
pub(super) struct Timeline<'a> {
    pub(super) faults: Vec<ScriptedFault<'a>>,
    now_ms: u64,
    /// The latest `let` of each name.
    bindings: BTreeMap<&'a str, Binding>,
}

/// The nodes that one `let` step binds.
struct Binding {
    /// The number of that step.
    step: usize,
    /// The nodes, or `None` if they are known only at run time.
    nodes: Option<BTreeSet<Node>>,
}

/// The fault that one step injects.
pub(super) struct ScriptedFault<'a> {
    /// The step number, counted from 1.
    pub(super) number: usize,
    /// The fault, with placeholder nodes for those that are known only at run time.
    pub(super) fault: FaultSpec,
    text: Template,
    /// The number of the `let` step that chose all of its nodes, if one did.
    pub(super) bound_by: Option<usize>,
    /// The name given with `as`, if any.
    name: Option<&'a str>,
    /// Whether the fault ends automatically, because it has a `for` duration or needs no healing.
    is_timed: bool,
    at_ms: u64,
    /// The healing time. For a fault without a duration, this is `u64::MAX` until a step heals it.
    heal_ms: u64,
    /// The nodes whose clocks the fault may skew.
    clocks: BTreeSet<Node>,
}

impl<'a> Timeline<'a> {
    /// Advances the timeline past `step`, which has this `number`: records its `let` or `heal`, or
    /// adds the time that it is certain to take.
    pub(super) fn pass(&mut self, number: usize, step: &'a Step) {
        match step {
            Step::Let { name, nodes } => {
                let binding = Binding {
                    step: number,
                    nodes: self.static_nodes(nodes),
                };
                self.bindings.insert(name, binding);
            }
            Step::Heal(heal) => {
                let is_healed = |scripted: &&mut ScriptedFault<'_>| match heal {
                    Heal::All => true,
                    Heal::Named(name) => scripted.name == Some(name.as_str()),
                };
                for scripted in self.faults.iter_mut().filter(is_healed) {
                    scripted.heal_ms = scripted.heal_ms.min(self.now_ms);
                }
            }
            Step::Sleep(StepTime::Fixed(time))
            | Step::Expect {
                lasts: Some(StepTime::Fixed(time)),
                ..
            } => self.now_ms += millis(*time),
            _ => {}
        }
    }

    /// Adds `fault`, which step `number` writes as `text`. Fails with a message if it conflicts
    /// with an earlier fault that may still be active.
    pub(super) fn inject(
        &mut self,
        number: usize,
        step: &'a Step,
        text: &Template,
        fault: FaultSpec,
        topology: &Topology,
    ) -> Result<(), String> {
        let name = match step {
            Step::Inject { name, .. } => name.as_deref(),
            _ => None,
        };
        let duration_ms = certain_duration_ms(step, &fault);
        let next = ScriptedFault {
            number,
            text: text.clone(),
            bound_by: self.binding_step(text, &fault),
            name,
            is_timed: duration_ms.is_some(),
            at_ms: self.now_ms,
            heal_ms: duration_ms.map_or(u64::MAX, |ms| self.now_ms + ms),
            clocks: self.skewed_clocks(text, &fault, topology),
            fault,
        };

        let mut active = self
            .faults
            .iter()
            .filter(|scripted| scripted.heal_ms > self.now_ms);
        if let Some(why) = active.find_map(|earlier| next.conflict(earlier)) {
            return Err(why);
        }

        self.faults.push(next);
        Ok(())
    }

    /// Returns the faults as a schedule, with ids from 1.
    pub(super) fn schedule(&self) -> FaultPlan {
        let faults = (1..)
            .zip(&self.faults)
            .map(|(id, scripted)| ScheduledFault {
                id,
                at_ms: scripted.at_ms,
                for_ms: scripted.heal_ms - scripted.at_ms,
                fault: scripted.fault.clone(),
            });
        FaultPlan {
            faults: faults.collect(),
        }
    }

    /// Returns the number of the `let` step that chose the nodes of `fault`, if its `text` refers
    /// to them by a single name.
    fn binding_step(&self, text: &Template, fault: &FaultSpec) -> Option<usize> {
        let [name] = Vec::from_iter(text.names())[..] else {
            return None;
        };
        let lists_nodes = matches!(fault.targets(), Some(Targets::Nodes(_)));
        if !lists_nodes || text.literals().next().is_some() {
            return None;
        }
        Some(self.bindings.get(name)?.step)
    }

    /// Returns the nodes whose clocks `fault`, which is written as `text`, may skew.
    fn skewed_clocks(
        &self,
        text: &Template,
        fault: &FaultSpec,
        topology: &Topology,
    ) -> BTreeSet<Node> {
        if fault.class() != FaultKind::Clock {
            return BTreeSet::new();
        }

        let count = topology.count();
        if text.has_placeholder() {
            // If the nodes are known only at run time, any clock may be affected.
            let static_nodes = self.static_nodes(text);
            static_nodes.unwrap_or_else(|| Node::first(count).collect())
        } else {
            FaultSpec::from(fault.footprint(topology)).possible_targets(count)
        }
    }

    /// Returns the nodes that `template` refers to, or `None` if they are known only at run time.
    fn static_nodes(&self, template: &Template) -> Option<BTreeSet<Node>> {
        let mut nodes: BTreeSet<Node> = template.literals().collect();
        for name in template.names() {
            nodes.extend(self.bindings.get(name)?.nodes.as_ref()?);
        }
        Some(nodes)
    }
}

/// Returns the time after which the `fault` of `step` is certain to have ended without a `heal`.
fn certain_duration_ms(step: &Step, fault: &FaultSpec) -> Option<u64> {
    match step {
        // Only a `heal` step is certain to end a fault that waits for events.
        Step::Inject { .. } if fault.may_overrun() => None,
        Step::Inject { lasts, .. } => lasts.and_then(StepTime::fixed).map(millis),
        Step::Control(_) => None,
        // A membership change lasts until it is healed. Other admin commands finish immediately.
        _ if fault.class() == FaultKind::Membership => None,
        _ => Some(0),
    }
}

impl ScriptedFault<'_> {
    /// Returns true if the step has a `$name`, so that the fault's nodes are only examples.
    pub(super) fn has_placeholder(&self) -> bool {
        self.text.has_placeholder()
    }

    /// Returns a message with the cause and the fix if this fault cannot overlap `earlier`.
    fn conflict(&self, earlier: &Self) -> Option<String> {
        // Unlike other membership changes, those of `propose` faults may overlap.
        if earlier.fault.is_proposal() && self.fault.is_proposal() {
            return None;
        }
        let both = match (earlier.fault.class(), self.fault.class()) {
            (FaultKind::Membership, FaultKind::Membership) => {
                "both change the membership".to_owned()
            }
            _ => {
                let node = earlier.clocks.intersection(&self.clocks).next()?;
                format!("both may skew the clock of {node}")
            }
        };

        let heal = earlier.name.unwrap_or("all");
        let wait = if earlier.is_timed {
            ", or wait for its duration (waiting for a condition may take no time)"
        } else {
            ""
        };
        Some(format!(
            "`{}` may overlap step {} (`{}`): {both}, so healing one would undo the other; heal \
             the earlier fault first (`heal = \"{heal}\"`){wait}",
            self.text, earlier.number, earlier.text
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::Script;

    /// Expands the abbreviations of these tests, and parses the steps.
    fn script(steps: &str) -> Script {
        let steps = steps.replace("KILL", "inject kill n2 as kill");
        let steps = steps.replace("WIPE", "inject damage n1: wipe as wipe");
        let steps = steps.replace("LIE", "inject disk n1: lying-fsync");
        let steps = steps.replace("FIRST", "inject clock n1: +10s as c");
        let steps = steps.replace("SHORT", "inject clock n1: +10s for 2s");
        Script::of(&steps.replace("SECOND", "inject clock n1: -5s"))
    }

    #[test]
    fn damage_needs_guaranteed_time_from_other_faults() {
        for (steps, too_close) in [
            ("WIPE", None),
            ("KILL; WIPE", Some([2, 1])),
            // The kill is never healed.
            ("KILL; wait 4s; wait 4s; WIPE", Some([4, 1])),
            ("KILL; heal kill; wait 4s; WIPE", None),
            ("KILL; heal all; wait 4s; WIPE", None),
            // Waiting for a condition may take no time.
            ("KILL; heal kill; wait serves $all; WIPE", Some([4, 1])),
            ("KILL; heal kill; expect serves $all for 4s; WIPE", None),
            // The other fault follows the damage.
            ("WIPE; heal wipe; KILL", Some([1, 3])),
            ("WIPE; heal wipe; wait 4s; KILL", None),
            // The other fault heals automatically.
            ("inject kill n2 for 1s; wait 4s; WIPE", Some([3, 1])),
            ("inject kill n2 for 1s; wait 5s; WIPE", None),
            ("admin transfer n2; WIPE", Some([2, 1])),
            ("admin snapshot n2; WIPE", None),
            // A lying fsync with a power loss counts as damage.
            ("LIE; inject power-loss n1 for 1s", None),
            ("LIE; KILL; inject power-loss n1 for 1s", Some([3, 2])),
            ("KILL; inject power-loss n1 for 1s", None),
        ] {
            script(steps).check(3).unwrap();
            let found = script(steps).too_close(3);
            assert_eq!(
                found.map(|pair| pair.map(|(step, _)| step)),
                too_close,
                "{steps}"
            );
        }
    }

    /// Asserts for each script which step is rejected, and returns the message for the first.
    fn rejections(scripts: &[(&str, Option<usize>)]) -> String {
        for (steps, rejected) in scripts {
            let error = script(steps).check(3).err();
            assert_eq!(error.map(|error| error.step), *rejected, "{steps}");
        }
        script(scripts[0].0).check(3).unwrap_err().to_string()
    }

    #[test]
    fn rejects_overlapping_clock_faults() {
        let message = rejections(&[
            ("FIRST; wait 2s; SECOND; heal c", Some(3)),
            ("FIRST; heal c; SECOND", None),
            ("FIRST; SECOND; heal all", Some(2)),
            ("SHORT; SECOND; heal all", Some(2)),
            ("FIRST; heal all; SECOND", None),
            ("FIRST; inject clock n2 n3: -5s", None),
            ("FIRST; inject kill n1", None),
            // The first fault heals automatically, but waiting for a condition may take no time.
            ("SHORT; wait 2s; SECOND", None),
            ("SHORT; wait leader; SECOND", Some(3)),
            ("SHORT; wait 1s; SECOND", Some(3)),
            // An unresolved role may match any clock.
            ("FIRST; inject clock $leader: -5s", Some(2)),
            ("FIRST; inject clock leader: rate 2", Some(2)),
            ("let $x = $leader; FIRST; inject clock $x: -5s", Some(3)),
            ("let $x = n2; FIRST; inject clock $x: -5s", None),
            ("let $x = n1; FIRST; inject clock $x n2: -5s", Some(3)),
        ]);
        insta::assert_snapshot!(message);
    }

    #[test]
    fn rejects_overlapping_membership_changes() {
        let message = rejections(&[
            ("inject grow n4 as a; inject shrink n2 as b", Some(2)),
            ("inject grow n4 as a; heal a; inject shrink n2 as b", None),
            ("admin grow n4; admin transfer n2; admin shrink n2", Some(3)),
            ("admin grow n4; heal all; inject shrink n2 as b", None),
        ]);
        insta::assert_snapshot!(message);
    }
}
