//! Text with placeholders for nodes, such as `halves $leader $follower | $rest`.
//!
//! | placeholder | nodes, resolved when the step runs |
//! |---|---|
//! | `$leader` | the current leader; the step waits until there is one |
//! | `$follower`, `$followers` | one random follower; all followers |
//! | `$one`, `$minority`, `$majority` | one random node; a largest minority; a smallest majority |
//! | `$all` | all nodes |
//! | `$rest` | all nodes that the same text does not otherwise name |
//! | `$NAME` | the nodes that an earlier `let` step bound, or those of a role or group |
//! | `$one except $old`, … | in a list of nodes: as above, but without the nodes after `except` |
//! | `$leader of NAME`, `$one of NAME`, … | as above, within a role or group |

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};
use serde::{Deserialize, Serialize};

use super::time::with_fixed_times;
use crate::{
    node::Node,
    text::{spaced, stored_as_text},
    topology::{Topology, majority, minority},
};

/// The built-in placeholders, which need no `let`. They are unrelated to a topology's roles.
pub(super) const ROLES: [&str; 8] = [
    "leader",
    "follower",
    "followers",
    "one",
    "minority",
    "majority",
    "all",
    "rest",
];

/// Text that may contain `$name` placeholders for nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Template(String);

/// The separator that joins a placeholder and its role or group into one word: a template stores
/// `$leader of shard1` as `$leader@shard1`.
const SCOPE: &str = "@";

/// An error for a placeholder with an invalid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid name `${0}`: use lowercase letters, digits and `-`, starting with a letter")]
pub struct TemplateError(String);

/// The context in which placeholders are resolved.
pub(crate) struct Bindings<'a> {
    pub(crate) topology: &'a Topology,
    /// The nodes that claim leadership, highest term first.
    pub(crate) leaders: &'a [Node],
    /// The names bound by `let` steps.
    pub(crate) bound: &'a BTreeMap<String, Vec<Node>>,
    /// The random number generator for roles such as `$one`.
    pub(crate) rng: &'a mut ChaCha8Rng,
    /// The nodes that random choices avoid.
    pub(crate) except: Vec<Node>,
}

/// The reason that a placeholder matches no node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Unbound {
    /// There is no leader at the moment.
    NoLeader,
    /// The cluster has no matching nodes, as the message explains.
    NoNodes(String),
}

impl Template {
    /// Returns true if the template consists of the placeholder for all nodes.
    #[doc(hidden)]
    pub fn is_all(&self) -> bool {
        self.words().eq(["$all"])
    }

    /// Returns the placeholder names in order, without the `$`.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.words().filter_map(|word| {
            let name = word.strip_prefix('$')?;
            Some(name.trim_end_matches([':', ',']))
        })
    }

    pub(crate) fn has_placeholder(&self) -> bool {
        self.names().next().is_some()
    }

    /// Returns the placeholder names that must be bound by `let`.
    pub(crate) fn bound_names(&self) -> impl Iterator<Item = &str> {
        self.names().filter(|name| !is_role(split_scope(name).0))
    }

    /// Returns the roles and groups that follow `of` in placeholders.
    pub(crate) fn scopes(&self) -> impl Iterator<Item = &str> {
        self.names().filter_map(|name| split_scope(name).1)
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.0.split_whitespace()
    }

    /// Returns the template with each time such as `0.3 elections` replaced by its milliseconds, on
    /// a system whose elections take `election`.
    pub(crate) fn timed(&self, election: Duration) -> Self {
        let timed = with_fixed_times(&self.to_string(), election);
        timed.parse().expect("its names are unchanged")
    }

    /// Returns the text with each placeholder replaced by its nodes.
    pub(crate) fn fill(&self, bindings: &mut Bindings<'_>) -> Result<String, Unbound> {
        // Each name is resolved once, so that a random one has the same nodes wherever it occurs.
        let mut named: Vec<Node> = self.literals().collect();
        let mut chosen: BTreeMap<&str, Vec<Node>> = BTreeMap::new();
        for name in self.names().filter(|name| *name != "rest") {
            if !chosen.contains_key(name) {
                let nodes = bindings.nodes(name)?;
                named.extend(&nodes);
                chosen.insert(name, nodes);
            }
        }

        let rest = Node::first(bindings.topology.count()).filter(|node| !named.contains(node));
        let rest: Vec<Node> = rest.collect();
        if rest.is_empty() && self.names().any(|name| name == "rest") {
            return Err(Unbound::NoNodes("`$rest` matches no node".to_owned()));
        }
        chosen.insert("rest", rest);

        let words = self.words().map(|word| {
            let Some(name) = word.strip_prefix('$') else {
                return word.to_owned();
            };
            let bare = name.trim_end_matches([':', ',']);
            spaced(&chosen[bare]) + &name[bare.len()..]
        });
        Ok(words.collect::<Vec<_>>().join(" "))
    }

    /// Returns the text with a different node for each placeholder, so that its notation can be
    /// checked. The nodes count down from the highest possible number, so they differ from any real
    /// node in the text.
    pub(super) fn with_invented_nodes(&self) -> String {
        let invented = (1..=u16::MAX).rev().map(Node);
        let words = self.words().zip(invented).map(|(word, node)| {
            if word.starts_with('$') {
                let placeholder = word.trim_end_matches([':', ',']);
                format!("{node}{}", &word[placeholder.len()..])
            } else {
                word.to_owned()
            }
        });
        spaced(words)
    }

    /// Resolves a template that contains only nodes and placeholders, such as `n1 $old`, into
    /// distinct nodes.
    pub(crate) fn nodes(&self, bindings: &mut Bindings<'_>) -> Result<Vec<Node>, Unbound> {
        if let Some((wanted, except)) = self.0.split_once(" except ") {
            // Random placeholders choose among the nodes that remain.
            bindings.except = Self(except.to_owned()).nodes(bindings)?;
            let mut nodes = Self(wanted.to_owned()).nodes(bindings)?;
            let except = std::mem::take(&mut bindings.except);

            nodes.retain(|node| !except.contains(node));
            if nodes.is_empty() {
                return Err(Unbound::NoNodes(format!("`{self}` matches no node")));
            }
            return Ok(nodes);
        }

        let filled = self.fill(bindings)?;
        let mut nodes = Vec::new();
        for word in filled.split_whitespace() {
            let node = word
                .parse()
                .map_err(|error| Unbound::NoNodes(format!("{error}")))?;
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        Ok(nodes)
    }

    /// Returns an error message unless the template is a nonempty list of nodes and placeholders.
    pub(crate) fn node_list_error(&self) -> Option<String> {
        if self.0.is_empty() {
            return Some("the list of nodes is empty".to_owned());
        }
        let invalid = |word: &&str| !word.starts_with('$') && literal(word).is_none();
        let lists = self.0.splitn(2, " except ");
        let word = lists.flat_map(str::split_whitespace).find(invalid)?;
        Some(format!(
            "expected a node (n1, n2, …) or a placeholder ($leader, $followers, …), got `{word}`"
        ))
    }

    /// Returns the nodes that the template names explicitly.
    pub(crate) fn literals(&self) -> impl Iterator<Item = Node> {
        self.words().filter_map(literal)
    }
}

impl Bindings<'_> {
    /// Returns the nodes of the placeholder `name`, which may have a scope.
    fn nodes(&mut self, name: &str) -> Result<Vec<Node>, Unbound> {
        let topology = self.topology;
        let (name, scope) = split_scope(name);
        let all = topology.replicas(scope);
        let group = topology.group(scope);
        let mut leaders = self.leaders.iter().copied();
        let leader = leaders.find(|node| topology.contains(group, *node));
        let count = all.len();

        let found = match name {
            "leader" => vec![leader.ok_or(Unbound::NoLeader)?],
            "follower" | "followers" => {
                let leader = leader.ok_or(Unbound::NoLeader)?;
                let mut others = topology.replicas(scope.or(Some(group)));
                others.retain(|node| *node != leader);
                if name == "followers" {
                    others
                } else {
                    self.sample(others, 1)
                }
            }
            "one" => self.sample(all, 1),
            "minority" => self.sample(all, minority(count)),
            "majority" => self.sample(all, majority(count)),
            "all" => all,
            name => match self.bound.get(name) {
                Some(nodes) => nodes.clone(),
                None => topology.members(Some(name)),
            },
        };

        if found.is_empty() {
            let whole = topology.sharding_of(scope).map_or("cluster", |_| "group");
            let why = format!("`${name}` matches no node in a {count}-node {whole}");
            return Err(Unbound::NoNodes(why));
        }
        Ok(found)
    }

    /// Returns a random `size` of `nodes`, without those in `except`, in ascending order.
    fn sample(&mut self, mut nodes: Vec<Node>, size: usize) -> Vec<Node> {
        nodes.retain(|node| !self.except.contains(node));
        nodes.shuffle(self.rng);
        nodes.truncate(size);
        nodes.sort();
        nodes
    }
}

/// Returns true if `name` is a built-in placeholder, such as `leader`.
pub(crate) fn is_role(name: &str) -> bool {
    ROLES.contains(&name)
}

/// Splits a placeholder such as `leader@shard1` into its name and its scope: the role or group
/// within which it selects nodes.
fn split_scope(name: &str) -> (&str, Option<&str>) {
    let parts = name.split_once(SCOPE);
    parts.map_or((name, None), |(name, scope)| (name, Some(scope)))
}

/// Returns true if `name` starts with a lowercase letter and contains only lowercase letters,
/// digits and `-`.
pub(crate) fn is_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(plain)
}

/// Returns the node that `word` names explicitly, such as `n2` or `n2,`.
fn literal(word: &str) -> Option<Node> {
    word.trim_end_matches([':', ',']).parse().ok()
}

impl FromStr for Template {
    type Err = TemplateError;

    fn from_str(text: &str) -> Result<Self, TemplateError> {
        // Join each placeholder and its scope into one word.
        let mut words = text.split_whitespace().peekable();
        let mut joined = Vec::new();
        while let Some(word) = words.next() {
            let is_builtin = word.strip_prefix('$').is_some_and(is_role);
            if is_builtin && words.peek() == Some(&"of") {
                let scope = words.nth(1).unwrap_or_default();
                joined.push(format!("{word}{SCOPE}{scope}"));
            } else {
                joined.push(word.to_owned());
            }
        }

        let template = Self(joined.join(" "));
        let invalid = template
            .names()
            .find(|name| !name.split(SCOPE).all(is_name));
        match invalid.map(str::to_owned) {
            Some(name) => Err(TemplateError(name)),
            None => Ok(template),
        }
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.words().map(|word| {
            if word.starts_with('$') {
                word.replace(SCOPE, " of ")
            } else {
                word.to_owned()
            }
        });
        f.write_str(&spaced(Vec::from_iter(words)))
    }
}

stored_as_text!(Template);

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn fill(text: &str, count: u16, leader: Option<u16>) -> Result<String, Unbound> {
        let bound = BTreeMap::from([("old".to_owned(), vec![Node(3)])]);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let template: Template = text.parse().unwrap();
        template.fill(&mut Bindings {
            topology: &Topology::uniform(count),
            leaders: leader.map(Node).as_slice(),
            bound: &bound,
            rng: &mut rng,
            except: Vec::new(),
        })
    }

    #[test]
    fn placeholders_can_name_a_group() {
        let template: Template = "halves $leader of b $router | $followers of a"
            .parse()
            .unwrap();
        let filled = template.fill(&mut Bindings {
            topology: &crate::topology::tests::sharded(),
            leaders: &[Node(4), Node(7)],
            bound: &BTreeMap::new(),
            rng: &mut ChaCha8Rng::seed_from_u64(1),
            except: Vec::new(),
        });
        assert_eq!(filled.as_deref(), Ok("halves n7 n1 n2 | n3 n5"));
        assert_eq!(template.to_string().parse(), Ok(template));
    }

    #[test]
    fn placeholders_resolve_to_current_nodes() {
        for (text, filled) in [
            ("kill $leader", "kill n2"),
            ("kill $followers", "kill n1 n3 n4 n5"),
            ("halves $leader $old | $rest", "halves n2 n3 | n1 n4 n5"),
            ("damage $old: wipe", "damage n3: wipe"),
            (
                "cut $old -> $leader, n1 | clients",
                "cut n3 -> n2, n1 | clients",
            ),
            ("pause all", "pause all"),
        ] {
            assert_eq!(fill(text, 5, Some(2)).as_deref(), Ok(filled));
        }
        let node_count = |text| fill(text, 5, Some(2)).unwrap().split(' ').count();
        assert_eq!(
            (
                node_count("$minority"),
                node_count("$majority"),
                node_count("$one")
            ),
            (2, 3, 1)
        );
        assert_ne!(fill("$follower", 2, Some(2)).as_deref(), Ok("n2"));
    }

    #[test]
    fn placeholder_without_nodes_is_an_error() {
        assert_eq!(fill("kill $leader", 3, None), Err(Unbound::NoLeader));
        for (text, count) in [
            ("kill $minority", 2),
            ("kill $followers", 1),
            ("kill $x", 3),
        ] {
            assert!(
                matches!(fill(text, count, Some(1)), Err(Unbound::NoNodes(_))),
                "{text}"
            );
        }
        assert!(matches!(
            fill("halves $all | $rest", 3, None),
            Err(Unbound::NoNodes(_))
        ));
    }

    #[test]
    fn rejects_invalid_placeholder_names() {
        for text in ["kill $", "kill $Old", "kill $1"] {
            assert!(text.parse::<Template>().is_err(), "{text}");
        }
    }
}
