//! Message rules, which drop, hold or duplicate selected peer messages.
//!
//! A network partition affects all traffic. Rules are more precise: for example, they can stall an
//! election by dropping only votes. The driver skips this module while no rule is installed.

use thiserror::Error;

use super::PeerMessage;
use crate::protocol::{NetAction, NetRule, NetRuleState, NetSide};
use crate::raft::{Body, NodeId};

/// The maximum number of messages that one rule holds. Further messages are dropped.
const HELD_MAX: usize = 10_000;

/// An invalid request to add or remove a rule.
#[derive(Debug, PartialEq, Eq, Error)]
pub(crate) enum RuleError {
    #[error("unknown message type {name:?}; expected one of: {known}")]
    NoType { name: String, known: String },
    #[error("no rule has ID {0}")]
    NoRule(u64),
}

/// A peer message with its sender and recipient.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AddressedMessage {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: PeerMessage,
}

#[derive(Debug)]
struct ActiveRule {
    id: u64,
    rule: NetRule,
    matched: u64,
    held: Vec<AddressedMessage>,
}

/// A node's message rules, in order of creation.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    entries: Vec<ActiveRule>,
    last: u64,
}

impl Rules {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Applies the first matching rule to a message, and returns the messages to deliver.
    pub(crate) fn pass(
        &mut self,
        side: NetSide,
        addressed: AddressedMessage,
    ) -> Vec<AddressedMessage> {
        let matches = |entry: &&mut ActiveRule| entry.matches(side, &addressed);
        let Some(entry) = self.entries.iter_mut().find(matches) else {
            return vec![addressed];
        };
        entry.matched += 1;
        match entry.rule.action {
            NetAction::Drop => Vec::new(),
            NetAction::Duplicate if addressed.message.may_be_duplicated() => {
                vec![addressed.clone(), addressed]
            }
            NetAction::Duplicate => vec![addressed],
            NetAction::Hold => {
                if entry.held.len() < HELD_MAX {
                    entry.held.push(addressed);
                }
                Vec::new()
            }
        }
    }

    /// Adds a rule after all existing ones.
    pub(crate) fn add(&mut self, rule: NetRule) -> Result<(), RuleError> {
        let known = || Body::KINDS.iter().chain(PeerMessage::KINDS).copied();
        for name in &rule.types {
            if !known().any(|kind| kind == name) {
                let (name, known) = (name.clone(), known().collect::<Vec<_>>().join(", "));
                return Err(RuleError::NoType { name, known });
            }
        }
        self.last += 1;
        self.entries.push(ActiveRule {
            id: self.last,
            rule,
            matched: 0,
            held: Vec::new(),
        });
        Ok(())
    }

    /// Removes rule `id`, or all rules if it is `None`. Returns the messages that they were
    /// holding, each with the side on which it was held.
    pub(crate) fn remove(
        &mut self,
        id: Option<u64>,
    ) -> Result<Vec<(NetSide, AddressedMessage)>, RuleError> {
        let is_named = |entry: &ActiveRule| id.is_none_or(|id| entry.id == id);
        if let Some(id) = id.filter(|_| !self.entries.iter().any(is_named)) {
            return Err(RuleError::NoRule(id));
        }
        let removed = self.entries.extract_if(.., |entry| is_named(entry));
        let held = removed.flat_map(|entry| {
            let side = entry.rule.on;
            entry
                .held
                .into_iter()
                .map(move |addressed| (side, addressed))
        });
        Ok(held.collect())
    }

    pub(crate) fn list(&self) -> Vec<NetRuleState> {
        let state = |entry: &ActiveRule| NetRuleState {
            id: entry.id,
            rule: entry.rule.clone(),
            matched: entry.matched,
            held: entry.held.len() as u64,
        };
        self.entries.iter().map(state).collect()
    }
}

impl ActiveRule {
    fn matches(&self, side: NetSide, addressed: &AddressedMessage) -> bool {
        let NetRule {
            on,
            from,
            to,
            types,
            term_min,
            term_max,
            limit,
            ..
        } = &self.rule;
        let (kind, term) = addressed.message.label();
        let is_term_in_bounds = match term {
            Some(term) => {
                term_min.is_none_or(|min| term >= min) && term_max.is_none_or(|max| term <= max)
            }
            None => term_min.is_none() && term_max.is_none(),
        };
        *on == side
            && limit.is_none_or(|limit| self.matched < limit)
            && (from.is_empty() || from.contains(&addressed.from))
            && (to.is_empty() || to.contains(&addressed.to))
            && (types.is_empty() || types.iter().any(|name| name == kind))
            && is_term_in_bounds
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{LogId, Message};

    fn vote(to: NodeId, term: u64) -> AddressedMessage {
        let last = LogId::ZERO;
        let message = Message {
            from: 1,
            to,
            term,
            body: Body::Vote {
                last,
                is_transfer: false,
                committed: LogId::ZERO,
            },
        };
        AddressedMessage {
            from: 1,
            to,
            message: PeerMessage::Raft(message),
        }
    }

    fn rule(action: NetAction) -> NetRule {
        NetRule {
            action,
            types: vec!["vote".to_owned()],
            ..NetRule::default()
        }
    }

    #[test]
    fn rule_matches_its_filters_and_counts_matches() {
        let mut rules = Rules::default();
        let limited = NetRule {
            to: vec![2],
            term_min: Some(3),
            limit: Some(2),
            ..rule(NetAction::Drop)
        };
        rules.add(limited).unwrap();
        assert_eq!(rules.pass(NetSide::Send, vote(3, 5)).len(), 1);
        assert_eq!(rules.pass(NetSide::Send, vote(2, 2)).len(), 1);
        assert_eq!(rules.pass(NetSide::Receive, vote(2, 5)).len(), 1);
        assert_eq!(rules.pass(NetSide::Send, vote(2, 3)).len(), 0);
        assert_eq!(rules.pass(NetSide::Send, vote(2, 4)).len(), 0);
        let after_limit = rules.pass(NetSide::Send, vote(2, 4));
        assert_eq!(after_limit.len(), 1);
        assert_eq!(rules.list()[0].matched, 2);
    }

    #[test]
    fn removing_a_rule_releases_held_messages() {
        let mut rules = Rules::default();
        rules.add(rule(NetAction::Hold)).unwrap();
        rules.add(rule(NetAction::Duplicate)).unwrap();
        assert!(rules.pass(NetSide::Send, vote(2, 1)).is_empty());
        assert_eq!(rules.list()[0].held, 1);
        let released = rules.remove(Some(1)).unwrap();
        assert_eq!(released, [(NetSide::Send, vote(2, 1))]);
        assert_eq!(rules.pass(NetSide::Send, vote(2, 1)).len(), 2);
        assert_eq!(rules.remove(Some(1)), Err(RuleError::NoRule(1)));
        rules.remove(None).unwrap();
        assert!(rules.is_empty());
    }

    #[test]
    fn unknown_type_error_lists_known_types() {
        let invalid = NetRule {
            types: vec!["gossip".to_owned()],
            ..NetRule::default()
        };
        let Err(RuleError::NoType { name, known }) = Rules::default().add(invalid) else {
            panic!("expected an unknown-type error")
        };
        assert_eq!(name, "gossip");
        assert!(known.split(", ").any(|kind| kind == "append_response"));
    }
}
