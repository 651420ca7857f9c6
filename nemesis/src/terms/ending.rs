//! Writes the end of a generated round, in which nothing is steered.

use super::{
    belief::Members,
    dice::HALF_THE_TIME,
    script::{Script, between},
    settings::Move,
};
use crate::{text::spaced, topology::majority};

impl Script {
    /// Ends the round: lets the cluster recover by itself, and then reads through each suspect.
    pub(super) fn ending(&mut self) {
        if self.changes_members {
            self.let_both_sides_serve();
        } else if self.ends_partitioned {
            self.partition();
        }
        if self.ends_unsteered() {
            // These endings may depose the leader, so it must be elected again for its read.
            self.belief.leader = None;
        }
        self.add("gate none");
        self.add("resume the workload");
        self.add("wait ok 2");
        self.add("heal all");
        self.add("wait serves $all");
        self.read_through_suspects();
    }

    /// Gives a faction and the other nodes time to elect leaders. They may disagree about the
    /// members, but at most one side may serve.
    fn let_both_sides_serve(&mut self) {
        if self.factions.is_empty() {
            return;
        }
        let side = self.dice.one_of(&self.factions).clone();
        let other_side = &self.belief.all - &side;
        self.add(format!("gate {}", between(&side, &other_side)));
        self.add("wait 1.5 elections");
        self.add("write 2 at $all");
        self.add("read at $all");
    }

    /// Leaves only a majority without the leader connected. It must serve, whatever the terms have
    /// left behind.
    fn partition(&mut self) {
        let all = &self.belief.all;
        let followers = all - &Members::from_iter(self.belief.leader);
        let side = self.dice.some_of(&followers, majority(all.len()));
        let others = spaced(all - &side);
        let side = spaced(side);
        if self.dice.chance(HALF_THE_TIME) {
            self.add(format!("inject halves {side} | {others}"));
        } else {
            self.add(format!("inject one-way {side} -> {others}"));
        }
    }

    fn read_through_suspects(&mut self) {
        let suspects = &self.belief.suspects - &Members::from_iter(self.belief.leader);
        if self.belief.suspects.is_empty() {
            return;
        }
        self.add("hold the workload");
        if let Some(leader) = self.belief.leader {
            self.add(format!("read all at {leader}"));
        }
        for suspect in suspects {
            if self.dice.allows(Move::Transfer) {
                self.add(format!("admin transfer {suspect}"));
            } else {
                self.add(format!("elect {suspect} with $followers"));
            }
            self.add(format!("read all at {suspect}"));
        }
        self.add("resume the workload");
        self.add("heal all");
    }
}
