//! Estimates the state of the cluster from the steps that have been generated so far.
//!
//! The generator uses this to choose candidates that can win. A wrong guess only wastes an
//! election, and cannot affect the verdict.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// A node, by its position in the round: the first is the leader at the start. Steps refer to it by
/// a name, so that they can be replayed whichever node leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member(pub(super) u16);

pub(super) type Members = BTreeSet<Member>;

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match ('a'..='z').nth(self.0.into()) {
            Some(letter) => write!(f, "${letter}"),
            None => write!(f, "$m{}", self.0),
        }
    }
}

/// The probable effect of the steps so far.
pub(super) struct Belief {
    pub(super) all: Members,
    /// The winner of the last election, unless it has crashed.
    pub(super) leader: Option<Member>,
    /// The earlier leaders that may not know of a successor.
    pub(super) deposed: Members,
    /// The nodes that have led or campaigned.
    pub(super) contenders: Members,
    /// The voters of the last term.
    pub(super) last_voters: Members,
    /// The nodes that may have kept or applied something that the others did not.
    pub(super) suspects: Members,
    /// A rank of how recent each node's log is, not a real index. A voter accepts no candidate with
    /// a lower rank than its own.
    log_ends: BTreeMap<Member, u32>,
}

impl Belief {
    /// Returns the belief about a healthy, idle cluster.
    pub(super) fn new(size: u16) -> Self {
        let all = Members::from_iter((0..size).map(Member));
        Self {
            leader: Some(Member(0)),
            deposed: Members::new(),
            contenders: Members::from([Member(0)]),
            last_voters: Members::new(),
            suspects: Members::new(),
            log_ends: all.iter().map(|member| (*member, 0)).collect(),
            all,
        }
    }

    pub(super) fn others(&self, member: Member) -> Members {
        &self.all - &Members::from([member])
    }

    /// Returns the nodes of `group` for which all others of `group` would vote.
    pub(super) fn electable(&self, group: &Members) -> Members {
        let latest = group.iter().map(|member| self.log_ends[member]).max();
        let members = group.iter().copied();
        members
            .filter(|member| Some(self.log_ends[member]) == latest)
            .collect()
    }

    /// Records that `member` now has the latest log.
    pub(super) fn note_append(&mut self, member: Member) {
        let latest = self.log_ends.values().copied().max().unwrap_or(0);
        self.log_ends.insert(member, latest + 1);
    }

    /// Records that `voters` now have the log of `leader`.
    pub(super) fn note_replication(&mut self, leader: Member, voters: &Members) {
        let end = self.log_ends[&leader];
        self.log_ends
            .extend(voters.iter().map(|voter| (*voter, end)));
    }

    /// Records that `voters` have elected `winner`. They all know of the new term, and a new leader
    /// usually appends an entry.
    pub(super) fn note_victory(&mut self, winner: Member, voters: &Members) {
        self.deposed.extend(self.leader);
        self.leader = Some(winner);
        self.deposed
            .retain(|member| *member != winner && !voters.contains(member));
        self.note_append(winner);
    }

    /// Records that `voters` did not elect `candidate`, so that they probably have later logs.
    pub(super) fn note_defeat(&mut self, candidate: Member, voters: &Members) {
        self.contenders.remove(&candidate);
        let later = self.log_ends[&candidate] + 1;
        for voter in voters {
            self.log_ends
                .entry(*voter)
                .and_modify(|end| *end = later.max(*end));
        }
    }

    pub(super) fn note_crash(&mut self, victims: &Members) {
        self.leader.take_if(|leader| victims.contains(leader));
        self.deposed.retain(|member| !victims.contains(member));
    }
}
