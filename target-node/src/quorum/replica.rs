//! Replica logic: keeps the value with the highest stamp for each key and logs every update.

use std::collections::BTreeMap;
use std::mem;

use super::message::Body;
use super::register::Register;
use super::{Quorum, TERM};
use crate::raft::{
    Batch, Entry, HardState, LogId, Members, NodeId, Opaque, Payload, Recovered, Snapshot,
};

/// Rebuilds the registers from the snapshot and the log. Returns `None` if either cannot be
/// decoded.
pub(super) fn recover(recovered: &Recovered) -> Option<BTreeMap<String, Register>> {
    let mut registers = match &recovered.snapshot {
        Some(snapshot) => postcard::from_bytes(snapshot.state.as_bytes()).ok()?,
        None => BTreeMap::new(),
    };
    for entry in &recovered.entries {
        let Payload::Command(change) = &entry.payload else {
            return None;
        };
        let (key, register) = postcard::from_bytes(change.as_bytes()).ok()?;
        // Replaying an entry that the snapshot covers has no effect: its stamp is not higher.
        keep(&mut registers, key, register);
    }
    Some(registers)
}

/// Stores `register` under `key` if it is newer than the current one. Returns true if it was
/// stored.
fn keep(registers: &mut BTreeMap<String, Register>, key: String, register: Register) -> bool {
    let held = registers.get(&key);
    let is_newer = held.is_none_or(|held| held.stamp < register.stamp);
    if is_newer {
        registers.insert(key, register);
    }
    is_newer
}

impl Quorum {
    pub(super) fn handle_query(&mut self, from: NodeId, operation: u64, key: &str) {
        let register = self.registers.get(key).cloned();
        self.send(from, operation, Body::Value { register });
    }

    pub(super) fn handle_store(
        &mut self,
        from: NodeId,
        operation: u64,
        key: String,
        register: Register,
    ) {
        self.counter = self.counter.max(register.stamp.counter);
        let change = postcard::to_stdvec(&(&key, &register));
        let change = change.expect("registers are serializable");
        if keep(&mut self.registers, key, register) {
            self.last += 1;
            self.appended.push(Entry {
                id: LogId::new(TERM, self.last),
                payload: Payload::Command(Opaque::from(change)),
            });
        }
        self.send(from, operation, Body::Stored);
    }

    /// Takes a snapshot of the registers if they have changed since the last one.
    fn take_snapshot(&mut self) {
        if self.last == self.snapshot_index {
            return;
        }
        let state = postcard::to_stdvec(&self.registers);
        let state = state.expect("registers are serializable");
        self.durability.compacted(Snapshot {
            last: LogId::new(TERM, self.last),
            members: Members::default(),
            state: Opaque::from(state),
        });
    }

    /// Returns the next batch to persist, or `None` if nothing has changed.
    pub(super) fn take_batch(&mut self) -> Option<Batch> {
        let hard_state = HardState {
            term: TERM,
            vote: None,
        };
        if self.wants_snapshot && self.appended.is_empty() && !self.durability.has_snapshot() {
            self.wants_snapshot = false;
            self.take_snapshot();
        }
        let append = mem::take(&mut self.appended);
        let batch = self.durability.hand_out(self.last, append, hard_state)?;
        if let Some(snapshot) = &batch.snapshot {
            self.snapshot_index = snapshot.last.index;
        } else if self.last - self.snapshot_index >= self.config.snapshot_entries {
            // The snapshot includes this batch's updates, so it must go into a later batch.
            self.take_snapshot();
        }
        Some(batch)
    }
}
