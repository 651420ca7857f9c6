//! Power losses, as observed by the node's peers during the fault and by the node afterward.

use std::{io::ErrorKind, time::Duration};

use ordeal_nemesis::sandbox::Sandbox;

use super::{
    backend::{Auto, Backend},
    fixture::{Fixture, N1, N2},
    probe::{ProbeConnection, SECTOR},
};
use crate::support::TIMEOUT;

/// The time to wait for the FIN or RST that a kernel would send for a dead process.
const SILENCE: Duration = Duration::from_millis(300);

pub(crate) fn power_loss_drops_unsynced_data<B: Backend>(sandbox: &Sandbox) {
    let Some(fixture) = Fixture::with_disks::<B>(sandbox) else {
        return;
    };
    let (mut client, mut peer) = (fixture.dial(N1), fixture.dial_from(N2, N1));
    let before = client.must("pid");
    peer.must("append log synced");
    peer.must("sync log");
    peer.must("append log -not");
    peer.must("append new not");
    fixture.dial(N2).must("append log here");
    let _ = fixture.during("power-loss n1", || {
        // The node is unreachable for both clients and other nodes.
        let dial = || ProbeConnection::dial(N1, SILENCE).err().unwrap().kind();
        assert_eq!(dial(), ErrorKind::TimedOut);
        let dialing = fixture.network.namespace(N2).spawn("dial", dial).unwrap();
        assert_eq!(dialing.join().unwrap(), ErrorKind::TimedOut);
    });
    for connection in [&mut client, &mut peer] {
        connection.set_timeout(SILENCE);
        let error = connection.receive().unwrap_err().kind();
        assert_eq!(
            error,
            ErrorKind::WouldBlock,
            "the peer receives neither FIN nor RST"
        );
        connection.set_timeout(TIMEOUT);
        let error = connection.request("pid").unwrap_err().kind();
        assert_eq!(
            error,
            ErrorKind::ConnectionReset,
            "the restarted node does not know the connection"
        );
    }
    let mut probe = fixture.dial(N1);
    assert_ne!(probe.must("pid"), before);
    assert_eq!(probe.must("names"), "log");
    assert_eq!(probe.text("log"), "synced");
    assert_eq!(
        fixture.dial(N2).text("log"),
        "here",
        "n2 did not lose power"
    );
}

/// Overwrites 16 synced sectors with `a`, then the first 8 with `b`, and loses power. Returns the
/// letter in each sector.
fn survivors(fixture: &Fixture, keep: &str) -> String {
    let mut probe = fixture.dial(N1);
    probe.must("over log 16 .");
    probe.must("sync log");
    for write in ["over log 16 a", "over log 8 b"] {
        probe.must(write);
    }
    let _ = fixture.during(&format!("power-loss n1: {keep}"), || {});
    let bytes = fixture.dial(N1).bytes("log");
    assert_eq!(bytes.len(), 16 * SECTOR);
    let letter = |sector: &[u8]| {
        let is_whole = sector.iter().all(|byte| *byte == sector[0]);
        assert!(is_whole, "each {SECTOR}-byte sector is uniform");
        char::from(sector[0])
    };
    bytes.chunks(SECTOR).map(letter).collect()
}

pub(crate) fn keeps_some(sandbox: &Sandbox) {
    let Some(fixture) = Fixture::with_disks::<Auto>(sandbox) else {
        return;
    };
    let [a, b, old] = ["aaaaaaaa", "bbbbbbbb", "........"];
    let any = [(old, old), (a, a), (b, old), (b, a)].map(|(one, other)| format!("{one}{other}"));
    let first = survivors(&fixture, "some");
    assert!(
        any.contains(&first),
        "each write survives entirely or not at all: {first}"
    );
    assert_eq!(survivors(&fixture, "some"), first);
}

pub(crate) fn keeps_sectors(sandbox: &Sandbox) {
    let Some(fixture) = Fixture::with_disks::<Auto>(sandbox) else {
        return;
    };
    let first = survivors(&fixture, "torn");
    let is_torn = first[..8] != first[..1].repeat(8) || first[8..] != first[8..9].repeat(8);
    assert!(is_torn, "this seed tears a write: {first}");
    assert_eq!(survivors(&fixture, "torn"), first);
}
