//! A command of a conversation, taken apart.

use std::collections::{BTreeMap, BTreeSet};

use target_node::raft::{Change, NodeId};

use super::inputs::Inputs;

/// The arguments of a command: positional ones and `key=value` pairs.
pub(crate) struct CommandArgs<'a> {
    pub(crate) positional: Vec<&'a str>,
    pub(crate) options: BTreeMap<&'a str, &'a str>,
}

impl<'a> CommandArgs<'a> {
    pub(crate) fn new(words: impl Iterator<Item = &'a str>) -> Self {
        let (options, positional) = words.partition::<Vec<_>, _>(|word| word.contains('='));
        let options = options
            .into_iter()
            .map(|word| word.split_once('=').unwrap())
            .collect();
        Self {
            positional,
            options,
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.positional[0].parse().unwrap()
    }

    /// `add-voter=4`, or `voters=1,2,4 learners=5`.
    pub(crate) fn change(&self) -> Change {
        let list = |key: &str| -> BTreeSet<NodeId> {
            let ids = self.options.get(key).copied().unwrap_or("").split(',');
            let ids = ids.filter(|id| !id.is_empty());
            ids.map(|id| id.parse().unwrap()).collect()
        };
        let id = |key| self.options.get(key).map(|id| id.parse().unwrap());
        let one = id("add-learner").map(Change::AddLearner);
        let one = one.or_else(|| id("add-voter").map(Change::AddVoter));
        let one = one.or_else(|| id("promote").map(Change::Promote));
        let one = one.or_else(|| id("remove").map(Change::Remove));
        one.unwrap_or_else(|| Change::Replace {
            voters: list("voters"),
            learners: list("learners"),
        })
    }

    pub(crate) fn number(&self, key: &str, default: u64) -> u64 {
        self.options
            .get(key)
            .map_or(default, |value| value.parse().unwrap())
    }
}

/// Which messages a command means: `[1[->2]] [kind=vote]`. What it leaves out may be anything.
#[derive(Default)]
pub(crate) struct MessageFilter {
    pub(crate) from: Option<NodeId>,
    to: Option<NodeId>,
    kind: Option<String>,
}

impl MessageFilter {
    pub(crate) fn of(args: &CommandArgs<'_>) -> Self {
        let ends = args.positional.iter().flat_map(|pair| pair.split("->"));
        let mut ends = ends.map(|id| id.parse().unwrap());
        Self {
            from: ends.next(),
            to: ends.next(),
            kind: args.options.get("kind").map(|&kind| kind.to_owned()),
        }
    }

    pub(crate) fn covers<C: Inputs>(&self, message: &C::Message) -> bool {
        let ((from, to), text) = (C::endpoints(message), message.to_string());
        self.from.is_none_or(|id| id == from)
            && self.to.is_none_or(|id| id == to)
            && (self.kind.is_none() || self.kind.as_deref() == text.split(' ').nth(2))
    }
}
