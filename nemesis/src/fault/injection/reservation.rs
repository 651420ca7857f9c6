//! Node reservations. A fault that may stop a process has exclusive use of its nodes from just
//! before injection until they serve again.
//!
//! The planner keeps such faults on the same node apart, but only by their planned times. A node
//! may recover more slowly than planned, and the leader is not known until run time. The next fault
//! therefore waits for the reservation to be released, and then for a *rest period*: the gap that
//! the schedule has between the two faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::{Duration, Instant},
};

use crate::{fault::ScheduledFault, node::Node, sync::lock, trigger::Trigger};

/// The longest rest period.
const REST_MS: u64 = 2000;

/// The current or most recent reservation of each node.
#[derive(Debug, Default)]
pub(crate) struct NodeReservations(Mutex<BTreeMap<Node, Reservation>>);

#[derive(Debug, Clone, Copy)]
struct Reservation {
    fault: u32,
    /// The fault's planned healing time, in milliseconds from the start of the schedule.
    heal_ms: u64,
    /// The time at which the fault released the node, or `None` while it holds it.
    released: Option<Instant>,
    /// Whether the fault leaves the node running until its trigger fires.
    is_triggered: bool,
}

/// A node that another fault holds or has only just released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReservedNode {
    pub(crate) node: Node,
    /// The id of the fault that reserved the node.
    pub(crate) fault: u32,
}

/// A guard that releases one fault's reservations when dropped.
pub(crate) struct ReservationGuard<'a> {
    reservations: &'a NodeReservations,
    fault: u32,
}

impl Reservation {
    /// Returns true if this reservation blocks the fault `next`.
    fn blocks(&self, next: &ScheduledFault) -> bool {
        let gap_ms = match next.fault.trigger {
            // `next` must follow the event that it waited for immediately, so it gets no rest.
            Some(Trigger::Event(..)) => 0,
            _ => next.at_ms.saturating_sub(self.heal_ms).min(REST_MS),
        };
        let gap = Duration::from_millis(gap_ms);
        self.released
            .is_none_or(|released| released.elapsed() < gap)
    }
}

impl NodeReservations {
    /// Reserves all of `nodes` for `planned`. If any of them is blocked, reserves none and returns
    /// that node.
    pub(crate) fn reserve(
        &self,
        nodes: &BTreeSet<Node>,
        planned: &ScheduledFault,
    ) -> Result<ReservationGuard<'_>, ReservedNode> {
        let mut reservations = lock(&self.0);
        let is_wanted = |node| nodes.contains(&node);
        if let Some(reserved) = first_reserved(&reservations, planned, is_wanted) {
            return Err(reserved);
        }

        let reservation = Reservation {
            fault: planned.id,
            heal_ms: planned.heal_ms(),
            released: None,
            is_triggered: planned.fault.trigger.is_some(),
        };
        reservations.extend(nodes.iter().map(|node| (*node, reservation)));
        Ok(ReservationGuard {
            reservations: self,
            fault: planned.id,
        })
    }

    /// Ends the rest periods of all released nodes, because the cluster is known to have recovered.
    /// A leftover rest could otherwise delay only one of several faults that are meant to overlap.
    pub(crate) fn end_rests(&self) {
        lock(&self.0).retain(|_, reservation| reservation.released.is_none());
    }

    /// Returns true if a fault with a trigger holds one of `nodes`. An admin or custom command must
    /// not wait for such a fault, because the command may be what fires the trigger.
    pub(crate) fn has_triggered(&self, nodes: &BTreeSet<Node>) -> bool {
        let reservations = lock(&self.0);
        let mut held = nodes.iter().filter_map(|node| reservations.get(node));
        held.any(|reservation| reservation.is_triggered && reservation.released.is_none())
    }

    /// Returns a node whose reservation blocks `planned`, if there is one.
    pub(crate) fn any_reserved(&self, planned: &ScheduledFault) -> Option<ReservedNode> {
        first_reserved(&lock(&self.0), planned, |_| true)
    }

    /// Returns true if `nodes` is nonempty and faults other than `except` hold all of them.
    pub(crate) fn all_reserved(&self, nodes: &BTreeSet<Node>, except: u32) -> bool {
        let reservations = lock(&self.0);
        let is_held = |node| {
            let reservation: Option<&Reservation> = reservations.get(node);
            reservation.is_some_and(|held| held.released.is_none() && held.fault != except)
        };
        !nodes.is_empty() && nodes.iter().all(is_held)
    }
}

/// Returns the first node that `is_candidate` accepts and whose reservation blocks `planned`.
fn first_reserved(
    reservations: &BTreeMap<Node, Reservation>,
    planned: &ScheduledFault,
    is_candidate: impl Fn(Node) -> bool,
) -> Option<ReservedNode> {
    let mut reservations = reservations.iter().filter(|(node, _)| is_candidate(**node));
    let reserved = reservations.find(|(_, reservation)| reservation.blocks(planned));
    reserved.map(|(node, reservation)| ReservedNode {
        node: *node,
        fault: reservation.fault,
    })
}

impl Drop for ReservationGuard<'_> {
    fn drop(&mut self) {
        let mut reservations = lock(&self.reservations.0);
        for reservation in reservations.values_mut() {
            if reservation.fault == self.fault {
                reservation.released = Some(Instant::now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u16]) -> BTreeSet<Node> {
        numbers.iter().copied().map(Node).collect()
    }

    fn planned(id: u32, at_ms: u64) -> ScheduledFault {
        ScheduledFault::of(id, at_ms, 1000, "kill leader")
    }

    #[test]
    fn node_has_one_reservation_at_a_time() {
        let reservations = NodeReservations::default();
        let next = planned(3, 500);
        let reserve = |numbers, fault| reservations.reserve(&nodes(numbers), &fault);
        let first = reserve(&[1, 2], planned(1, 0)).ok().unwrap();
        let reserved = |node, fault| Some(ReservedNode { node, fault });
        // A reservation is all or nothing.
        assert_eq!(reserve(&[2, 3], next.clone()).err(), reserved(Node(2), 1));
        let second = reserve(&[3], planned(2, 500)).ok().unwrap();
        assert!(reservations.all_reserved(&nodes(&[1, 3]), 9));
        assert!(
            !reservations.all_reserved(&nodes(&[1, 3]), 2)
                && !reservations.all_reserved(&nodes(&[1, 4]), 9)
        );
        assert!(!reservations.all_reserved(&nodes(&[]), 9));
        drop(first);
        assert_eq!(reservations.any_reserved(&next), reserved(Node(3), 2));
        assert!(reservations.reserve(&nodes(&[1, 2]), &next).is_ok());
        drop(second);
        assert_eq!(reservations.any_reserved(&next), None);
    }

    #[test]
    fn fault_at_an_event_does_not_wait_for_the_gap() {
        let reservations = NodeReservations::default();
        let mut next = planned(2, 3000);
        let held = reservations.reserve(&nodes(&[1]), &planned(1, 0)).ok();
        next.fault = "pause n1 on log saved".parse().unwrap();
        assert!(reservations.any_reserved(&next).is_some());
        drop(held);
        assert_eq!(reservations.any_reserved(&next), None);
        assert!(reservations.any_reserved(&planned(2, 3000)).is_some());
    }

    #[test]
    fn planned_gap_starts_when_node_is_released() {
        let reservations = NodeReservations::default();
        drop(reservations.reserve(&nodes(&[1]), &planned(1, 0)).ok());
        assert_eq!(
            reservations.any_reserved(&planned(2, 1000)),
            None,
            "no gap was planned"
        );
        assert!(reservations.any_reserved(&planned(2, 999_000)).is_some());
    }
}
