//! Injection of membership changes. A change is confirmed when a leader reports the new
//! configuration as committed.
//!
//! ```text
//!   original members ──admin commands──▶ new members ──healing──▶ original members
//!                            └ after each command, poll the leader for its configuration
//! ```
//!
//! The leader can change during a membership change, and the change can be lost with it. The
//! injector therefore keeps no record of earlier commands and derives each command from the current
//! leader's status.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{CommandTarget, MemberFault, backlog::Backlog, strategy::ChangeStrategy};
use crate::{
    backend::{Admin, AdminCommand, NodeStatus},
    fault::{
        injection::{Abort, FaultResult, Injection},
        partition::injection::{heal, nodes},
    },
    grudge::Grudge,
    network::NetworkError,
    node::Node,
    proof::{Confirmation, FaultEffect, Members},
    text::spaced,
};

/// The interval between polls of a pending change. Each poll sends a request to one node.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A membership change that no leader committed in time.
struct UncommittedChange {
    /// Whether any command may have been accepted.
    may_have_begun: bool,
    /// The outcome of the last attempt.
    reason: String,
}

impl Injection<'_> {
    pub(crate) fn reconfigure(&mut self, old: &BTreeSet<Node>, fault: &MemberFault) -> FaultResult {
        let new = &fault.joining();
        let asked = fault.asked;
        let admin = self.admin()?;
        let original = self.original_members();
        let wanted = &(&original - old) | new;
        if wanted == original {
            return Err(Abort::skipped("the membership would not change"));
        }
        if asked == CommandTarget::Isolated {
            return self.send_to_isolated_leader(admin, |leader| {
                // The isolated leader receives the command, so it always stays a member.
                let voters = &wanted | &BTreeSet::from([leader]);
                (voters != original).then_some(AdminCommand::Change(voters))
            });
        }
        let action = format!(
            "change membership from {} to {}",
            spaced(&original),
            spaced(&wanted)
        );
        self.injecting((old | new).iter().copied().collect(), Vec::new(), &action);
        let before = self.await_settled_members(admin)?;
        let proof = |during, after| Confirmation::Members {
            before: before.clone(),
            during,
            after,
        };
        self.mark_active();
        let change = self.change_to(admin, &wanted, &|_| false, &|| self.is_overdue());
        if let Ok(during) = &change {
            self.installed(&proof(during.clone(), None));
        }
        self.await_healing();
        let is_pending = change.as_ref().is_err_and(|error| error.may_have_begun);
        let restored = self.restore_members(admin, &|_| is_pending);
        let healed = restored.is_ok();
        // A removed node cannot serve before it is a member again.
        self.extend_window();
        let effect = match (change, restored) {
            (Ok(during), Ok(after)) => FaultEffect::Installed(proof(during, Some(after))),
            (Ok(during), Err(reason)) => {
                FaultEffect::Indeterminate(format!("{}; {reason}", proof(during, None)))
            }
            (Err(change), Ok(_)) if !change.may_have_begun => FaultEffect::NoEffect(change.reason),
            (Err(change), Ok(_)) => FaultEffect::Indeterminate(change.reason),
            (Err(change), Err(restore_error)) => {
                FaultEffect::Indeterminate(format!("{}; {restore_error}", change.reason))
            }
        };
        Ok((effect, healed))
    }

    /// Partitions the leader from all other nodes and sends it the command that `command` returns
    /// for it. Healing removes the partition and, after a membership change, restores the original
    /// members. The fault is confirmed if the leader accepted the command and the partition dropped
    /// packets.
    pub(super) fn send_to_isolated_leader(
        &mut self,
        admin: &dyn Admin,
        command: impl FnOnce(Node) -> Option<AdminCommand>,
    ) -> FaultResult {
        let network = self.network()?;
        let leader = *self.find_leaders().first().ok_or_else(Abort::no_leader)?;
        let Some(command) = command(leader) else {
            let reason = format!("the command would change nothing while {leader} is the leader");
            return Err(Abort::skipped(reason));
        };
        let grudge = Grudge::isolate(leader, self.node_count());
        let action = format!("isolate {leader} and send it `{command}`");
        self.injecting(nodes(grudge.edges()), grudge.edges().collect(), &action);
        let cut = network.cut(&grudge).map_err(|error| Abort {
            healed: !matches!(error, NetworkError::Half { .. }),
            ..Abort::failed(format!("failed to install the partition: {error}"))
        })?;
        self.mark_active();
        let reply = admin.order(leader, &command);
        let is_change = matches!(command, AdminCommand::Change(_));
        if is_change && reply.is_ok() {
            // Act like an operator who sees a change hang, and try to revert it. A correct leader
            // rejects this, but the response says nothing about the fault, and healing requests the
            // same membership.
            drop(admin.order(leader, &AdminCommand::Change(self.original_members())));
        }
        self.await_healing();
        let dropped = heal(network, cut, &grudge);
        let after = is_change.then(|| self.restore_members(admin, &|node| node == leader));
        let after = after.transpose();
        let (dropped, healed) = dropped.map_err(|abort| Abort {
            healed: abort.healed && after.is_ok(),
            ..abort
        })?;
        let after = after.map_err(Abort::unhealed)?;
        let effect = match reply {
            Ok(()) if dropped.total() > 0 => FaultEffect::Installed(Confirmation::AskedAlone {
                node: leader,
                order: command.to_string(),
                dropped,
                after,
            }),
            Ok(()) => FaultEffect::NoEffect("the partition dropped no packets".to_owned()),
            Err(error) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
            Err(error) => FaultEffect::Indeterminate(error.to_string()),
        };
        Ok((effect, healed))
    }

    /// Returns the members that the cluster started with.
    pub(super) fn original_members(&self) -> BTreeSet<Node> {
        let members = self.driver.model.topology.members(Some(self.group()));
        members.into_iter().collect()
    }

    /// Returns true if, within `time`, a leader reports voters other than the original members or
    /// a change in progress. While no leader responds, waits for at most the leader timeout.
    pub(crate) fn sees_other_voters(&self, admin: &dyn Admin, time: Duration) -> bool {
        let started = Instant::now();
        loop {
            let limit = match self.leader_status(admin) {
                Ok((_, status))
                    if status.is_settled && status.voters == self.original_members() =>
                {
                    time
                }
                Ok(_) => return true,
                Err(_) => time.max(self.driver.timeouts.leader),
            };
            if started.elapsed() >= limit || self.driver.observer.is_abandoned() {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Restores the original members through the current leader. The timeout is longer than a
    /// fault's duration, because other active faults may block the change. `may_hide_change` says
    /// whether a node's log may have a change that nobody has seen take effect.
    pub(crate) fn restore_members(
        &self,
        admin: &dyn Admin,
        may_hide_change: &dyn Fn(Node) -> bool,
    ) -> Result<Members, String> {
        self.restore_members_from(Instant::now(), admin, may_hide_change)
    }

    /// Restores the original members, with a timeout that counts from `start`.
    pub(super) fn restore_members_from(
        &self,
        start: Instant,
        admin: &dyn Admin,
        may_hide_change: &dyn Fn(Node) -> bool,
    ) -> Result<Members, String> {
        let driver = self.driver;
        let is_hopeless = || {
            driver.is_overdue(start, driver.timeouts.members)
                || driver.observer.is_dead()
                || driver.observer.is_abandoned()
        };
        let original = self.original_members();
        let restored = self.change_to(admin, &original, may_hide_change, &is_hopeless);
        let members = restored.map_err(|change| {
            format!("failed to restore the original members: {}", change.reason)
        })?;
        for member in original {
            admin.restart_if_left(member);
            admin.confirm_voter(member);
        }
        Ok(members)
    }

    /// Returns the committed membership as reported by the leader, waiting for any pending change.
    fn await_settled_members(&self, admin: &dyn Admin) -> Result<Members, Abort> {
        let mut reason = Abort::no_leader();
        loop {
            match self.leader_status(admin) {
                Ok((leader, status)) if status.is_settled => {
                    return Ok(members_of(leader, &status));
                }
                Ok((leader, _)) => {
                    reason = Abort::skipped(format!(
                        "a membership change is already in progress on {leader}"
                    ));
                }
                Err(abort) => reason = abort.unwrap_or(reason),
            }
            if self.is_overdue() {
                return Err(reason);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends commands to the current leader until exactly `wanted` are the committed voters, or
    /// until `has_expired` returns true. If `may_hide_change` is true for a leader, its status is
    /// trusted only after it has applied its [`Backlog`].
    fn change_to(
        &self,
        admin: &dyn Admin,
        wanted: &BTreeSet<Node>,
        may_hide_change: &dyn Fn(Node) -> bool,
        has_expired: &dyn Fn() -> bool,
    ) -> Result<Members, UncommittedChange> {
        let mut strategy = ChangeStrategy::default();
        let mut may_have_begun = false;
        let mut reason = "no leader was found".to_owned();
        let mut backlog = Backlog::new(self.driver.timeouts.leader);
        loop {
            match self.leader_status(admin) {
                Ok((leader, status))
                    if status.is_settled
                        && (!may_hide_change(leader)
                            || backlog.is_applied(leader, &status, Instant::now())) =>
                {
                    let Some(command) = strategy.next(leader, &status, wanted, admin) else {
                        return Ok(members_of(leader, &status));
                    };
                    // Each command would block until its timeout.
                    if self.driver.observer.is_abandoned() {
                        return Err(UncommittedChange {
                            may_have_begun,
                            reason: "the cluster had stopped serving".to_owned(),
                        });
                    }
                    match admin.order(leader, &command) {
                        Ok(()) => {
                            may_have_begun = true;
                            reason = format!(
                                "{leader} accepted `{command}` but did not commit it in time"
                            );
                        }
                        Err(error) => {
                            may_have_begun |= !error.is_refusal();
                            strategy.refused(&command, &error);
                            reason = error.to_string();
                        }
                    }
                }
                Ok((leader, _)) => reason = format!("{leader} did not commit the change in time"),
                Err(abort) => reason = abort.map_or(reason, |abort| abort.reason),
            }
            if has_expired() {
                return Err(UncommittedChange {
                    may_have_begun,
                    reason,
                });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the observed leader and its status, if that status confirms its leadership. Fails
    /// with `None` if no leader is observed, and with the reason otherwise.
    pub(super) fn leader_status(
        &self,
        admin: &dyn Admin,
    ) -> Result<(Node, NodeStatus), Option<Abort>> {
        let leader = self.current_leader().ok_or(None)?;
        match admin.standing(leader) {
            Ok(status) if status.leads => Ok((leader, status)),
            Ok(_) => {
                let reason = format!("{leader} is no longer the leader");
                Err(Some(Abort::skipped(reason)))
            }
            Err(error) => Err(Some(Abort::failed(error.to_string()))),
        }
    }
}

fn members_of(leader: Node, status: &NodeStatus) -> Members {
    Members {
        voters: status.voters.clone(),
        leader,
        term: status.term,
        index: status.members_index,
    }
}
