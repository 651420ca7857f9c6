//! Power losses, as observed by the node's peers during the fault and by the node afterward.

use std::{io::ErrorKind, time::Duration};

use ordeal_nemesis::{Keep, Proof, disk::Disks, sandbox::Sandbox};

use super::probe::{SECTOR, on_disks};
use crate::support::{
    N1, N2, TIMEOUT,
    backend::Backend,
    connection::{Connection, dial},
    in_node, matched,
};

/// The time to wait for the FIN or RST that a kernel would send for a dead process.
const SILENCE: Duration = Duration::from_millis(300);

pub(crate) fn power_loss_drops_unsynced_data(sandbox: &Sandbox, backend: Backend) {
    let cluster = on_disks(sandbox, backend);
    let (mut client, mut peer) = (dial(N1), cluster.dial_from(N2, N1));
    let before = client.pid();
    peer.must("append log synced");
    peer.must("sync log");
    peer.must("append log -not");
    peer.must("append new not");
    dial(N2).must("append log here");
    let proof = cluster.during("power-loss leader", || {
        // The node is unreachable for both clients and other nodes.
        let open = || Connection::open(N1, SILENCE).unwrap_err().kind();
        assert_eq!(open(), ErrorKind::TimedOut);
        assert_eq!(in_node(&*cluster.network, N2, open), ErrorKind::TimedOut);
    });
    for connection in [&mut client, &mut peer] {
        connection.set_timeout(SILENCE);
        let error = connection.receive().unwrap_err().kind();
        assert_eq!(error, ErrorKind::WouldBlock, "neither FIN nor RST arrives");
        // The restarted node does not know the connection.
        connection.set_timeout(TIMEOUT);
        let error = connection.request("pid").unwrap_err().kind();
        assert_eq!(error, ErrorKind::ConnectionReset);
    }
    let mut probe = dial(N1);
    assert_ne!(probe.pid(), before);
    let nodes = matched!(proof, Proof::PowerLost { nodes } => nodes);
    let (killed, lost) = (&nodes[0].killed, &nodes[0].lost);
    assert_eq!((nodes.len(), killed.node, killed.pid), (1, N1, before));
    assert_eq!(killed.successor.as_ref().unwrap().pid, probe.pid());
    assert_eq!((lost.files, lost.bytes, lost.names), (2, 4 + 3, 1));
    assert_eq!(probe.must("names"), "log");
    assert_eq!(probe.text("log"), "synced");
    assert_eq!(dial(N2).text("log"), "here", "n2 did not lose power");
}

/// Overwrites 16 synced sectors with `a`, then the first 8 with `b`, and calls `lose_power`.
/// Returns the letter in each sector.
fn survivors(lose_power: impl FnOnce()) -> String {
    let mut probe = dial(N1);
    probe.must("over log 16 .");
    probe.must("sync log");
    for write in ["over log 16 a", "over log 8 b"] {
        probe.must(write);
    }
    lose_power();
    let bytes = dial(N1).bytes("log");
    assert_eq!(bytes.len(), 16 * SECTOR);
    let letter = |sector: &[u8]| {
        let is_whole = sector.iter().all(|byte| *byte == sector[0]);
        assert!(is_whole, "each {SECTOR}-byte sector is uniform");
        char::from(sector[0])
    };
    bytes.chunks(SECTOR).map(letter).collect()
}

/// Returns the survivors of the injected `fault`, and then those of `keep` with eight other seeds.
fn outcomes(sandbox: &Sandbox, fault: &str, keep: Keep) -> Vec<String> {
    let cluster = on_disks(sandbox, Backend::Auto);
    let disks = cluster.disks.as_ref().unwrap();
    let all = || {
        let mut all = vec![survivors(|| drop(cluster.during(fault, || {})))];
        all.extend((0..8).map(|seed| survivors(|| _ = disks.lose_power(N1, keep, seed).unwrap())));
        all
    };
    let first = all();
    assert_eq!(all(), first, "the seed decides");
    first
}

pub(crate) fn keeps_some(sandbox: &Sandbox) {
    let [a, b, old] = ["aaaaaaaa", "bbbbbbbb", "........"];
    let is_whole = |it: &String| [a, b, old].contains(&&it[..8]) && [a, old].contains(&&it[8..]);
    let all = outcomes(sandbox, "power-loss n1: some", Keep::Some);
    assert!(all.iter().all(is_whole), "a page is torn: {all:?}");
    for first in [b, old] {
        assert!(all.iter().any(|one| one.starts_with(first)), "{all:?}");
    }
}

pub(crate) fn keeps_sectors(sandbox: &Sandbox) {
    let first = &outcomes(sandbox, "power-loss n1: torn", Keep::Torn)[0];
    let is_torn = first[..8] != first[..1].repeat(8) || first[8..] != first[8..9].repeat(8);
    assert!(is_torn, "this seed tears a write: {first}");
}
