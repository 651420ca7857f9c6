//! Writes the proposals to change the members.

use super::{
    belief::{Member, Members},
    choices::Term,
    dice::{HALF_THE_TIME, USUALLY},
    script::Script,
    settings::Move,
};
use crate::text::spaced;

impl Script {
    /// Sometimes proposes removals to the leader of `term`, at once or in overlapping changes.
    pub(super) fn maybe_propose(&mut self, term: &Term) {
        let is_first_term = self.belief.last_voters.is_empty();
        if !self.changes_members || !(is_first_term || self.dice.chance(HALF_THE_TIME)) {
            return;
        }
        let leader = term.candidate;
        let remaining = self.remaining_members(term);
        let leavers = &self.belief.all - &remaining;
        if leavers.len() > 1 && self.dice.allows(Move::Propose) && self.dice.chance(USUALLY) {
            self.propose(leader, &format!("change {}", spaced(&remaining)));
        } else {
            for leaver in leavers {
                self.propose(leader, &format!("remove {leaver}"));
            }
        }
        self.factions = vec![remaining, Members::from([leader])];
    }

    fn remaining_members(&mut self, term: &Term) -> Members {
        if self.dice.allows(Move::RemoveSeveral) {
            return self.dice.fewer_members(&self.belief.all, term);
        }
        let any = self.dice.one_of(self.belief.all.iter().copied());
        self.belief.others(*self.leaver.get_or_insert(any))
    }

    fn propose(&mut self, leader: Member, command: &str) {
        self.add(format!("inject propose {leader}: {command}"));
        self.belief.note_append(leader);
        self.belief.suspects.insert(leader);
    }
}
