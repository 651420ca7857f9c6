//! The types of the values in a `target.toml` that have no module of their own, and the functions
//! that its serde attributes name.

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::ops::Deref;

/// Commands that run in order, each as a list of arguments.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub(crate) struct Commands(#[serde(deserialize_with = "nested")] Vec<Vec<String>>);

impl Deref for Commands {
    type Target = [Vec<String>];

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// Deserializes a list of lists of strings. Unlike serde's own error, this one shows the fix.
pub(super) fn nested<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Vec<String>>, D::Error> {
    let message = r#"expected a list of lists of strings, such as [["a", "b"]] or [["a"], ["b"]]"#;
    Vec::deserialize(from).map_err(|_| Error::custom(message))
}

/// A command that may be written in either of two ways.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "expected a shell line, or a list of words")]
pub(crate) enum LineOrWords {
    Line(String),
    Words(Vec<String>),
}

/// A list of arguments in a description, with the key that error messages name.
pub(in crate::target::system) struct KeyedArgs<'a> {
    pub(crate) key: String,
    pub(crate) args: &'a [String],
}

/// The value of a role's `available` key.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    untagged,
    expecting = "expected \"majority\", \"any\", \"all\" or a number of nodes"
)]
/// The value of a role's `available` key: how many of its nodes the cluster needs in order to
/// serve.
pub(super) enum Available {
    Rule(Rule),
    Count(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(super) enum Rule {
    Majority,
    Any,
    All,
}

/// A signal that makes a node shut down gracefully.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum StopSignal {
    #[default]
    Term,
    Int,
    Quit,
    Usr1,
    Usr2,
}

/// A process that is started, paused and killed together with a node's main process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Sidecar {
    /// The program and its arguments.
    pub(crate) command: Vec<String>,
}

/// A template that is expanded once per node.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub(crate) enum NodeList {
    /// Entries separated by commas.
    Commas(String),
    /// Entries with further settings.
    Separated(SeparatedList),
}

/// The table form of an entry of `[lists]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SeparatedList {
    /// The template of one entry.
    pub(crate) each: String,
    /// The separator. The default is a comma.
    pub(crate) join: Option<String>,
    /// The role or group whose nodes are listed.
    pub(crate) role: Option<String>,
    /// Whether the list includes spare nodes, which are not yet members of the cluster.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) spares: bool,
    /// Whether the node for which the list is expanded is left out.
    #[serde(default, skip_serializing_if = "is_default")]
    omit_self: bool,
    /// Whether an argument that consists of the list becomes one argument per entry.
    #[serde(default, skip_serializing_if = "is_default")]
    split: bool,
}

impl NodeList {
    pub(super) fn omits_self(&self) -> bool {
        matches!(self, NodeList::Separated(list) if list.omit_self)
    }

    /// Returns true if an argument that consists of the list becomes one argument per entry.
    pub(super) fn is_split(&self) -> bool {
        matches!(self, NodeList::Separated(list) if list.split)
    }

    pub(super) fn includes_spares(&self) -> bool {
        matches!(self, NodeList::Separated(list) if list.spares)
    }

    /// Returns the template of one entry.
    pub(super) fn entry(&self) -> &str {
        match self {
            NodeList::Commas(each) => each,
            NodeList::Separated(list) => &list.each,
        }
    }

    pub(super) fn separator(&self) -> &str {
        match self {
            NodeList::Commas(_) => ",",
            NodeList::Separated(list) => list.join.as_deref().unwrap_or(","),
        }
    }

    /// Returns the role or group to which the list is limited.
    pub(super) fn role(&self) -> Option<&str> {
        match self {
            NodeList::Commas(_) => None,
            NodeList::Separated(list) => list.role.as_deref(),
        }
    }
}

/// A visitor that keeps the errors about a table's keys, which an untagged enum would discard.
struct NodeListVisitor;

impl<'de> Visitor<'de> for NodeListVisitor {
    type Value = NodeList;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, or a table with `each`")
    }

    fn visit_str<E: Error>(self, each: &str) -> Result<NodeList, E> {
        Ok(NodeList::Commas(each.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<NodeList, A::Error> {
        SeparatedList::deserialize(MapAccessDeserializer::new(table)).map(NodeList::Separated)
    }
}

impl<'de> Deserialize<'de> for NodeList {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(NodeListVisitor)
    }
}

pub(super) fn yes() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "required by serde")]
pub(super) fn is_true(value: &bool) -> bool {
    *value
}

pub(super) fn one() -> u32 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "required by serde")]
pub(super) fn is_one(count: &u32) -> bool {
    *count == 1
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::super::Description;

    #[test]
    fn value_of_another_type_is_rejected_with_the_expected_one() {
        for (line, expected) in [
            ("prepare = ['echo', 'a']", "[["),
            ("first_prepare = ['echo', 'a']", "[["),
            ("bootstrap = 'echo a'", "[["),
            ("random_flags = ['-v']", "[["),
            ("roles.a.first_prepare = ['echo']", "[["),
            ("lists.a = { each = '{ip}', split = 'true' }", "boolean"),
            ("lists.a = { each = '{ip}', omit = true }", "omit_self"),
        ] {
            let error = Description::parse(&format!("name = 'kv'\n{line}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
