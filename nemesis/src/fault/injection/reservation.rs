//! Reservations: a fault has its nodes to itself from before its lever is pulled until they serve
//! again.
//!
//! A schedule keeps faults of one node's process apart, by the times that are planned. A node may
//! take longer to come back, and who leads is known only then: so whoever comes next asks here, and
//! keeps the distance from when they were back.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::{Duration, Instant},
};

use crate::{fault::PlannedFault, node::Node, sync::lock};

/// As long at most is a node that is back left alone, where that was planned.
const REST_MS: u64 = 2000;

/// Which fault has each node, or had it last.
#[derive(Debug, Default)]
pub(crate) struct NodeReservations(Mutex<BTreeMap<Node, Reservation>>);

#[derive(Debug, Clone, Copy)]
struct Reservation {
    fault: u32,
    /// When it was to heal.
    heal_ms: u64,
    /// Since when it serves again.
    released: Option<Instant>,
}

/// A node that another fault has, or had until just now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReservedNode {
    pub(crate) node: Node,
    /// That fault.
    pub(crate) fault: u32,
}

/// One fault's reservations, until this is dropped.
pub(crate) struct ReservationGuard<'a> {
    reservations: &'a NodeReservations,
    fault: u32,
}

impl Reservation {
    /// Whether a fault that is due then has to leave the node alone.
    fn blocks(&self, at_ms: u64) -> bool {
        let distance = at_ms.saturating_sub(self.heal_ms).min(REST_MS);
        let distance = Duration::from_millis(distance);
        self.released
            .is_none_or(|released| released.elapsed() < distance)
    }
}

impl NodeReservations {
    /// Reserves all of these nodes for a fault, unless another one has any.
    pub(crate) fn reserve(
        &self,
        nodes: &BTreeSet<Node>,
        planned: &PlannedFault,
    ) -> Result<ReservationGuard<'_>, ReservedNode> {
        let mut reservations = lock(&self.0);
        if let Some(reserved) = first_reserved(&reservations, planned, |node| nodes.contains(&node))
        {
            return Err(reserved);
        }
        let reservation = Reservation {
            fault: planned.id,
            heal_ms: planned.heal_ms(),
            released: None,
        };
        reservations.extend(nodes.iter().map(|node| (*node, reservation)));
        let fault = planned.id;
        Ok(ReservationGuard {
            reservations: self,
            fault,
        })
    }

    /// Any node that another fault has.
    pub(crate) fn any_reserved(&self, planned: &PlannedFault) -> Option<ReservedNode> {
        first_reserved(&lock(&self.0), planned, |_| true)
    }

    /// Whether faults other than this one have every one of these.
    pub(crate) fn all_reserved(&self, nodes: &BTreeSet<Node>, but: u32) -> bool {
        let reservations = lock(&self.0);
        let is_away = |node| {
            let reservation: Option<&Reservation> = reservations.get(node);
            reservation.is_some_and(|reservation| {
                reservation.released.is_none() && reservation.fault != but
            })
        };
        !nodes.is_empty() && nodes.iter().all(is_away)
    }
}

fn first_reserved(
    reservations: &BTreeMap<Node, Reservation>,
    planned: &PlannedFault,
    is_meant: impl Fn(Node) -> bool,
) -> Option<ReservedNode> {
    let mut reservations = reservations.iter().filter(|(node, _)| is_meant(**node));
    let reserved = reservations.find(|(_, reservation)| reservation.blocks(planned.at_ms));
    reserved.map(|(node, reservation)| ReservedNode {
        node: *node,
        fault: reservation.fault,
    })
}

impl Drop for ReservationGuard<'_> {
    fn drop(&mut self) {
        let mut reservations = lock(&self.reservations.0);
        let ours = reservations
            .values_mut()
            .filter(|reservation| reservation.fault == self.fault);
        ours.for_each(|reservation| reservation.released = Some(Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u16]) -> BTreeSet<Node> {
        numbers.iter().copied().map(Node).collect()
    }

    fn planned(id: u32, at_ms: u64) -> PlannedFault {
        PlannedFault {
            id,
            at_ms,
            for_ms: 1000,
            fault: "kill leader".parse().unwrap(),
        }
    }

    #[test]
    fn a_node_is_in_the_hands_of_one_fault_at_a_time() {
        let (reservations, next) = (NodeReservations::default(), planned(3, 500));
        let first = reservations
            .reserve(&nodes(&[1, 2]), &planned(1, 0))
            .ok()
            .unwrap();
        let reserved = |node, fault| {
            Some(ReservedNode {
                node: Node(node),
                fault,
            })
        };
        assert_eq!(
            reservations.reserve(&nodes(&[2, 3]), &next).err(),
            reserved(2, 1),
            "all or none"
        );
        let second = reservations
            .reserve(&nodes(&[3]), &planned(2, 500))
            .ok()
            .unwrap();
        assert!(reservations.all_reserved(&nodes(&[1, 3]), 9));
        assert!(
            !reservations.all_reserved(&nodes(&[1, 3]), 2)
                && !reservations.all_reserved(&nodes(&[1, 4]), 9)
        );
        assert!(!reservations.all_reserved(&nodes(&[]), 9));
        drop(first);
        assert_eq!(reservations.any_reserved(&next), reserved(3, 2));
        assert!(reservations.reserve(&nodes(&[1, 2]), &next).is_ok());
        drop(second);
        assert_eq!(reservations.any_reserved(&next), None);
    }

    #[test]
    fn the_distance_that_was_planned_counts_from_when_a_node_is_back() {
        let reservations = NodeReservations::default();
        drop(reservations.reserve(&nodes(&[1]), &planned(1, 0)).ok());
        assert_eq!(
            reservations.any_reserved(&planned(2, 1000)),
            None,
            "none was planned"
        );
        assert!(reservations.any_reserved(&planned(2, 999_000)).is_some());
    }
}
