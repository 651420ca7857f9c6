//! Argument parsing for the commands of a data-driven test.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::str::FromStr;

use clap::ValueEnum;
use target_node::raft::{Change, NodeId, Opaque};

use crate::inputs::Inputs;

/// The positional arguments and `key=value` options of a command.
pub(crate) struct CommandArgs<'a> {
    pub(crate) positional: Vec<&'a str>,
    pub(crate) options: BTreeMap<&'a str, &'a str>,
}

impl<'a> CommandArgs<'a> {
    pub(crate) fn new(tokens: impl Iterator<Item = &'a str>) -> Self {
        let (options, positional) = tokens.partition::<Vec<_>, _>(|token| token.contains('='));
        let options = options
            .into_iter()
            .map(|token| token.split_once('=').unwrap())
            .collect();
        Self {
            positional,
            options,
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.positional[0].parse().unwrap()
    }

    /// Parses a membership change such as `add-voter=4` or `voters=1,2,4 learners=5`.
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

    pub(crate) fn number<T: FromStr<Err: Debug>>(&self, key: &str, default: T) -> T {
        let value = self.options.get(key);
        value.map_or(default, |value| value.parse().unwrap())
    }

    /// Parses an option that has the same values as one of the node's flags.
    pub(crate) fn choice<T: ValueEnum>(&self, key: &str) -> Option<T> {
        Some(T::from_str(self.options.get(key)?, false).unwrap())
    }

    /// Returns the state of a `compact` command.
    pub(crate) fn state(&self) -> Opaque {
        Opaque::from(self.options.get("state").unwrap_or(&"").as_bytes())
    }
}

/// A message selector of the form `[1[->2]] [kind=vote]`. An omitted part matches any message.
/// `kind` is the message type as it appears in the expected output.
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

    pub(crate) fn matches<C: Inputs>(&self, message: &C::Message) -> bool {
        let ((from, to), text) = (C::endpoints(message), message.to_string());
        self.from.is_none_or(|id| id == from)
            && self.to.is_none_or(|id| id == to)
            && (self.kind.is_none() || self.kind.as_deref() == text.split(' ').nth(2))
    }
}
