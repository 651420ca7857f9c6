//! Executes `heal`.

use std::time::Duration;

use super::{
    Engine, OpenFault,
    injection::ACTION_TIMEOUT,
    outcome::{Break, Flow, Halt, Outcome},
    policy::Tempo,
};
use crate::{
    fault::{ActionSpec, CommandTarget},
    step::{EARLIER, Heal},
    text::joined,
};

impl Engine<'_> {
    /// Executes `heal`.
    pub(super) fn heal(&mut self, heal: &Heal) -> Outcome {
        let mut ids = self.faults_to_heal(heal);
        if self.tempo == Tempo::Verified {
            if *heal == Heal::All {
                ids.retain(|id| !self.cluster.fault(*id).has_finished());
            }
            self.heal_and_verify(&ids)?;
        } else {
            if *heal == Heal::All {
                self.await_owed_service()?;
                self.restore_members(&ids)?;
            }
            self.heal_faults(&ids)?;
        }
        if ids.is_empty() {
            return Ok("no active faults".to_owned());
        }
        Ok(joined(ids.iter().map(|id| format!("fault {id}")), ", "))
    }

    fn faults_to_heal(&self, heal: &Heal) -> Vec<u32> {
        let current_round = self.round;
        match heal {
            // The faults of an episode's setup outlast its rounds.
            Heal::All => self.open_ids(|open| open.round > 0 || current_round == 0),
            Heal::Named(name) if name == EARLIER && current_round > 0 => {
                self.open_ids(|open| (1..current_round).contains(&open.round))
            }
            Heal::Named(name) => Vec::from_iter(self.fault_named(name)),
        }
    }

    /// Returns the ids of the open faults that `select` accepts.
    pub(super) fn open_ids(&self, select: impl Fn(&OpenFault) -> bool) -> Vec<u32> {
        let selected = self.open.iter().filter(|open| select(open));
        selected.map(|open| open.id).collect()
    }

    fn have_finished(&self, ids: &[u32]) -> bool {
        ids.iter().all(|id| self.cluster.fault(*id).has_finished())
    }

    /// Heals the faults `ids` together. If one remains, the step is missed.
    fn heal_and_verify(&mut self, ids: &[u32]) -> Flow {
        let start_ns = self.now_ns();
        self.note_action();
        self.cluster.heal(ids);
        self.tick()?;
        for &id in ids {
            while !self.cluster.fault(id).has_finished() {
                if self.is_overdue(start_ns, ACTION_TIMEOUT) {
                    return Err(Break::Missed(format!("fault {id} was not healed in time")));
                }
                self.tick()?;
            }
            let status = self.cluster.fault(id);
            if status.is_unhealed() {
                return Err(Break::Missed(status.outcome));
            }
        }
        Ok(())
    }

    /// Heals the faults `ids` together. If one remains, the run halts.
    pub(super) fn heal_faults(&mut self, ids: &[u32]) -> Flow {
        if ids.is_empty() {
            return Ok(());
        }
        self.cluster.heal(ids);
        self.await_ends(ids)?;
        self.mark();
        Ok(())
    }

    /// Waits until the faults `ids`, which have their own timeouts, have finished. Then forgets all
    /// finished faults.
    pub(super) fn await_ends(&mut self, ids: &[u32]) -> Flow {
        self.until_deadline(Duration::MAX, |engine| engine.have_finished(ids))?;
        let mut is_any_unhealed = false;
        self.open.retain(|open| {
            let status = self.cluster.fault(open.id);
            is_any_unhealed |= status.is_unhealed();
            !status.has_finished()
        });
        if is_any_unhealed {
            return Err(Break::Halt(Halt::Unhealed));
        }
        Ok(())
    }

    /// Heals the faults `ids` if one of them changed the members. Only the cluster can undo such a
    /// fault, so it owes service meanwhile, whichever members it has.
    fn restore_members(&mut self, ids: &[u32]) -> Flow {
        let mut has_change = false;
        for open in self.open.iter_mut().filter(|open| ids.contains(&open.id)) {
            if let ActionSpec::Member(change) = &mut open.fault.action {
                // Healing reconnects an isolated leader immediately.
                change.asked = CommandTarget::Leader;
                has_change = true;
            } else if open.fault.is_proposal() {
                open.is_being_undone = true;
                has_change = true;
            }
        }
        if !has_change {
            return Ok(());
        }
        self.cluster.heal(ids);
        while !self.have_finished(ids) {
            self.tick()?;
            // The changed cluster may need a member that an earlier fault has made exit.
            self.cluster.revive();
            self.await_service(|engine| engine.have_finished(ids))?;
        }
        // A heal can give up before the bound has passed.
        if ids.iter().any(|id| self.cluster.fault(*id).is_unhealed()) {
            self.mark();
            self.await_owed_service()?;
        }
        Ok(())
    }
}
