//! Writes the steps of the terms of a generated round.

use std::collections::VecDeque;

use super::{
    belief::{Belief, Member, Members},
    choices::{Depth, Term},
    dice::{Dice, HALF_THE_TIME, SOMETIMES},
    settings::{Move, TermSettings},
};
use crate::{step::Step, text::spaced};

/// Returns the notation of all links between two sets of nodes.
pub(super) fn between(some: &Members, others: &Members) -> String {
    format!("{0} -> {1}, {1} -> {0}", spaced(some), spaced(others))
}

/// The steps that have been decided but not taken, and the belief that follows from them.
pub(super) struct Script {
    pub(super) steps: VecDeque<Step>,
    pub(super) belief: Belief,
    pub(super) dice: Dice,
    /// Whether leaders get proposals to change the members. That spoils many later terms.
    pub(super) changes_members: bool,
    /// Whether a majority must elect the last leader by itself.
    pub(super) ends_partitioned: bool,
    /// The only member whose removal is proposed, in a round without [`Move::RemoveSeveral`].
    pub(super) leaver: Option<Member>,
    /// The sets of nodes that may take themselves for a majority, after the last proposal.
    pub(super) factions: Vec<Members>,
    is_disk_stalled: bool,
}

impl Script {
    /// Begins a round: names the `size` nodes, and freezes the idle cluster.
    pub(super) fn new(settings: &TermSettings, size: u16) -> Self {
        let mut dice = Dice::new(settings);
        let changes_members = dice.allows(Move::Remove) && dice.chance(SOMETIMES);
        let mut script = Self {
            steps: VecDeque::new(),
            belief: Belief::new(size),
            changes_members,
            ends_partitioned: !changes_members
                && dice.allows(Move::Partition)
                && dice.chance(SOMETIMES),
            dice,
            leaver: None,
            factions: Vec::new(),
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

    /// Returns true if the round's last election is left to the cluster.
    pub(super) fn ends_unsteered(&self) -> bool {
        self.changes_members || self.ends_partitioned
    }

    pub(super) fn add(&mut self, line: impl AsRef<str>) {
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

    /// Writes the transfer from `leader` that begins `term`.
    pub(super) fn handover(&mut self, leader: Member, term: &Term) {
        self.add(format!(
            "gate {} -> {leader}",
            spaced(self.belief.others(leader))
        ));
        // The leader cannot confirm a transfer whose result it does not hear.
        self.add(format!("inject transfer {} for 1 election", term.candidate));
        self.add(format!("wait leader is {} or 1 election", term.candidate));
        self.belief.contenders.insert(term.candidate);
        self.belief.note_victory(term.candidate, &term.voters);
    }

    /// Writes what the leader of `term` does until it is frozen.
    pub(super) fn reign(&mut self, term: &Term) {
        let leader = term.candidate;
        self.stall_disks(term);
        self.maybe_propose(term);
        if term.depth == Depth::All {
            self.serve(term);
        } else {
            self.leave_backlog(leader);
            self.exchange(term);
            self.maybe_deliver_late(term);
            self.add(format!("read at {}", spaced(term.group())));
        }
        if term.depth >= Depth::Entries {
            self.belief.note_replication(leader, &term.voters);
        }
        if term.depth >= Depth::Acknowledgments {
            self.belief.suspects.extend(term.group());
            // Some leaders accept writes only after their followers have answered.
            if !term.is_last && self.dice.chance(HALF_THE_TIME) {
                self.leave_backlog(leader);
            }
        }
    }

    /// Usually gives the frozen `leader` writes, which stay pending.
    fn leave_backlog(&mut self, leader: Member) {
        let count = self.dice.one_of([0, 1, 2, 8, 8]);
        if count > 0 {
            self.add(format!("write {count} at {leader}"));
            self.belief.note_append(leader);
            self.belief.suspects.insert(leader);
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

    /// Lets the majority of `term` serve requests. The other nodes get some too.
    fn serve(&mut self, term: &Term) {
        let leader = term.candidate;
        let outsiders = &self.belief.all - &term.group();
        self.add(format!("gate {}", between(&term.group(), &outsiders)));
        self.add(format!("read at {leader}"));
        // A new leader may refuse writes until its followers have answered.
        self.add("wait 0.1 elections");
        let count = self.dice.one_of([1, 2, 4]);
        self.add(format!("write {count} at {leader}"));
        self.belief.note_append(leader);
        self.maybe_deliver_late(term);
        self.add(format!("read at {}", spaced(&outsiders)));
        if !self.belief.deposed.is_empty() {
            self.add(format!("write 1 at {}", spaced(&self.belief.deposed)));
        }
        // Reads may add entries, and a rival's backlog should sometimes remain the longer log.
        if term.is_last {
            let reader = self.dice.one_of(term.group());
            self.add(format!("read all at {reader}"));
        } else if term.crash.is_some() {
            self.add(format!("read at {}", spaced(term.group())));
        }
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

    fn stall_disks(&mut self, term: &Term) {
        if let Some(crash) = term.crash.as_ref().filter(|crash| crash.stalls) {
            self.add(format!(
                "inject disk {}: slow-fsync 400ms as stall",
                spaced(&crash.victims)
            ));
            self.is_disk_stalled = true;
        }
    }

    pub(super) fn end_disk_stall(&mut self) {
        if std::mem::take(&mut self.is_disk_stalled) {
            self.add("heal stall");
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
        self.end_disk_stall();
        self.belief.last_voters.clone_from(&term.voters);
        if term.depth == Depth::VoteRequests && self.dice.chance(HALF_THE_TIME) {
            self.deliver_late_votes(term);
        } else if self.dice.chance(SOMETIMES) {
            self.add(format!("drop {} -> $rest", term.candidate));
        }
    }

    /// Delivers the votes of `term` after any crash of their senders.
    fn deliver_late_votes(&mut self, term: &Term) {
        let candidate = term.candidate;
        self.add(format!("release {} -> {candidate}", spaced(&term.voters)));
        self.add(format!("write 2 at {candidate}"));
        self.belief.note_victory(candidate, &term.voters);
        self.belief.suspects.insert(candidate);
    }
}
