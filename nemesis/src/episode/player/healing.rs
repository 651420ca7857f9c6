//! The player's heals.

use super::{Flow, Open, Player};
use crate::{
    fault::{CommandTarget, FaultAction},
    scenario::Action,
};

impl Player<'_> {
    /// Heals the faults that `select` accepts if one of them changed the members. Only the cluster
    /// can undo such a fault, so it owes service meanwhile, whichever members it has.
    pub(super) fn restore_members(&mut self, select: impl Fn(&Open) -> bool) -> Flow {
        let (mut ids, mut has_change) = (Vec::new(), false);
        for open in self.open.iter_mut().filter(|it| select(it)) {
            ids.push(open.id);
            if let FaultAction::Member(change) = &mut open.fault.action {
                // Healing reconnects an isolated leader at once.
                (change.asked, has_change) = (CommandTarget::Leader, true);
            }
        }
        if !has_change {
            return Ok(());
        }
        self.cluster.perform(Action::Heal(ids.clone()));
        let have_ended =
            |it: &mut Self| ids.iter().all(|id| it.cluster.fault(*id).healed.is_some());
        while !have_ended(self) {
            self.tick()?;
            self.await_service(have_ended)?;
        }
        // A heal can give up before the bound has passed.
        if ids
            .iter()
            .any(|id| self.cluster.fault(*id).healed == Some(false))
        {
            self.mark();
            self.await_owed_service()?;
        }
        Ok(())
    }

    /// Heals the faults that `select` accepts, all at once.
    pub(super) fn heal(&mut self, select: impl Fn(&Open) -> bool) -> Flow {
        let ids = Vec::from_iter(self.open.iter().filter(|it| select(it)).map(|it| it.id));
        if ids.is_empty() {
            return Ok(());
        }
        self.cluster.perform(Action::Heal(ids));
        self.await_ends(select)?;
        self.mark();
        Ok(())
    }
}
