//! Writes the steps of each part of a generated round.

use std::collections::VecDeque;

use super::{
    belief::{Belief, Member, Members},
    choices::{Depth, Dice, SOMETIMES, Term},
    settings::{Move, TermSettings},
};
use crate::{step::Step, text::spaced, topology::majority};

/// The steps that have been decided but not taken, and the belief that follows from them.
pub(super) struct Script {
    pub(super) steps: VecDeque<Step>,
    pub(super) belief: Belief,
    pub(super) dice: Dice,
    /// Whether leaders are asked to change the members. That spoils many later terms.
    changes_members: bool,
    is_disk_stalled: bool,
}

impl Script {
    /// Begins a round: names the `size` nodes, and freezes the idle cluster.
    pub(super) fn new(settings: &TermSettings, size: u16) -> Self {
        let mut dice = Dice::new(settings);
        let mut script = Self {
            steps: VecDeque::new(),
            belief: Belief::new(size),
            changes_members: dice.allows(Move::Propose) && dice.chance(SOMETIMES),
            dice,
            is_disk_stalled: false,
        };
        script.add("hold the workload");
        script.add(format!("let {} = $leader", Member(0)));
        for position in 1..size {
            let earlier = spaced((0..position).map(Member));
            script.add(format!("let {} = $one except {earlier}", Member(position)));
        }
        script.add("gate all");
        script
    }

    fn add(&mut self, line: impl AsRef<str>) {
        let step = line
            .as_ref()
            .parse()
            .expect("the generator writes valid steps");
        self.steps.push_back(step);
    }

    /// Writes the election of `term`. Its last step has the result.
    pub(super) fn election(&mut self, term: &Term) {
        self.belief.contenders.insert(term.candidate);
        let verb = if term.depth == Depth::VoteRequests {
            self.stall_disks(term);
            "campaign"
        } else {
            "elect"
        };
        self.add(format!(
            "{verb} {} with {}",
            term.candidate,
            spaced(&term.voters)
        ));
    }

    /// Writes what the leader of `term` does until it is frozen.
    pub(super) fn reign(&mut self, term: &Term) {
        let leader = term.candidate;
        self.stall_disks(term);
        self.maybe_propose(term);
        if term.depth == Depth::All {
            self.serve(term);
        } else {
            let count = self.dice.one_of([0, 1, 2, 6]);
            if count > 0 {
                self.add(format!("write {count} at {leader}"));
                self.belief.note_append(leader);
                self.belief.suspects.insert(leader);
            }
            self.exchange(term);
            self.maybe_deliver_late(term);
            self.add(format!("read at {leader}"));
        }
        if term.depth >= Depth::Entries {
            self.belief.note_replication(leader, &term.voters);
        }
        if term.depth >= Depth::Acknowledgments {
            self.belief.suspects.extend(term.group());
        }
    }

    /// Delivers the leader's entries and their acknowledgments, as far as the depth allows. It
    /// may need several exchanges to find out what its followers lack.
    fn exchange(&mut self, term: &Term) {
        if term.depth < Depth::Entries {
            return;
        }
        let leader = term.candidate;
        let voters = spaced(&term.voters);
        for remaining in (0..self.dice.one_of([1, 1, 2, 3])).rev() {
            let count = if self.dice.chance(SOMETIMES) { "1" } else { "" };
            self.add(format!("release {count} {leader} -> {voters}"));
            if remaining > 0 || term.depth == Depth::Acknowledgments {
                self.add(format!("release {voters} -> {leader}"));
            }
        }
    }

    /// Lets the majority of `term` serve clients, who also visit the leaders that it has replaced.
    fn serve(&mut self, term: &Term) {
        let leader = term.candidate;
        self.add(format!("gate {}", spaced(&self.belief.all - &term.group())));
        self.add(format!("read at {leader}"));
        let count = self.dice.one_of([1, 2, 4]);
        self.add(format!("write {count} at {leader}"));
        self.belief.note_append(leader);
        self.maybe_deliver_late(term);
        if !self.belief.deposed.is_empty() {
            let deposed = spaced(&self.belief.deposed);
            self.add(format!("read at {deposed}"));
            self.add(format!("write 1 at {deposed}"));
        }
        self.add(format!("read all at {leader}"));
        self.add("gate all");
    }

    /// Sometimes delivers the old messages between an outsider and a node of `term`.
    fn maybe_deliver_late(&mut self, term: &Term) {
        if !self.dice.chance(SOMETIMES) {
            return;
        }
        let insider = self.dice.one_of(term.group());
        let outsider = self.dice.one_of(&self.belief.all - &term.group());
        self.add(format!("release {outsider} -> {insider}"));
        self.add(format!("release {insider} -> {outsider}"));
    }

    /// May ask the leader of `term` for one or two changes, each of which leaves fewer members.
    fn maybe_propose(&mut self, term: &Term) {
        if !self.changes_members {
            return;
        }
        let mut members = self.belief.all.clone();
        for _ in 0..self.dice.one_of([0, 1, 1, 2]) {
            if members.len() > 1 {
                let size = self.dice.one_of(1..members.len());
                members = self.dice.some_of(&members, size);
                self.add(format!(
                    "inject propose {}: change {}",
                    term.candidate,
                    spaced(&members)
                ));
                self.belief.note_append(term.candidate);
            }
        }
    }

    fn stall_disks(&mut self, term: &Term) {
        if let Some(crash) = term.crash.as_ref().filter(|crash| crash.stalls) {
            self.add(format!(
                "inject disk {}: slow-fsync 400ms as stall",
                spaced(&crash.victims)
            ));
            self.is_disk_stalled = true;
        }
    }

    /// Ends the frozen `term`.
    pub(super) fn aftermath(&mut self, term: &Term) {
        if let Some(crash) = &term.crash {
            self.add(format!(
                "inject {} {} for 1ms",
                crash.fault,
                spaced(&crash.victims)
            ));
            self.belief.note_crash(&crash.victims);
        }
        if std::mem::take(&mut self.is_disk_stalled) {
            self.add("heal stall");
        }
        if self.dice.chance(SOMETIMES) {
            self.add(format!("drop {} -> $rest", term.candidate));
        }
    }

    /// Ends the round: lets the cluster recover by itself, and then reads through each suspect.
    pub(super) fn ending(&mut self) {
        if self.dice.allows(Move::Partition) && !self.changes_members && self.dice.chance(SOMETIMES)
        {
            // Any majority must be able to serve, whatever the terms have left behind.
            let side = self
                .dice
                .some_of(&self.belief.all, majority(self.belief.all.len()));
            self.add(format!("inject halves {} | $rest", spaced(side)));
        }
        self.add("gate none");
        self.add("resume the workload");
        self.add("wait ok 2");
        self.add("heal all");
        self.add("wait serves $all");
        let suspects = &self.belief.suspects - &Members::from_iter(self.belief.leader);
        if suspects.is_empty() {
            return;
        }
        self.add("hold the workload");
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
