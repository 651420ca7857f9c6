//! One input to the core with the states before and after it, which is the unit that the monitor
//! checks.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::{Lapse, LapseKind};
use crate::raft::{
    BatchId, Body, Event, Index, LogId, Message, Moment, NodeId, Output, Raft, Role, Term,
};

/// An input to the core.
#[derive(Clone, Copy, Debug)]
pub(in crate::raft) enum Input<'a> {
    Tick,
    Message(&'a Message),
    Persisted(BatchId),
    /// A call to `take_output`. The output is complete but has not been taken yet.
    Flush,
    /// The calls (proposals, reads and admin commands) made since the last input of another kind,
    /// which the monitor checks together as one input.
    Calls,
}

/// A summary of the core's state before an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Prior {
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) vote: Option<NodeId>,
    pub(super) leader: Option<NodeId>,
    pub(super) last: LogId,
    pub(super) commit: Index,
    pub(super) applied: Index,
    pub(super) members_index: Index,
    pub(super) is_transferring: bool,
    pub(super) queued: [usize; 3],
}

impl Prior {
    pub(super) fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            term: raft.term(),
            vote: raft.vote(),
            leader: raft.leader(),
            last: raft.last(),
            commit: raft.commit(),
            applied: raft.applied(),
            members_index: raft.members_index(),
            is_transferring: raft.transferring_to().is_some(),
            queued: Self::queued(&raft.output),
        }
    }

    /// Returns the lengths of `send_now`, `send_durable` and `events` in `output`.
    pub(super) fn queued(output: &Output) -> [usize; 3] {
        [
            output.send_now.len(),
            output.send_durable.len(),
            output.events.len(),
        ]
    }
}

/// One input to the core and its effects.
pub(super) struct Transition<'a> {
    pub(super) prior: Prior,
    pub(super) input: Input<'a>,
    /// The core after the input.
    pub(super) raft: &'a Raft,
    pub(super) events: &'a [Event],
    pub(super) tick: u64,
    pub(super) now: Moment,
    sent: [&'a [Message]; 2],
    violations: RefCell<Vec<Lapse>>,
}

impl<'a> Transition<'a> {
    pub(super) fn new(
        raft: &'a Raft,
        input: Input<'a>,
        prior: Prior,
        tick: u64,
        now: Moment,
    ) -> Self {
        let (output, [messages, mut promises, events]) = (&raft.output, prior.queued);
        let events = output.events.get(events..).unwrap_or_default();
        // A truncation removes queued acknowledgments, which invalidates the prior queue length.
        // The response to this input is the last message.
        if events
            .iter()
            .any(|event| matches!(event, Event::Truncated { .. }))
        {
            promises = output.send_durable.len().saturating_sub(1);
        }
        let sent = [
            output.send_now.get(messages..),
            output.send_durable.get(promises..),
        ];
        Self {
            prior,
            input,
            raft,
            events,
            tick,
            now,
            sent: sent.map(Option::unwrap_or_default),
            violations: RefCell::default(),
        }
    }

    /// Records a violation of type `kind` unless `holds` is true.
    pub(super) fn require(&self, holds: bool, kind: LapseKind, peer: NodeId, index: Index) {
        if !holds {
            let term = self.raft.term();
            self.violations.borrow_mut().push(Lapse {
                kind,
                peer,
                term,
                index,
            });
        }
    }

    pub(super) fn into_violations(self) -> Vec<Lapse> {
        self.violations.into_inner()
    }

    /// Returns the messages that the core sent because of the input.
    pub(super) fn sent(&self) -> impl Iterator<Item = &'a Message> {
        self.sent.into_iter().flatten()
    }

    /// Returns the first message that the core sent to node `to` because of the input.
    pub(super) fn response(&self, to: NodeId) -> Option<&'a Body> {
        self.sent()
            .find(|message| message.to == to)
            .map(|message| &message.body)
    }

    /// Returns the sender and body of the input if it is a message in the core's resulting term.
    pub(super) fn received(&self) -> Option<(NodeId, &'a Body)> {
        match self.input {
            Input::Message(message) if message.term == self.raft.term() => {
                Some((message.from, &message.body))
            }
            _ => None,
        }
    }

    /// Returns the core's output if the input is [`Input::Flush`].
    pub(super) fn output(&self) -> Option<&'a Output> {
        matches!(self.input, Input::Flush).then_some(&self.raft.output)
    }

    pub(super) fn is_tick(&self) -> bool {
        matches!(self.input, Input::Tick)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    /// Returns the minimum election timeout, in ticks.
    pub(super) fn timeout(&self) -> u64 {
        u64::from(self.raft.config.election_ticks)
    }

    /// Returns the highest value that a majority has reached, in both halves of a joint
    /// configuration. This node has the value `own`, and `value_of` returns the value of each other
    /// voter.
    pub(super) fn by_quorum<T: Ord + Copy + Default>(
        &self,
        own: T,
        value_of: impl Fn(NodeId) -> T,
    ) -> T {
        let by_majority = |half: &BTreeSet<NodeId>| {
            let value = |&voter: &NodeId| {
                if voter == self.raft.id() {
                    own
                } else {
                    value_of(voter)
                }
            };
            let values = || half.iter().map(value);
            let is_reached =
                |one: &T| values().filter(|other| other >= one).count() > half.len() / 2;
            values().filter(is_reached).max()
        };
        let members = self.raft.members();
        let halves = [&members.voters, &members.outgoing].into_iter();
        halves.filter_map(by_majority).min().unwrap_or_default()
    }
}
