//! Rules of Raft that one node keeps or breaks alone, checked while it is traced.
//!
//! They are about what a core answers to each message, and what it does in time. A trace of every
//! message would be several times as long, so the driver compares inputs and outputs from outside
//! the core, and writes a line for a [`Lapse`] only. Time is counted in the node's own ticks, which
//! a pause or a busy machine does not advance; but for leases, which rest on its clock.

use std::collections::BTreeMap;
use std::mem;

use super::{Driver, ReplicatedLog};
use crate::peer::Parcel;
use crate::raft::{
    AppendOutcome, Batch, Body, Entry, Index, LogId, Members, Message, Moment, NodeId, Output,
    Payload, Role, Term,
};
use crate::trace::audit::Lapse;

/// What is due within two election timeouts is missed after so many.
const PATIENCE: u64 = 3;

/// What the rules need to know of the past.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    /// What the core was last told of the time.
    now: Moment,
    /// When each node last spoke in this one's term, as a tick and as a moment.
    heard: BTreeMap<NodeId, (u64, Moment)>,
    /// The term that it leads, with which configuration, and since when.
    reign: Option<((Term, Index), (u64, Moment))>,
    /// The tick at which a leader last spoke.
    led_at: u64,
    /// Who is owed an answer in this turn, and whether that has to be a yes.
    owed: Vec<(NodeId, bool)>,
    /// How far the messages of this turn let the log be acknowledged.
    compared: Index,
    /// Whose append came last in this turn: answers to leaders before that one may be dropped.
    appender: Option<NodeId>,
    /// Entries whose clients wait, each with the ticks for which its term has not been led.
    waiting: BTreeMap<LogId, u64>,
    /// Since which tick messages are looked at.
    since: Option<u64>,
    /// The tick at which it last had a reason not to campaign.
    content_at: u64,
}

impl Monitor {
    /// A client waits for this entry.
    pub(super) fn owe_reply(&mut self, entry: LogId) {
        if self.since.is_some() {
            self.waiting.insert(entry, 0);
        }
    }

    /// It was told something.
    pub(super) fn replied(&mut self, entry: LogId) {
        self.waiting.remove(&entry);
    }
}

/// What a message must leave as it is.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    from: NodeId,
    term: Option<Term>,
    commit: Option<Index>,
}

impl<C: ReplicatedLog> Driver<C> {
    fn lapse(&self, lapse: Lapse, peer: NodeId, index: Index) {
        self.trace_client(lapse.kind(), peer, self.core.term(), Some(index));
    }

    fn leads(&self) -> bool {
        self.core.view().role == Role::Leader
    }

    fn election_ticks(&self) -> u64 {
        u64::from(self.parts.election_ticks)
    }

    /// Notes what a message asks of the core.
    pub(super) fn before_step(&mut self, parcel: &Parcel) -> Option<Bounds> {
        let (Some(_), Parcel::Raft(message)) = (self.monitor.since, parcel) else {
            return None;
        };
        let (from, term, id) = (message.from, self.core.term(), self.parts.membership.id);
        if message.to != id || from == id || !message.is_well_formed() {
            return None;
        }
        if let Some(is_yes) = self.answer_owed(message) {
            self.monitor.owed.push((from, is_yes));
        }
        if message.term >= term {
            // A candidate that has lost waits anew for a rival that it has to refuse.
            if matches!(message.body, Body::Vote { .. }) && self.core.view().vote == Some(id) {
                self.monitor.content_at = self.now;
            }
            self.monitor
                .heard
                .insert(from, (self.now, self.monitor.now));
            if message.body.is_from_leader() {
                self.monitor.led_at = self.now;
            }
            if matches!(message.body, Body::Append { .. }) {
                self.monitor.appender = Some(from);
            }
        }
        let compared = match &message.body {
            Body::Append { prev, entries, .. } => Some(prev.index + entries.len() as u64),
            Body::Snapshot { last, .. } => Some(last.index),
            _ => None,
        };
        let commit = compared.map(|compared| compared.max(self.core.log().commit));
        self.monitor.compared = self.monitor.compared.max(commit.unwrap_or(0));
        let term = self.must_keep_term(message).then_some(term);
        Some(Bounds { from, term, commit })
    }

    /// Whether the message has to be answered, and with a yes (thesis, sections 3.3 and 9.6).
    fn answer_owed(&self, message: &Message) -> Option<bool> {
        let (term, own) = (self.core.term(), self.core.log().last());
        let silence = self.now - self.monitor.led_at.max(self.monitor.since?);
        let is_free = self.core.leader().is_none() && silence > self.election_ticks();
        match message.body {
            Body::PreVote { campaign, last, .. } => Some(is_free && campaign > term && last >= own),
            Body::Vote {
                last, is_transfer, ..
            } if message.term > term => (is_free || is_transfer).then_some(last >= own),
            Body::Vote { .. } => Some(false),
            _ => (message.term < term && message.body.is_from_leader()).then_some(false),
        }
    }

    /// A question changes no term, nor does a candidate while a leader is heard (section 4.2.3).
    fn must_keep_term(&self, message: &Message) -> bool {
        let is_fresh = self.now - self.monitor.led_at < self.election_ticks() / 2;
        let is_led = self.leads() || self.core.leader().is_some() && is_fresh;
        match message.body {
            Body::PreVote { .. } => true,
            Body::Vote { is_transfer, .. } => {
                self.parts.modes.check_quorum && is_led && !is_transfer
            }
            _ => false,
        }
    }

    pub(super) fn after_step(&self, bounds: Option<Bounds>) {
        let Some(Bounds { from, term, commit }) = bounds else {
            return;
        };
        if term.is_some_and(|term| term != self.core.term()) {
            self.lapse(Lapse::Disrupted, from, 0);
        }
        if commit.is_some_and(|most| most < self.core.log().commit) {
            self.lapse(Lapse::CommittedUncompared, from, self.core.log().commit);
        }
    }

    /// When a leader last heard a majority; at the earliest, when it got its present members.
    fn quorum_heard(&mut self) -> Option<(u64, Moment)> {
        self.monitor.since.filter(|_| self.leads())?;
        let (monitor, id) = (&mut self.monitor, self.parts.membership.id);
        let (reign, now) = (
            (self.core.term(), self.core.members_index()),
            (self.now, monitor.now),
        );
        monitor.reign.take_if(|(known, _)| *known != reign);
        let (_, since) = *monitor.reign.get_or_insert((reign, now));
        monitor.heard.insert(id, now);
        let voters = &self.core.members()?.voters;
        let heard = || {
            voters
                .iter()
                .filter_map(|voter| monitor.heard.get(voter).copied())
        };
        let by_majority =
            |time: &_| heard().filter(|other| other >= time).count() > voters.len() / 2;
        heard().filter(by_majority).chain([since]).max()
    }

    /// The core was told the time. An election timeout after a majority spoke another may lead.
    pub(super) fn check_lease(&mut self, now: Moment) {
        self.monitor.now = now;
        if let Some((_, heard)) = self.quorum_heard()
            && now - heard > self.election_ticks() * 1000
            && self.core.view().lease.is_some()
        {
            self.lapse(Lapse::LeaseOutlived, 0, 0);
        }
    }

    pub(super) fn after_tick(&mut self) {
        if !self.parts.tracer.is_on() || self.core.members().is_none() {
            self.monitor = Monitor::default();
            return;
        }
        let patience = PATIENCE * self.election_ticks();
        if let Some((heard, _)) = self.quorum_heard()
            && self.now - heard == patience
            && self.parts.modes.check_quorum
        {
            self.lapse(Lapse::LedAlone, 0, 0);
        }
        self.check_campaign();
        let led = self.leads().then(|| self.core.term());
        let is_overdue = |entry: &LogId, ticks: &mut u64| {
            *ticks += u64::from(led != Some(entry.term));
            *ticks > patience
        };
        if let Some((entry, _)) = self.monitor.waiting.extract_if(.., is_overdue).last() {
            self.lapse(Lapse::ClientForgotten, 0, entry.index);
        }
        if self.machine.index() < self.core.log().applied {
            self.lapse(Lapse::NotApplied, 0, self.machine.index() + 1);
        }
    }

    /// A voter that hears no leader and gives no vote campaigns within two election timeouts.
    fn check_campaign(&mut self) {
        let (log, id) = (self.core.log(), self.parts.membership.id);
        let may_lead = self
            .core
            .members()
            .is_some_and(|members| members.is_voter(id))
            && log.applied >= log.commit;
        if !may_lead || self.core.view().role != Role::Follower || self.monitor.since.is_none() {
            self.monitor.content_at = self.now;
        }
        let since = self.monitor.content_at.max(self.monitor.led_at);
        if self.now - since == PATIENCE * self.election_ticks() {
            self.lapse(Lapse::NoCampaign, 0, 0);
        }
    }

    /// The end of a turn, before which the core had this role.
    pub(super) fn check_output(&mut self, role: Role, output: &Output<C::Message>) {
        if !self.parts.tracer.is_on() || self.core.members().is_none() {
            return;
        }
        // The first turn may have inputs from before the trace.
        if self.monitor.since.is_some() {
            self.check_messages(output);
        }
        self.monitor.since.get_or_insert(self.now);
        if let Some(members) = self.core.members() {
            self.check_configuration(members);
            if role == Role::Leader {
                self.check_leader(members, output.batch.as_ref());
            }
        }
    }

    fn check_messages(&mut self, output: &Output<C::Message>) {
        let sent = || {
            output
                .send_now
                .iter()
                .chain(&output.send_durable)
                .filter_map(C::as_raft)
        };
        for (peer, is_yes) in mem::take(&mut self.monitor.owed) {
            let answers = sent().filter(|message| message.to == peer).map(|message| {
                matches!(
                    message.body,
                    Body::VoteResponse { granted: true, .. }
                        | Body::PreVoteResponse { granted: true, .. }
                )
            });
            match answers.max() {
                None => self.lapse(Lapse::Unanswered, peer, 0),
                Some(false) if is_yes => self.lapse(Lapse::VoteRefused, peer, 0),
                Some(_) => {}
            }
        }
        let is_answer = |message: &Message| matches!(message.body, Body::AppendResponse(_));
        if let Some(leader) = self.monitor.appender.take()
            && !sent().any(is_answer)
        {
            self.lapse(Lapse::Unanswered, leader, 0);
        }
        let compared = mem::take(&mut self.monitor.compared);
        for message in sent() {
            match message.body {
                Body::AppendResponse(AppendOutcome::Accepted { matched }) if matched > compared => {
                    self.lapse(Lapse::AcknowledgedUncompared, message.to, matched);
                }
                Body::VoteResponse { granted: true, .. }
                | Body::Vote { .. }
                | Body::PreVote { .. } => self.monitor.content_at = self.now,
                Body::TimeoutNow if self.core.view().lease.is_some() => {
                    self.lapse(Lapse::LeaseAfterTransfer, message.to, 0);
                }
                _ => {}
            }
        }
    }

    /// The configuration in effect is one that the log has, or that of the snapshot.
    fn check_configuration(&self, members: &Members) {
        let (log, index) = (self.core.log(), self.core.members_index());
        let is_logged = match log.range(index, index).first().map(|entry| &entry.payload) {
            Some(Payload::Members(logged)) if logged == members => true,
            _ => match &log.snapshot {
                Some(snapshot) => index <= snapshot.last.index && snapshot.members == *members,
                None => index == 0,
            },
        };
        if !is_logged {
            self.lapse(Lapse::ConfigurationNotInLog, 0, index);
        }
    }

    /// A leader makes one change at a time and to its end, and goes when its own removal is
    /// committed, neither sooner nor much later (sections 4.1 and 4.2.2).
    fn check_leader(&self, members: &Members, batch: Option<&Batch>) {
        let (log, index) = (self.core.log(), self.core.members_index());
        if !members.is_voter(self.parts.membership.id) {
            if !self.leads() && log.commit < index {
                self.lapse(Lapse::LeftEarly, 0, index);
            } else if self.leads() && index <= self.machine.index() {
                self.lapse(Lapse::LedAsOutsider, 0, index);
            }
        }
        let is_change = |entry: &&Entry| matches!(entry.payload, Payload::Members(_));
        if members.is_joint()
            && self.leads()
            && !self.core.is_transferring()
            && index <= self.machine.index()
            && !log
                .range(index + 1, Index::MAX)
                .iter()
                .any(|entry| is_change(&entry))
        {
            self.lapse(Lapse::StaysJoint, 0, index);
        }
        let appended = batch.map_or(&[][..], |batch| &batch.append);
        if let Some(change) = appended.iter().rfind(is_change)
            && change.id.term == self.core.term()
            && let Some(open) = log
                .range(log.commit + 1, change.id.index - 1)
                .iter()
                .find(is_change)
        {
            self.lapse(Lapse::ChangesOverlap, 0, open.id.index);
        }
    }
}
