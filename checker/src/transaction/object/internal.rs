//! Checks each transaction for internal consistency.
//!
//! After a transaction has read an object or written a register, its later reads must return the
//! same state plus its own writes. This holds in every serial order, because no other transaction
//! runs in between. Only the first read reveals the writes of other transactions. If the reader had
//! already appended to a list, only the part of the list before its own elements does.

use super::super::Elements;
use super::super::describe::Describer;
use super::super::facts::{Difference, KeyAnomaly};
use super::super::log::ObservedValue;
use super::super::versions::Version;
use super::{ExternalRead, NONE, ObjectHistory};

/// The accesses to one object by the transaction that is being gathered.
#[derive(Default)]
pub(super) struct OwnAccesses {
    /// The log index of that transaction.
    index: Option<u32>,
    /// The result of its last read.
    read: Option<ObservedValue>,
    /// The values that it has written since that read.
    pub(super) written: Vec<i64>,
}

/// The earlier steps of a transaction that one of its reads contradicts.
pub(super) struct Contradiction {
    earlier_read: Option<ObservedValue>,
    written: Vec<i64>,
}

impl Contradiction {
    /// Returns the facts about the contradictory `read` of the object with the number `object`.
    pub(super) fn describe(
        &self,
        describer: Describer<'_>,
        object: u32,
        read: ObservedValue,
    ) -> KeyAnomaly {
        let written = self.written.last().map(|last| match read {
            ObservedValue::List(_) => describer.list(&Elements::from(&self.written[..])),
            ObservedValue::Value(_) => describer.register(Some(*last)),
        });
        KeyAnomaly::InternalRead {
            earlier_read: self
                .earlier_read
                .map(|earlier| describer.observed(object, earlier)),
            written,
            read: describer.observed(object, read),
            difference: self.difference(describer, object, read),
        }
    }

    /// Compares a `read` of a list with the earlier read followed by the appends since then.
    fn difference(
        &self,
        describer: Describer<'_>,
        object: u32,
        read: ObservedValue,
    ) -> Option<Difference> {
        let (ObservedValue::List(read), ObservedValue::List(earlier)) = (read, self.earlier_read?)
        else {
            return None;
        };
        let versions = describer.log.versions(object);
        let earlier = versions.elements(earlier);
        let expected = earlier.iter().chain(self.written.iter().copied());
        describer.difference(&versions.elements(read), &expected.collect())
    }
}

impl ObjectHistory<'_> {
    /// Returns the accesses of the transaction at `index`, discarding those of the previous one.
    pub(super) fn own_accesses_of(&mut self, index: u32) -> &mut OwnAccesses {
        let own = &mut self.own_accesses;
        if own.index != Some(index) {
            own.index = Some(index);
            own.read = None;
            own.written.clear();
        }
        own
    }

    /// Checks a read of a list by the transaction at `index`, and records it if it is external.
    pub(super) fn add_list_read(&mut self, index: u32, seen: Version) -> Result<(), Contradiction> {
        let own = self.own_accesses_of(index);
        let before = match own.read.replace(ObservedValue::List(seen)) {
            Some(ObservedValue::List(before)) => Some(before),
            _ => None,
        };
        let written = std::mem::take(&mut own.written);
        match (before, written.len()) {
            (None, 0) => {}
            (Some(before), 0) if before == seen => {}
            _ => self.check_own_appends(before, &written, seen)?,
        }
        if before.is_none() {
            self.push_external_read(index, written.len(), NONE, seen.to_bytes());
        }
        Ok(())
    }

    /// Checks that `seen` is `earlier_read` followed by `written`. Without an earlier read, checks
    /// only that `seen` ends with `written`.
    fn check_own_appends(
        &self,
        earlier_read: Option<Version>,
        written: &[i64],
        seen: Version,
    ) -> Result<(), Contradiction> {
        let seen = self.versions().elements(seen);
        let before = earlier_read.map(|before| self.versions().elements(before));
        let kept = match &before {
            None => seen.len().saturating_sub(written.len()),
            Some(before) => before.len(),
        };
        let base = before.as_ref().unwrap_or(&seen).iter().take(kept);
        if base.chain(written.iter().copied()).eq(seen.iter()) {
            return Ok(());
        }
        Err(Contradiction {
            earlier_read: earlier_read.map(ObservedValue::List),
            written: written.to_vec(),
        })
    }

    /// Checks a read of a register by the transaction at `index`, and records it if it is external.
    pub(super) fn add_register_read(
        &mut self,
        index: u32,
        seen: Option<i64>,
    ) -> Result<(), Contradiction> {
        let own = self.own_accesses_of(index);
        let written = own.written.last().copied();
        own.written.clear();
        let earlier_read = own.read.replace(ObservedValue::Value(seen));
        let earlier_read = earlier_read.filter(|_| written.is_none());
        let written_value = written.map(|value| ObservedValue::Value(Some(value)));
        let Some(expected) = written_value.or(earlier_read) else {
            let value = seen.unwrap_or_default().to_le_bytes();
            self.push_external_read(index, 0, u32::from(seen.is_some()), value);
            return Ok(());
        };
        if expected == ObservedValue::Value(seen) {
            return Ok(());
        }
        if !self.writes_of(index).any(|it| Some(self.value(it)) == seen) {
            self.changed_reads.push((index, seen));
        }
        Err(Contradiction {
            earlier_read,
            written: Vec::from_iter(written),
        })
    }

    fn push_external_read(&mut self, reader: u32, own: usize, length: u32, seen: [u8; 8]) {
        let own = u32::try_from(own).expect("a transaction appends fewer than 2^32 elements");
        self.reads.push(ExternalRead {
            reader,
            own,
            length,
            seen,
        });
    }
}
