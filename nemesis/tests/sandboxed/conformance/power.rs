//! Power losses, as observed by the node's peers during the fault and by the node afterward.

use std::{io::ErrorKind, time::Duration};

use ordeal_nemesis::sandbox::Sandbox;

use super::probe::{SECTOR, on_disks};
use crate::support::{
    N1, N2, TIMEOUT,
    backend::Backend,
    cluster::Cluster,
    connection::{Connection, dial},
    in_node,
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
    cluster.during("power-loss n1", || {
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
    assert_eq!(probe.must("names"), "log");
    assert_eq!(probe.text("log"), "synced");
    assert_eq!(dial(N2).text("log"), "here", "n2 did not lose power");
}

/// Overwrites 16 synced sectors with `a`, then the first 8 with `b`, and loses power. Returns the
/// letter in each sector.
fn survivors(cluster: &Cluster, keep: &str) -> String {
    let mut probe = dial(N1);
    probe.must("over log 16 .");
    probe.must("sync log");
    for write in ["over log 16 a", "over log 8 b"] {
        probe.must(write);
    }
    cluster.during(&format!("power-loss n1: {keep}"), || {});
    let bytes = dial(N1).bytes("log");
    assert_eq!(bytes.len(), 16 * SECTOR);
    let letter = |sector: &[u8]| {
        let is_whole = sector.iter().all(|byte| *byte == sector[0]);
        assert!(is_whole, "each {SECTOR}-byte sector is uniform");
        char::from(sector[0])
    };
    bytes.chunks(SECTOR).map(letter).collect()
}

pub(crate) fn keeps_some(sandbox: &Sandbox) {
    let cluster = on_disks(sandbox, Backend::Auto);
    let [a, b, old] = ["aaaaaaaa", "bbbbbbbb", "........"];
    let any = [(old, old), (a, a), (b, old), (b, a)].map(|(one, other)| format!("{one}{other}"));
    let first = survivors(&cluster, "some");
    assert!(
        any.contains(&first),
        "each write survives entirely or not at all: {first}"
    );
    assert_eq!(survivors(&cluster, "some"), first);
}

pub(crate) fn keeps_sectors(sandbox: &Sandbox) {
    let cluster = on_disks(sandbox, Backend::Auto);
    let first = survivors(&cluster, "torn");
    let is_torn = first[..8] != first[..1].repeat(8) || first[8..] != first[8..9].repeat(8);
    assert!(is_torn, "this seed tears a write: {first}");
    assert_eq!(survivors(&cluster, "torn"), first);
}
