//! Fake disks, on which every damage changes one byte.

use std::{collections::BTreeMap, sync::Mutex};

use ordeal_nemesis::{
    Damage, DiskFaultKind, Keep, Node,
    disk::{DiskError, DiskFaultId, Disks},
    proof::{Damaged, Lost},
};

use super::BROKEN;

/// A pseudo-call for a disk fault that no request hits and that cannot be healed.
pub(crate) const IDLE_DISK: &str = "an idle disk that cannot be healed";

pub(crate) struct FakeDisks<F> {
    faults: Mutex<BTreeMap<DiskFaultId, DiskFaultKind>>,
    /// The name of a call that fails.
    failing: &'static str,
    /// Returns true if a request has hit a fault of the given kind.
    is_hit: F,
}

impl<F> FakeDisks<F> {
    pub(crate) fn new(failing: &'static str, is_hit: F) -> Self {
        Self {
            faults: Mutex::default(),
            failing,
            is_hit,
        }
    }

    fn call(&self, call: &'static str) -> Result<(), DiskError> {
        if self.failing != call {
            return Ok(());
        }
        let (what, why) = (call.to_owned(), BROKEN);
        Err(DiskError::Unsupported { what, why })
    }
}

impl<F: Fn(DiskFaultKind) -> bool + Send + Sync> Disks for FakeDisks<F> {
    fn remember(&self) {}

    fn lose_power(&self, _: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        self.call("lose_power")?;
        Ok(Lost::default())
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        self.call("install")?;
        let id = DiskFaultId(node.0.into());
        self.faults.lock().unwrap().insert(id, kind);
        Ok(id)
    }

    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        Ok((self.is_hit)(self.faults.lock().unwrap()[&id]).into())
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        self.call("heal disk")?;
        self.call(IDLE_DISK)?;
        Ok((self.is_hit)(self.faults.lock().unwrap().remove(&id).unwrap()).into())
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        self.faults.lock().unwrap().keys().copied().collect()
    }

    fn damage(&self, _: Node, _: Damage, _: u64) -> Result<Damaged, DiskError> {
        self.call("damage")?;
        Ok(Damaged {
            bytes: 1,
            files: ["log".to_owned()].into(),
        })
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        self.call("repair")
    }
}
