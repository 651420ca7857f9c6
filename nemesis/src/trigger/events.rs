//! Passes status changes and log lines to the faults that wait for them.
//!
//! A fault *arms* a *trap* for the occurrence that it awaits. The harness publishes everything that
//! it observes on the nodes, and the trap *fires* at the matching occurrence.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

use crate::{crash_point::glob, node::Node, sync::lock, text::spaced};

/// Something that happens on a node. In a trigger, the text of a log line is a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Occurrence {
    /// The node starts to report that it is the leader.
    NewLeader,
    /// The node starts to report this role.
    Role(String),
    /// A line of the node's output matches the target's log event with this name.
    Event(String),
    /// The node prints this line.
    Log(String),
}

impl Occurrence {
    pub(super) fn parse(words: &[&str]) -> Option<Self> {
        Some(match words {
            ["new-leader"] => Self::NewLeader,
            ["event", name] => Self::Event((*name).to_owned()),
            ["role", name @ ..] if !name.is_empty() => Self::Role(name.join(" ")),
            ["log", text @ ..] if !text.is_empty() => Self::Log(text.join(" ")),
            _ => return None,
        })
    }

    /// Returns true if the occurrence is found in a node's output, and not by polling its status.
    pub fn is_logged(&self) -> bool {
        matches!(self, Self::Event(_) | Self::Log(_))
    }

    fn matches(&self, actual: &Self) -> bool {
        match (self, actual) {
            // Parsing reduces the pattern's white space to single spaces, so do that to the line.
            (Self::Log(text), Self::Log(line)) => {
                glob(&format!("*{text}*"), &spaced(line.split_whitespace()))
            }
            _ => self == actual,
        }
    }
}

impl fmt::Display for Occurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NewLeader => f.write_str("new-leader"),
            Self::Role(name) => write!(f, "role {name}"),
            Self::Event(name) => write!(f, "event {name}"),
            Self::Log(text) => write!(f, "log {text}"),
        }
    }
}

/// The faults that wait for an [`Occurrence`].
#[derive(Debug, Default)]
pub struct EventTraps {
    /// The traps, by the id of their fault.
    traps: Mutex<BTreeMap<u32, Trap>>,
    fired: Condvar,
}

#[derive(Debug)]
struct Trap {
    wanted: Occurrence,
    /// For each node, the number of matching occurrences until the trap fires.
    remaining: BTreeMap<Node, u32>,
    /// The node on which the trap fired and the time, once it has.
    fired: Option<(Node, Instant)>,
}

/// A trap that is removed when this value is dropped.
pub(crate) struct ArmedTrap<'a> {
    traps: &'a EventTraps,
    id: u32,
}

impl EventTraps {
    /// Reports that `occurrence` has just happened on `node`.
    pub fn publish(&self, node: Node, occurrence: &Occurrence) {
        for trap in lock(&self.traps).values_mut() {
            if let Some(remaining) = trap.remaining.get_mut(&node)
                && trap.fired.is_none()
                && trap.wanted.matches(occurrence)
            {
                *remaining -= 1;
                trap.fired = (*remaining == 0).then(|| (node, Instant::now()));
                self.fired.notify_all();
            }
        }
    }

    /// Returns true if the fault `id` waits for its event.
    pub fn is_armed(&self, id: u32) -> bool {
        lock(&self.traps).contains_key(&id)
    }

    /// Returns true if a fault waits for a status change.
    pub fn awaits_status(&self) -> bool {
        let traps = lock(&self.traps);
        traps.values().any(|trap| !trap.wanted.is_logged())
    }

    /// Starts waiting for the `nth` occurrence of `wanted` on one of `nodes`, for the fault `id`.
    pub(crate) fn arm(
        &self,
        id: u32,
        wanted: &Occurrence,
        nth: u32,
        nodes: &BTreeSet<Node>,
    ) -> ArmedTrap<'_> {
        let trap = Trap {
            wanted: wanted.clone(),
            remaining: nodes.iter().map(|node| (*node, nth)).collect(),
            fired: None,
        };
        lock(&self.traps).insert(id, trap);
        ArmedTrap { traps: self, id }
    }
}

impl ArmedTrap<'_> {
    /// Waits up to `timeout` for the trap to fire. Returns the node and the time.
    pub(crate) fn wait(&self, timeout: Duration) -> Option<(Node, Instant)> {
        let EventTraps { traps, fired } = self.traps;
        let is_pending = |traps: &mut BTreeMap<u32, Trap>| traps[&self.id].fired.is_none();
        let waited = fired.wait_timeout_while(lock(traps), timeout, is_pending);
        let (traps, _) = waited.unwrap_or_else(PoisonError::into_inner);
        traps[&self.id].fired
    }
}

impl Drop for ArmedTrap<'_> {
    fn drop(&mut self) {
        lock(&self.traps.traps).remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trap_fires_at_the_nth_match_on_one_of_its_nodes() {
        let traps = EventTraps::default();
        let line = |text: &str| Occurrence::Log(text.into());
        let nodes = BTreeSet::from([Node(1), Node(2)]);
        let armed = traps.arm(7, &line("saved *.snap"), 2, &nodes);
        for (node, text) in [
            (1, "I saved 1.snap"),
            (2, "I saved 1.snap"),
            (2, "I saved nothing"),
            (3, "I saved 1.snap"),
            (3, "I saved 2.snap"),
        ] {
            traps.publish(Node(node), &line(text));
        }
        assert_eq!(armed.wait(Duration::ZERO), None);
        traps.publish(Node(2), &line("saved \t2.snap, done"));
        traps.publish(Node(1), &line("saved 2.snap, done"));
        assert_eq!(armed.wait(Duration::ZERO).unwrap().0, Node(2));
    }
}
