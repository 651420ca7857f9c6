//! A record of all entries that were observed in any log, and of all committed entries.

use super::super::{Broken, Invariant};
use super::{broken, slot};
use crate::raft::{Index, LogId, Payload, Raft, Term};

/// Returns true if the log of `raft` contains `id` or has been compacted past it. Compacted entries
/// are checked through the state hash instead.
pub(in super::super) fn holds(raft: &Raft, id: LogId) -> bool {
    let entry = raft.entries(id.index, id.index).first();
    id.index <= raft.base().index || entry.is_some_and(|entry| entry.id == id)
}

/// The union of all observed logs.
#[derive(Debug, Default)]
pub(super) struct KnownLog {
    /// All observed entries, by index. Each index has only a few.
    entries: Vec<Vec<KnownEntry>>,
    /// The committed entry at each index, with the term of the leader that committed it.
    committed: Vec<Option<(LogId, Term)>>,
}

#[derive(Debug)]
struct KnownEntry {
    id: LogId,
    /// The entry that precedes this one in the log.
    previous: LogId,
    payload: Payload,
}

impl KnownLog {
    /// Checks that each entry after `from` has the same payload and predecessor as on every other
    /// node. By induction, logs that share an entry are then identical up to it. Returns the last
    /// entry checked.
    pub(super) fn compare(&mut self, raft: &Raft, from: LogId) -> Result<LogId, Broken> {
        let mut previous = from;
        for entry in raft.entries(from.index + 1, Index::MAX) {
            let known = slot(&mut self.entries, entry.id.index);
            match known.iter().find(|known| known.id == entry.id) {
                None => known.push(KnownEntry {
                    id: entry.id,
                    previous,
                    payload: entry.payload.clone(),
                }),
                Some(known) if known.previous == previous && known.payload == entry.payload => {}
                Some(known) => {
                    let detail = format!(
                        "node {} has {entry} after {previous}, which conflicts with an entry \
                         with the same ID after {}",
                        raft.id(),
                        known.previous
                    );
                    return broken(Invariant::LogMatching, detail);
                }
            }
            previous = entry.id;
        }
        Ok(previous)
    }

    pub(super) fn committed(&self, index: Index) -> Option<LogId> {
        let index = usize::try_from(index).ok()?;
        let (id, _) = self.committed.get(index).copied().flatten()?;
        Some(id)
    }

    /// Records that the leader `raft` committed the entries after `from`, and checks that no other
    /// entry was committed at those indexes.
    pub(super) fn commit(&mut self, raft: &Raft, from: Index) -> Result<(), Broken> {
        for entry in raft.entries(from + 1, raft.commit()) {
            let known = slot(&mut self.committed, entry.id.index);
            let (first, _) = *known.get_or_insert((entry.id, raft.term()));
            if first != entry.id {
                let detail = format!("{} was committed at the same index as {first}", entry.id);
                return broken(Invariant::StateMachineSafety, detail);
            }
        }
        Ok(())
    }

    /// Checks that every entry after `from` that `raft` considers committed was committed by a
    /// leader. This includes the base of a compacted log.
    pub(super) fn check_committed(&self, raft: &Raft, from: Index) -> Result<(), Broken> {
        let base = raft.base();
        let begin = (base.index > from).then_some(base);
        let new = raft.entries(from + 1, raft.commit()).iter();
        for id in begin.into_iter().chain(new.map(|entry| entry.id)) {
            let known = self.committed(id.index);
            if known != Some(id) {
                let node = raft.id();
                let detail = format!(
                    "node {node} considers {id} committed, but the committed entry is {known:?}"
                );
                return broken(Invariant::StateMachineSafety, detail);
            }
        }
        Ok(())
    }

    /// Checks that the leader `raft` has every entry that was committed in an earlier term.
    pub(super) fn check_completeness(&self, raft: &Raft) -> Result<(), Broken> {
        let term = raft.term();
        let earlier = self.committed.iter().flatten();
        let mut earlier = earlier.filter(|(_, committed_in)| *committed_in < term);
        let Some(&(id, committed_in)) = earlier.find(|(id, _)| !holds(raft, *id)) else {
            return Ok(());
        };
        let leader = raft.id();
        let detail = format!(
            "leader {leader} of term {term} lacks {id}, which was committed in term {committed_in}"
        );
        broken(Invariant::LeaderCompleteness, detail)
    }
}
