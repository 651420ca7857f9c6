//! Holds the write of a protocol event for the fault that waits for it.
//!
//! A node reports steps of its protocol, such as a vote, by writing lines to a FUSE file that
//! ordeal serves. A fault *arms* a *trap* for one kind of event. When the trap *fires*, that write
//! does not return until the fault releases it, which blocks the writing thread at that step.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::Duration,
};

use crate::{
    disk::{
        DiskError,
        held_write::{HeldWrite, PendingWrite},
        line_file::LineFile,
    },
    event_kind::EventKind,
    node::Node,
    sync::lock,
};

/// The number of characters of an event that the evidence quotes.
const QUOTE_CHARS_MAX: usize = 200;

/// The faults that wait for a protocol event.
#[derive(Debug, Default)]
pub struct ProtocolTraps {
    state: Mutex<State>,
    fired: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The nodes whose writes can be held.
    connected: BTreeSet<Node>,
    /// The traps, by the id of their fault.
    traps: BTreeMap<u32, Trap>,
    /// The faults that have ever had a trap.
    armed: BTreeSet<u32>,
}

#[derive(Debug)]
struct Trap {
    kind: EventKind,
    /// For each node, the number of matching events until the trap fires.
    remaining: BTreeMap<Node, u32>,
    fired: Option<(HeldEvent, HeldWrite)>,
}

/// An event whose write is being held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HeldEvent {
    pub(crate) node: Node,
    /// The id of the writing thread.
    pub(crate) thread: u32,
    /// The start of the event's line.
    pub(crate) line: String,
}

impl Trap {
    /// Counts the matching events among the `lines` of `node`. Returns the one that fires the trap.
    fn count<'a>(&mut self, node: Node, lines: &'a str) -> Option<&'a str> {
        let remaining = self.remaining.get_mut(&node)?;
        for line in lines.lines().filter(|line| self.kind.matches(line)) {
            *remaining = remaining.saturating_sub(1);
            if *remaining == 0 {
                return Some(line);
            }
        }
        None
    }
}

impl ProtocolTraps {
    /// Mounts the file for the events of `node` in the empty `directory`. It appends them to the
    /// ordinary file `record`.
    ///
    /// # Errors
    ///
    /// Fails if FUSE is unavailable, or `record` cannot be opened.
    pub fn mount(
        self: &Arc<Self>,
        node: Node,
        directory: &Path,
        record: &Path,
    ) -> Result<LineFile, DiskError> {
        let traps = Arc::clone(self);
        let receive = move |lines: &[u8], write| traps.receive(node, lines, write);
        let file = LineFile::mount(directory, record, receive)?;

        lock(&self.state).connected.insert(node);
        Ok(file)
    }

    /// Returns true if the fault `id` has begun to wait for its event, which may since have come.
    pub fn was_armed(&self, id: u32) -> bool {
        lock(&self.state).armed.contains(&id)
    }

    /// Holds `write` if one of its `lines` fires a trap, and otherwise lets it return.
    fn receive(&self, node: Node, lines: &[u8], write: PendingWrite) {
        let mut state = lock(&self.state);
        for trap in state.traps.values_mut().filter(|trap| trap.fired.is_none()) {
            let lines = String::from_utf8_lossy(lines);
            let Some(line) = trap.count(node, &lines) else {
                continue;
            };

            // If the write cannot be held, the trap fires at the node's next event of its kind.
            if let Ok(write) = write.hold() {
                let event = HeldEvent {
                    node,
                    thread: write.thread,
                    line: line.chars().take(QUOTE_CHARS_MAX).collect(),
                };
                trap.fired = Some((event, write));
                self.fired.notify_all();
            }
            return;
        }
    }

    /// Starts waiting for the `nth` event of `kind` on one of `nodes`, for the fault `id`. Returns
    /// `None` if the writes of none of them can be held.
    pub(crate) fn arm(
        &self,
        id: u32,
        kind: EventKind,
        nth: u32,
        nodes: &BTreeSet<Node>,
    ) -> Option<ArmedTrap<'_>> {
        let mut state = lock(&self.state);
        if state.connected.is_disjoint(nodes) {
            return None;
        }

        let trap = Trap {
            kind,
            remaining: nodes.iter().map(|node| (*node, nth)).collect(),
            fired: None,
        };
        state.traps.insert(id, trap);
        state.armed.insert(id);
        Some(ArmedTrap { traps: self, id })
    }

    /// Waits up to `timeout` until the fault `id` holds an event, and returns that.
    pub(crate) fn await_held(&self, id: u32, timeout: Duration) -> Option<HeldEvent> {
        let held = |state: &State| -> Option<HeldEvent> {
            let (event, _write) = state.traps.get(&id)?.fired.as_ref()?;
            Some(event.clone())
        };
        let waited = self
            .fired
            .wait_timeout_while(lock(&self.state), timeout, |state| held(state).is_none());
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        held(&state)
    }

    /// Removes the trap of the fault `id`. If it holds a write, lets that return, and returns the
    /// time for which it was held.
    pub(crate) fn release(&self, id: u32) -> Option<Duration> {
        let trap = lock(&self.state).traps.remove(&id)?;
        trap.fired.map(|(_, write)| write.release())
    }
}

/// A trap that is released when this value is dropped.
pub(crate) struct ArmedTrap<'a> {
    traps: &'a ProtocolTraps,
    id: u32,
}

impl Drop for ArmedTrap<'_> {
    fn drop(&mut self) {
        self.traps.release(self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, channel};

    use super::*;

    /// Passes a write of `lines` by `node` to `traps`. The result gets a message when it returns.
    fn write(traps: &ProtocolTraps, node: u16, lines: &str) -> Receiver<()> {
        let (answer, returned) = channel();
        let write = PendingWrite::new(std::process::id(), move || answer.send(()).unwrap());
        traps.receive(Node(node), lines.as_bytes(), write);
        returned
    }

    #[test]
    fn only_the_nth_event_of_one_node_is_held() {
        let traps = ProtocolTraps::default();
        let nodes = BTreeSet::from([Node(1), Node(2)]);
        assert!(traps.arm(7, EventKind::Ack, 2, &nodes).is_none());
        lock(&traps.state).connected = nodes.clone();
        let armed = traps.arm(7, EventKind::Ack, 2, &nodes).unwrap();

        let ack = "{\"event\":\"ack\"}\n";
        let vote = "{\"event\":\"vote\"}\n";
        for (node, lines) in [(1, ack), (2, ack), (2, vote), (3, ack), (3, ack)] {
            assert_eq!(write(&traps, node, lines).try_recv(), Ok(()));
        }
        assert_eq!(traps.await_held(7, Duration::ZERO), None);

        let held = write(&traps, 2, &format!("{vote}{ack}"));
        let event = traps.await_held(7, Duration::ZERO).unwrap();
        assert_eq!((event.node, event.line.as_str()), (Node(2), ack.trim()));
        assert_eq!(write(&traps, 1, ack).try_recv(), Ok(()));
        assert!(held.try_recv().is_err());

        drop(armed);
        assert_eq!(held.try_recv(), Ok(()));
        assert!(traps.was_armed(7));
    }
}
