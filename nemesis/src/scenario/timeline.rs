//! When the faults of a script are in force, as far as that is known before it is played.
//!
//! Waits for a condition, heals and injections may be over at once: so the least that can pass
//! between two steps is what `wait = "2s"` and `for = "2s"` say. What is too close by that may
//! turn out to be too close.
//!
//! Two faults may not have the same clock, or the members, at the same time: the heal of one would
//! undo the other.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    condition::Condition,
    duration::millis,
    step::{Heal, Step},
    template::Template,
};
use crate::{
    fault::Fault,
    node::Node,
    schedule::{PlannedFault, Schedule},
};

/// The faults of the steps so far, with as little time between them as there can be.
#[derive(Default)]
pub(super) struct Timeline<'a> {
    pub(super) faults: Vec<ScriptedFault<'a>>,
    now_ms: u64,
    /// What `let` has bound; `None` where who that is shows only when the script is played.
    bound: BTreeMap<&'a str, Option<BTreeSet<Node>>>,
}

/// The fault of one step.
pub(super) struct ScriptedFault<'a> {
    /// That of its step, from 1.
    pub(super) number: usize,
    /// With stand-ins for the nodes that are not known yet.
    pub(super) fault: Fault,
    text: &'a Template,
    /// By which name it is healed.
    name: Option<&'a str>,
    /// Whether it ends by itself: the step says `for` how long, or it leaves nothing to heal.
    is_timed: bool,
    at_ms: u64,
    /// `u64::MAX` until a step heals it, unless it ends by itself.
    heal_ms: u64,
    /// Whose clocks it may set.
    clocks: BTreeSet<Node>,
}

impl<'a> Timeline<'a> {
    /// Follows what a step binds or heals, and the time that it takes in any case.
    pub(super) fn pass(&mut self, step: &'a Step) {
        match step {
            Step::Let { name, nodes } => drop(self.bound.insert(name, self.meant(nodes))),
            Step::Heal(heal) => {
                let is_meant = |one: &&mut ScriptedFault<'_>| match heal {
                    Heal::All => true,
                    Heal::Named(name) => one.name == Some(name.as_str()),
                };
                for one in self.faults.iter_mut().filter(is_meant) {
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

    /// Adds the fault of a step, which is written as `text`, in a cluster of `count`. The error
    /// says which earlier fault is in its way.
    pub(super) fn inject(
        &mut self,
        number: usize,
        step: &'a Step,
        text: &'a Template,
        fault: Fault,
        count: u16,
    ) -> Result<(), String> {
        let (name, lasts) = match step {
            Step::Inject { name, lasts, .. } => (name.as_deref(), lasts.map(millis)),
            // Other members stay until they are healed; any other order is over at once.
            _ => (None, matches!(fault, Fault::Admin(_)).then_some(0)),
        };
        let clocks = match (&fault, text.names().next()) {
            (Fault::Clock(_), None) => fault.possible_targets(count),
            (Fault::Clock(_), Some(_)) => {
                let meant = self.meant(text);
                meant.unwrap_or_else(|| Node::first(count).collect())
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
        let mut in_force = self.faults.iter().filter(|one| one.heal_ms > self.now_ms);
        if let Some(why) = in_force.find_map(|earlier| next.clash(earlier)) {
            return Err(why);
        }
        self.faults.push(next);
        Ok(())
    }

    /// Its faults, with ids from 1.
    pub(super) fn schedule(&self) -> Schedule {
        let faults = (1..).zip(&self.faults).map(|(id, one)| PlannedFault {
            id,
            at_ms: one.at_ms,
            for_ms: one.heal_ms - one.at_ms,
            fault: one.fault.clone(),
        });
        Schedule {
            faults: faults.collect(),
        }
    }

    /// The nodes that a text means at any time; `None` where who they are shows only then.
    fn meant(&self, template: &Template) -> Option<BTreeSet<Node>> {
        let mut nodes: BTreeSet<Node> = template.literals().collect();
        for name in template.names() {
            nodes.extend(self.bound.get(name)?.as_ref()?);
        }
        Some(nodes)
    }
}

impl ScriptedFault<'_> {
    /// Why it cannot come while an earlier one is in force, if so, and what to do about it.
    fn clash(&self, earlier: &Self) -> Option<String> {
        let both = match (&earlier.fault, &self.fault) {
            (Fault::Member(_), Fault::Member(_)) => "both change the members".to_owned(),
            _ => {
                let node = earlier.clocks.intersection(&self.clocks).next()?;
                format!("both may set the clock of {node}")
            }
        };
        let heal = earlier.name.unwrap_or("all");
        let wait = if earlier.is_timed {
            ", or let its time pass (a condition may hold at once)"
        } else {
            ""
        };
        Some(format!(
            "`{}` while step {}, `{}`, may be in force: {both}, and the heal of one undoes the \
             other; heal that first (`heal = \"{heal}\"`){wait}",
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
    fn what_makes_nodes_forget_stands_alone_by_the_time_that_passes_in_any_case() {
        assert_eq!(close(&[WIPE]), None);
        assert_eq!(close(&[KILL, WIPE]), Some((2, 1)));
        // Never healed.
        assert_eq!(close(&[KILL, WAIT, WAIT, WIPE]), Some((4, 1)));
        let heal = "heal = \"kill\"";
        assert_eq!(close(&[KILL, heal, WAIT, WIPE]), None);
        assert_eq!(close(&[KILL, "heal = \"all\"", WAIT, WIPE]), None);
        // A condition may hold at once.
        let serves = "wait = \"serves $all\"\nwithin = \"9s\"";
        assert_eq!(close(&[KILL, heal, serves, WIPE]), Some((4, 1)));
        let stays = "expect = \"serves $all\"\nfor = \"4s\"";
        assert_eq!(close(&[KILL, heal, stays, WIPE]), None);
        // Afterwards.
        assert_eq!(close(&[WIPE, "heal = \"wipe\"", KILL]), Some((1, 3)));
        assert_eq!(close(&[WIPE, "heal = \"wipe\"", WAIT, KILL]), None);
        // By itself.
        let short = "inject = \"kill n2\"\nfor = \"1s\"";
        assert_eq!(close(&[short, WAIT, WIPE]), Some((3, 1)));
        assert_eq!(close(&[short, "wait = \"5s\"", WIPE]), None);
        assert_eq!(close(&["admin = \"transfer n2\"", WIPE]), Some((2, 1)));
        assert_eq!(close(&["admin = \"snapshot n2\"", WIPE]), None);
    }

    #[test]
    fn a_lie_and_a_power_loss_make_nodes_forget_together() {
        let lie = "inject = \"disk n1: lying-fsync\"";
        let loss = "inject = \"power-loss n1\"\nfor = \"1s\"";
        assert_eq!(close(&[lie, loss]), None);
        assert_eq!(close(&[lie, KILL, loss]), Some((3, 2)));
        assert_eq!(close(&[KILL, loss]), None);
    }

    fn refused(steps: &[&str]) -> Option<(usize, String)> {
        let error = script(steps).check(3).err()?;
        Some((error.step, error.to_string()))
    }

    fn step(steps: &[&str]) -> Option<usize> {
        refused(steps).map(|(step, _)| step)
    }

    const FIRST: &str = "inject = \"clock n1: +10s\"\nas = \"c\"";
    const SECOND: &str = "inject = \"clock n1: -5s\"";
    const SHORT: &str = "inject = \"clock n1: +10s\"\nfor = \"2s\"";
    const BRIEFLY: &str = "wait = \"2s\"";

    #[test]
    fn a_clock_that_is_set_already_is_not_set_again() {
        let (step_, why) = refused(&[FIRST, BRIEFLY, SECOND, "heal = \"c\""]).unwrap();
        assert_eq!(step_, 3);
        assert_eq!(
            why,
            "step 3, `inject`: `clock n1: -5s` while step 1, `clock n1: +10s`, may be in force: \
             both may set the clock of n1, and the heal of one undoes the other; heal that first \
             (`heal = \"c\"`)"
        );
        assert_eq!(step(&[FIRST, "heal = \"c\"", SECOND]), None);
        assert_eq!(step(&[FIRST, SECOND, "heal = \"all\""]), Some(2));
        assert_eq!(step(&[SHORT, SECOND, "heal = \"all\""]), Some(2));
        assert_eq!(step(&[FIRST, "heal = \"all\"", SECOND]), None);
        assert_eq!(step(&[FIRST, "inject = \"clock n2 n3: -5s\""]), None);
        assert_eq!(step(&[FIRST, "inject = \"kill n1\""]), None);
        // By itself, but a condition may hold at once.
        assert_eq!(step(&[SHORT, BRIEFLY, SECOND]), None);
        assert_eq!(step(&[SHORT, "wait = \"leader\"", SECOND]), Some(3));
        assert_eq!(step(&[SHORT, "wait = \"1s\"", SECOND]), Some(3));
    }

    #[test]
    fn who_is_named_later_may_be_anybody() {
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
    fn members_are_changed_once_at_a_time() {
        let grow = "inject = \"grow n4\"\nas = \"a\"";
        let shrink = "inject = \"shrink n2\"\nas = \"b\"";
        let (_, why) = refused(&[grow, shrink]).unwrap();
        assert!(why.contains("both change the members"), "{why}");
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
