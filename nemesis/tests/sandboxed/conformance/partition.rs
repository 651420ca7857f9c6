//! Partitions of every shape, measured with one datagram per directed edge before, during and after
//! the fault.

use ordeal_nemesis::{Edge, Endpoint, Grudge, Node, network::NetworkError, sandbox::Sandbox};

use crate::support::{
    backend::Backend,
    probes::{Probes, grudge_of, set},
};

pub(crate) fn partition_blocks_exactly_its_edges(sandbox: &Sandbox, backend: Backend) {
    let network = backend.create(sandbox, 5);
    let mut probes = Probes::new(&*network);
    probes.assert_blocked(&Grudge::default(), "without a partition");
    for grudge in [
        grudge_of("halves n1 n2 | n3 n4 n5"),
        grudge_of("isolate n3"),
        grudge_of("isolate leaders"),
        grudge_of("ring n3 n1 n5 n2 n4"),
        grudge_of("bridge n1 n2 | n3 | n4 n5"),
        grudge_of("one-way n1 -> n2"),
        grudge_of("one-way n2 n4 -> n1 n3 n5"),
        grudge_of("clients n1 n5"),
        grudge_of("cut n1 -> n2 n3, n4 | clients"),
        Grudge::from_iter([
            Edge::new(Endpoint::Clients, Node(2)),
            Edge::new(Node(4), Endpoint::Clients),
        ]),
    ] {
        let cut = network.cut(&grudge).unwrap();
        probes.assert_blocked(&grudge, &format!("with partition {grudge}"));
        // One datagram was sent over each blocked edge, so each counter must be exactly 1.
        let dropped = network.heal(cut).unwrap();
        assert_eq!(dropped.packets.len(), grudge.len());
        let exact = dropped.packets.values().all(|packets| *packets == 1);
        assert!(exact, "{dropped:?}");
        probes.assert_blocked(&Grudge::default(), &format!("after healing {grudge}"));
    }
    assert!(network.cuts().is_empty());
}

pub(crate) fn overlapping_partitions_block_the_union(sandbox: &Sandbox, backend: Backend) {
    let network = backend.create(sandbox, 4);
    let mut probes = Probes::new(&*network);
    let isolate = Grudge::isolate(Node(1), 4);
    let one_way = Grudge::one_way(&set(&[1, 2]), &set(&[3]));
    let union: Grudge = isolate.edges().chain(one_way.edges()).collect();
    let first = network.cut(&isolate).unwrap();
    let second = network.cut(&one_way).unwrap();
    probes.assert_blocked(&union, "both");
    let in_both = Edge::new(Node(1), Node(3));
    // Each partition counts a packet that both block.
    for cut in [first, second] {
        assert_eq!(network.dropped(cut).unwrap().packets[&in_both], 1);
    }
    assert_eq!(network.heal(first).unwrap().packets[&in_both], 1);
    probes.assert_blocked(&one_way, "the second alone");
    assert_eq!(network.cuts(), [second]);
    network.heal(second).unwrap();
    probes.assert_blocked(&Grudge::default(), "none");
    assert!(matches!(network.heal(second), Err(NetworkError::NoSuchCut(cut)) if cut == second));
}
