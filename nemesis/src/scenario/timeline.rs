//! A static estimate of when each fault of a script is active.
//!
//! Injections, heals and waits for a condition can finish immediately, so the only time that is
//! certain to pass between two steps comes from `wait = "2s"` and `for = "2s"`. Faults that are too
//! close on this timeline may therefore be too close in a real run.
//!
//! Two faults must not change the same clock, or the membership, at the same time, because healing
//! one would undo the other.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    condition::Condition,
    duration::millis,
    step::{Heal, Step},
    template::Template,
};
use crate::{
    fault::{FaultKind, FaultSpec, ScheduledFault},
    node::Node,
    schedule::FaultPlan,
    topology::Topology,
};

/// The faults of the steps so far, placed as close together in time as they could occur.
#[derive(Default)]
pub(super) struct Timeline<'a> {
    pub(super) faults: Vec<ScriptedFault<'a>>,
    now_ms: u64,
    /// The nodes bound by each `let`, or `None` if they are known only at run time.
    bound: BTreeMap<&'a str, Option<BTreeSet<Node>>>,
}

/// The fault that one step injects.
pub(super) struct ScriptedFault<'a> {
    /// The step number, counted from 1.
    pub(super) number: usize,
    /// The fault, with placeholder nodes for those that are known only at run time.
    pub(super) fault: FaultSpec,
    text: &'a Template,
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
    /// Applies the bindings, heals and minimum duration of `step` to the timeline.
    pub(super) fn pass(&mut self, step: &'a Step) {
        match step {
            Step::Let { name, nodes } => drop(self.bound.insert(name, self.static_nodes(nodes))),
            Step::Heal(heal) => {
                let is_healed = |one: &&mut ScriptedFault<'_>| match heal {
                    Heal::All => true,
                    Heal::Named(name) => one.name == Some(name.as_str()),
                };
                for one in self.faults.iter_mut().filter(is_healed) {
                    one.heal_ms = one.heal_ms.min(self.now_ms);
                }
            }
            Step::Wait {
                until: Condition::Passed(time),
                ..
            }
            | Step::Expect {
                lasts: Some(time), ..
            } => self.now_ms += millis(*time),
            _ => {}
        }
    }

    /// Adds `fault`, which step `number` writes as `text`. Fails
    /// with a message if it conflicts with an earlier fault that may still be active.
    pub(super) fn inject(
        &mut self,
        number: usize,
        step: &'a Step,
        text: &'a Template,
        fault: FaultSpec,
        topology: &Topology,
    ) -> Result<(), String> {
        let count = topology.count();
        let (name, lasts) = match step {
            // Only a `heal` step is certain to end a fault that waits for events.
            Step::Inject { name, .. } if fault.may_overrun() => (name.as_deref(), None),
            Step::Inject { name, lasts, .. } => (name.as_deref(), lasts.map(millis)),
            // A membership change lasts until it is healed. Other admin commands finish
            // immediately.
            _ => (None, (fault.class() != FaultKind::Membership).then_some(0)),
        };
        let clocks = match (fault.class(), text.names().next()) {
            (FaultKind::Clock, None) => {
                FaultSpec::from(fault.footprint(topology)).possible_targets(count)
            }
            (FaultKind::Clock, Some(_)) => {
                let static_nodes = self.static_nodes(text);
                static_nodes.unwrap_or_else(|| Node::first(count).collect())
            }
            _ => BTreeSet::new(),
        };
        let next = ScriptedFault {
            number,
            fault,
            text,
            name,
            is_timed: lasts.is_some(),
            at_ms: self.now_ms,
            heal_ms: lasts.map_or(u64::MAX, |ms| self.now_ms + ms),
            clocks,
        };
        let mut active = self.faults.iter().filter(|one| one.heal_ms > self.now_ms);
        if let Some(why) = active.find_map(|earlier| next.conflict(earlier)) {
            return Err(why);
        }
        self.faults.push(next);
        Ok(())
    }

    /// Returns the faults as a schedule, with ids from 1.
    pub(super) fn schedule(&self) -> FaultPlan {
        let faults = (1..).zip(&self.faults).map(|(id, one)| ScheduledFault {
            id,
            at_ms: one.at_ms,
            for_ms: one.heal_ms - one.at_ms,
            fault: one.fault.clone(),
        });
        FaultPlan {
            faults: faults.collect(),
        }
    }

    /// Returns the nodes that `template` refers to, or `None` if they are known only at run time.
    fn static_nodes(&self, template: &Template) -> Option<BTreeSet<Node>> {
        let mut nodes: BTreeSet<Node> = template.literals().collect();
        for name in template.names() {
            nodes.extend(self.bound.get(name)?.as_ref()?);
        }
        Some(nodes)
    }
}

impl ScriptedFault<'_> {
    /// Returns a message with the cause and the fix if this fault cannot overlap `earlier`.
    fn conflict(&self, earlier: &Self) -> Option<String> {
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

    fn script(steps: &[&str]) -> Script {
        let steps = steps.iter().map(|step| toml::from_str(step).unwrap());
        Script {
            steps: steps.collect(),
        }
    }

    fn close(steps: &[&str]) -> Option<(usize, usize)> {
        let script = script(steps);
        script.check(3).unwrap();
        let [one, other] = script.too_close(3)?;
        Some((one.0, other.0))
    }

    const KILL: &str = "inject = \"kill n2\"\nas = \"kill\"";
    const WIPE: &str = "inject = \"damage n1: wipe\"\nas = \"wipe\"";
    const WAIT: &str = "wait = \"4s\"";

    #[test]
    fn damage_needs_guaranteed_time_from_other_faults() {
        assert_eq!(close(&[WIPE]), None);
        assert_eq!(close(&[KILL, WIPE]), Some((2, 1)));
        // The kill is never healed.
        assert_eq!(close(&[KILL, WAIT, WAIT, WIPE]), Some((4, 1)));
        let heal = "heal = \"kill\"";
        assert_eq!(close(&[KILL, heal, WAIT, WIPE]), None);
        assert_eq!(close(&[KILL, "heal = \"all\"", WAIT, WIPE]), None);
        // Waiting for a condition may take no time.
        let serves = "wait = \"serves $all\"\nwithin = \"9s\"";
        assert_eq!(close(&[KILL, heal, serves, WIPE]), Some((4, 1)));
        let stays = "expect = \"serves $all\"\nfor = \"4s\"";
        assert_eq!(close(&[KILL, heal, stays, WIPE]), None);
        // The other fault follows the damage.
        assert_eq!(close(&[WIPE, "heal = \"wipe\"", KILL]), Some((1, 3)));
        assert_eq!(close(&[WIPE, "heal = \"wipe\"", WAIT, KILL]), None);
        // The other fault heals automatically.
        let short = "inject = \"kill n2\"\nfor = \"1s\"";
        assert_eq!(close(&[short, WAIT, WIPE]), Some((3, 1)));
        assert_eq!(close(&[short, "wait = \"5s\"", WIPE]), None);
        assert_eq!(close(&["admin = \"transfer n2\"", WIPE]), Some((2, 1)));
        assert_eq!(close(&["admin = \"snapshot n2\"", WIPE]), None);
    }

    #[test]
    fn lying_fsync_with_power_loss_counts_as_damage() {
        let lie = "inject = \"disk n1: lying-fsync\"";
        let loss = "inject = \"power-loss n1\"\nfor = \"1s\"";
        assert_eq!(close(&[lie, loss]), None);
        assert_eq!(close(&[lie, KILL, loss]), Some((3, 2)));
        assert_eq!(close(&[KILL, loss]), None);
    }

    fn rejection(steps: &[&str]) -> Option<(usize, String)> {
        let error = script(steps).check(3).err()?;
        Some((error.step, error.to_string()))
    }

    fn step(steps: &[&str]) -> Option<usize> {
        rejection(steps).map(|(step, _)| step)
    }

    const FIRST: &str = "inject = \"clock n1: +10s\"\nas = \"c\"";
    const SECOND: &str = "inject = \"clock n1: -5s\"";
    const SHORT: &str = "inject = \"clock n1: +10s\"\nfor = \"2s\"";
    const BRIEFLY: &str = "wait = \"2s\"";

    #[test]
    fn rejects_overlapping_clock_faults() {
        let (number, message) = rejection(&[FIRST, BRIEFLY, SECOND, "heal = \"c\""]).unwrap();
        assert_eq!(number, 3);
        insta::assert_snapshot!(message);
        assert_eq!(step(&[FIRST, "heal = \"c\"", SECOND]), None);
        assert_eq!(step(&[FIRST, SECOND, "heal = \"all\""]), Some(2));
        assert_eq!(step(&[SHORT, SECOND, "heal = \"all\""]), Some(2));
        assert_eq!(step(&[FIRST, "heal = \"all\"", SECOND]), None);
        assert_eq!(step(&[FIRST, "inject = \"clock n2 n3: -5s\""]), None);
        assert_eq!(step(&[FIRST, "inject = \"kill n1\""]), None);
        // The first fault heals automatically, but waiting for a condition may take no time.
        assert_eq!(step(&[SHORT, BRIEFLY, SECOND]), None);
        assert_eq!(step(&[SHORT, "wait = \"leader\"", SECOND]), Some(3));
        assert_eq!(step(&[SHORT, "wait = \"1s\"", SECOND]), Some(3));
    }

    #[test]
    fn unresolved_role_may_match_any_clock() {
        let leader = "inject = \"clock $leader: -5s\"";
        assert_eq!(step(&[FIRST, leader]), Some(2));
        assert_eq!(step(&[FIRST, "inject = \"clock leader: rate 2\""]), Some(2));
        let role = [
            "let = \"x\"\nis = \"$leader\"",
            FIRST,
            "inject = \"clock $x: -5s\"",
        ];
        assert_eq!(step(&role), Some(3));
        let other = [
            "let = \"x\"\nis = \"n2\"",
            FIRST,
            "inject = \"clock $x: -5s\"",
        ];
        assert_eq!(step(&other), None);
        let same = [
            "let = \"x\"\nis = \"n1\"",
            FIRST,
            "inject = \"clock $x n2: -5s\"",
        ];
        assert_eq!(step(&same), Some(3));
    }

    #[test]
    fn rejects_overlapping_membership_changes() {
        let grow = "inject = \"grow n4\"\nas = \"a\"";
        let shrink = "inject = \"shrink n2\"\nas = \"b\"";
        let (number, message) = rejection(&[grow, shrink]).unwrap();
        assert_eq!(number, 2);
        insta::assert_snapshot!(message);
        assert_eq!(step(&[grow, "heal = \"a\"", shrink]), None);
        let ordered = [
            "admin = \"grow n4\"",
            "admin = \"transfer n2\"",
            "admin = \"shrink n2\"",
        ];
        assert_eq!(step(&ordered), Some(3));
        assert_eq!(
            step(&["admin = \"grow n4\"", "heal = \"all\"", shrink]),
            None
        );
    }
}
