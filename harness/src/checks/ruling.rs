//! The result of looking up one failure in the table of excuses.

use super::excuses::{Circumstances, Excuse, Ground};
use super::symptom::Symptom;
use crate::finding::facts::{AppliedExcuse, Effect, Overload};
use crate::timeline::Run;
use ordeal_checker::finding::Validity;

/// A failure, and the excuse that applies to it.
#[derive(Clone)]
pub(super) struct Ruling<'a> {
    pub(super) symptom: Symptom<'a>,
    excuse: Option<(&'static Excuse, Ground)>,
}

impl<'a> Ruling<'a> {
    pub(super) fn on(symptom: Symptom<'a>, run: Run<'_>) -> Self {
        let excuse = Circumstances::after_run(run).deciding_row(symptom);
        Ruling { symptom, excuse }
    }

    /// Returns the result that the failure gives its check.
    pub(super) fn validity(&self) -> Validity {
        match self.excuse.as_ref().map(|(excuse, _)| excuse.effect) {
            Some(Effect::Excused) => Validity::Valid,
            Some(Effect::Undecided) => Validity::Unknown,
            None => Validity::Invalid,
        }
    }

    /// Returns the fact that makes the excuse apply, if there is an excuse.
    pub(super) fn ground(&self) -> Option<&Ground> {
        self.excuse.as_ref().map(|(_, ground)| ground)
    }

    /// Returns the measurements of the machine's load, if that load is the excuse.
    pub(super) fn overload(&self) -> Option<Overload> {
        match self.ground()? {
            Ground::Overload(overload) => Some(*overload),
            _ => None,
        }
    }
}

/// Returns the result of a check that has found these `failures`.
pub(super) fn worst<T>(failures: &[(T, &Ruling<'_>)]) -> Validity {
    let validities = failures.iter().map(|(_, ruling)| ruling.validity());
    validities.max().unwrap_or(Validity::Valid)
}

/// Counts the failures of each kind that each excuse has covered, in the order of `rulings`.
pub(super) fn applied_excuses(rulings: &[Ruling<'_>]) -> Vec<AppliedExcuse> {
    let mut all = Vec::<AppliedExcuse>::new();
    for Ruling { symptom, excuse } in rulings {
        let Some((excuse, ground)) = excuse else {
            continue;
        };

        let key = (excuse.name, symptom.kind());
        let is_same = |applied: &AppliedExcuse| (&*applied.excuse, applied.failure) == key;
        let index = all.iter().position(is_same).unwrap_or(all.len());
        if index == all.len() {
            all.push(AppliedExcuse {
                cluster: None,
                excuse: excuse.name.to_owned(),
                effect: excuse.effect,
                failure: symptom.kind(),
                count: 0,
                nodes: Vec::new(),
                time: symptom.time(),
                fault: match ground {
                    Ground::Fault(fault) => Some(fault.clone()),
                    Ground::Clock(doubt) => Some(doubt.fault.clone()),
                    _ => None,
                },
            });
        }

        let applied = &mut all[index];
        applied.count += 1;
        let node = symptom.node().map(|node| node.to_string());
        let new_node = node.filter(|node| !applied.nodes.contains(node));
        applied.nodes.extend(new_node);
    }
    all
}
