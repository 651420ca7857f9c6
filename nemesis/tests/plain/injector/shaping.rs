//! Packet faults, which are confirmed once every effect has hit a packet.

use ordeal_nemesis::network::PacketSeed;

use super::*;

#[test]
fn packet_counts_confirm_a_packet_fault() {
    let fixture = Fixture::default();
    let records = fixture.run(&["0+* packets leader: delay 50ms, loss 10%"]);
    let shaped = matched!(proof(&records[0]), Proof::Shaped(shaped) => shaped);
    let edges: Vec<String> = shaped.edges.keys().map(ToString::to_string).collect();
    assert_eq!(edges, ["n1 -> n2", "n2 -> n1", "n2 -> n3", "n3 -> n2"]);
    assert_eq!(shaped.total().packets, 8);
    insta::assert_snapshot!(records[0].effect);
    assert_eq!(fixture.steps_of(1), LIFECYCLE);
    assert!(records[0].healed && fixture.network.shapings().is_empty());
    let seed = PacketSeed { seed: 1, fault: 1 };
    assert_eq!(*fixture.network.seeds.lock().unwrap(), [seed]);
}

#[test]
fn packet_fault_outlasts_a_partition_that_hides_it() {
    let mut fixture = Fixture::default();
    Arc::get_mut(&mut fixture.network)
        .unwrap()
        .cuts_drop_everything = true;
    fixture.serving_timeout = Some(TIMEOUT);
    let records = fixture.run(&["0+1200 isolate n1", "300+300 packets all: delay 10ms"]);
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert!(
        records[1].window_ns.unwrap().1 > 1_200_000_000,
        "{records:?}"
    );
}
