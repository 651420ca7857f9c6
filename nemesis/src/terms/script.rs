//! Writes the steps of a generated round: its opening, its terms and its ending.
//!
//! The round begins with `gate all`, which holds back all messages between nodes. Each *term*
//! elects a chosen candidate, and releases its messages up to a point, the term's *depth*. The term
//! is then *frozen*, and its other messages stay held. A *suspect* is a node whose state may differ
//! from the others', so the ending reads from it.

use std::collections::VecDeque;

use super::{
    belief::{Belief, Member, Members},
    chooser::{Chooser, Depth, HALF_THE_TIME, SOMETIMES, Term, USUALLY},
    settings::{Move, TermSettings},
};
use crate::{step::Step, text::spaced, topology::majority};

/// Returns the notation of all links between two sets of nodes.
fn between(some: &Members, others: &Members) -> String {
    format!("{0} -> {1}, {1} -> {0}", spaced(some), spaced(others))
}

/// The steps that have been written but not executed, and their expected effect.
pub(super) struct Script {
    pub(super) steps: VecDeque<Step>,
    pub(super) belief: Belief,
    pub(super) chooser: Chooser,
    /// Whether leaders get proposals to change the members. Many later elections then fail.
    pub(super) changes_members: bool,
    /// Whether a majority must elect the last leader by itself.
    pub(super) ends_partitioned: bool,
    /// The member whose removal is proposed, if the target allows only one removal per round.
    leaver: Option<Member>,
    /// The sets of nodes that may consider themselves a majority, after the last proposal.
    factions: Vec<Members>,
    is_disk_stalled: bool,
}

impl Script {
    /// Begins a round: names the `size` nodes, and freezes the idle cluster.
    pub(super) fn new(settings: &TermSettings, size: u16) -> Self {
        let mut chooser = Chooser::new(settings);
        let changes_members = chooser.allows(Move::Remove) && chooser.chance(SOMETIMES);
        let ends_partitioned =
            !changes_members && chooser.allows(Move::Partition) && chooser.chance(SOMETIMES);
        let mut script = Self {
            steps: VecDeque::new(),
            belief: Belief::new(size),
            changes_members,
            ends_partitioned,
            chooser,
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

    /// Appends the step that is written as `line`.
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
        // The leader cannot confirm the transfer, because it receives no messages.
        self.add(format!("inject transfer {} for 1 election", term.candidate));
        self.add(format!("wait leader is {} or 1 election", term.candidate));

        self.belief.contenders.insert(term.candidate);
        self.belief.note_victory(term.candidate, &term.voters);
    }

    /// Writes the steps from the election of `term` until it is frozen.
    pub(super) fn leadership(&mut self, term: &Term) {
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
        // The leader may now have committed entries that the nodes outside its majority lack.
        if term.depth >= Depth::Acknowledgments {
            self.belief.suspects.extend(term.group());
            // Some leaders accept writes only after their followers have answered, so try again to
            // leave pending writes.
            if !term.is_last && self.chooser.chance(HALF_THE_TIME) {
                self.leave_backlog(leader);
            }
        }
    }

    /// Usually sends writes to the frozen `leader`. They stay pending, and leave uncommitted
    /// entries in its log.
    fn leave_backlog(&mut self, leader: Member) {
        let count = self.chooser.one_of([0, 1, 2, 8, 8]);
        if count > 0 {
            self.add(format!("write {count} at {leader}"));
            self.belief.note_append(leader);
            self.belief.suspects.insert(leader);
        }
    }

    /// Delivers the leader's entries and their acknowledgments, as far as the depth allows. The
    /// leader may need several round trips to find the entries that its followers lack.
    fn exchange(&mut self, term: &Term) {
        if term.depth < Depth::Entries {
            return;
        }
        let leader = term.candidate;
        let voters = spaced(&term.voters);

        let round_trips = self.chooser.one_of([1, 1, 2, 3]);
        for remaining in (0..round_trips).rev() {
            // `release 1` delivers only the oldest held message, and a plain `release` all.
            let count = if self.chooser.chance(SOMETIMES) {
                "1"
            } else {
                ""
            };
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

        // A new leader may reject writes until its followers have answered.
        self.add("wait 0.1 elections");
        let count = self.chooser.one_of([1, 2, 4]);
        self.add(format!("write {count} at {leader}"));
        self.belief.note_append(leader);

        self.maybe_deliver_late(term);
        self.add(format!("read at {}", spaced(&outsiders)));
        if !self.belief.deposed.is_empty() {
            self.add(format!("write 1 at {}", spaced(&self.belief.deposed)));
        }

        // Read from the majority only in the last term or before a crash. A read may add log
        // entries, and a rival's pending writes should sometimes remain the longer log.
        if term.is_last {
            let reader = self.chooser.one_of(term.group());
            self.add(format!("read all at {reader}"));
        } else if term.crash.is_some() {
            self.add(format!("read at {}", spaced(term.group())));
        }
        self.add("gate all");
    }

    /// Sometimes delivers the old messages between a node of the majority of `term` and another
    /// one.
    fn maybe_deliver_late(&mut self, term: &Term) {
        if !self.chooser.chance(SOMETIMES) {
            return;
        }
        let insider = self.chooser.one_of(term.group());
        let outsider = self.chooser.one_of(&self.belief.all - &term.group());
        self.add(format!("release {outsider} -> {insider}"));
        self.add(format!("release {insider} -> {outsider}"));
    }

    /// Slows the fsyncs of the victims of the crash of `term`, if it should lose unsynced data.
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
        if self.is_disk_stalled {
            self.add("heal stall");
            self.is_disk_stalled = false;
        }
    }

    /// Writes the crash that ends the frozen `term`, if it has one. Sometimes also delivers the
    /// held votes, or drops the candidate's held messages.
    pub(super) fn end_of_term(&mut self, term: &Term) {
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

        if term.depth == Depth::VoteRequests && self.chooser.chance(HALF_THE_TIME) {
            self.deliver_late_votes(term);
        } else if self.chooser.chance(SOMETIMES) {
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

    /// Sometimes asks the leader of `term` to remove members, in one change or in overlapping ones.
    fn maybe_propose(&mut self, term: &Term) {
        let is_first_term = self.belief.last_voters.is_empty();
        if !self.changes_members || !(is_first_term || self.chooser.chance(HALF_THE_TIME)) {
            return;
        }

        let leader = term.candidate;
        let remaining = self.remaining_members(term);
        let leavers = &self.belief.all - &remaining;
        if leavers.len() > 1 && self.chooser.allows(Move::Propose) && self.chooser.chance(USUALLY) {
            self.propose(leader, &format!("change {}", spaced(&remaining)));
        } else {
            for leaver in leavers {
                self.propose(leader, &format!("remove {leaver}"));
            }
        }
        self.factions = vec![remaining, Members::from([leader])];
    }

    /// Chooses the members that a proposal during `term` keeps.
    fn remaining_members(&mut self, term: &Term) -> Members {
        if self.chooser.allows(Move::RemoveSeveral) {
            return self.chooser.fewer_members(&self.belief.all, term);
        }
        let any = self.chooser.one_of(self.belief.all.iter().copied());
        let leaver = *self.leaver.get_or_insert(any);
        self.belief.others(leaver)
    }

    fn propose(&mut self, leader: Member, command: &str) {
        self.add(format!("inject propose {leader}: {command}"));
        self.belief.note_append(leader);
        self.belief.suspects.insert(leader);
    }

    /// Ends the round: lets the cluster recover without steering, and reads through each suspect.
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
        let side = self.chooser.one_of(&self.factions).clone();
        let other_side = &self.belief.all - &side;
        self.add(format!("gate {}", between(&side, &other_side)));
        self.add("wait 1.5 elections");
        self.add("write 2 at $all");
        self.add("read at $all");
    }

    /// Leaves only a majority without the leader connected. It must serve, whatever state the terms
    /// have left.
    fn partition(&mut self) {
        let all = &self.belief.all;
        let followers = all - &Members::from_iter(self.belief.leader);
        let side = self.chooser.some_of(&followers, majority(all.len()));
        let others = spaced(all - &side);
        let side = spaced(side);
        if self.chooser.chance(HALF_THE_TIME) {
            self.add(format!("inject halves {side} | {others}"));
        } else {
            self.add(format!("inject one-way {side} -> {others}"));
        }
    }

    /// Makes each suspect the leader in turn, and reads all of the round's writes from it.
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
            if self.chooser.allows(Move::Transfer) {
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
