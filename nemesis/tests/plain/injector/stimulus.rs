//! Stimuli that force an idle node to hit a fault.

use ordeal_nemesis::{DiskFaultKind, backend::Admin, fault::PacketEffect};

use super::{admin::FakeAdmin, disks::FakeDisks, *};

fn run(fixture: &Fixture, has_admin: bool, fault: &str) -> (FaultRecord, Vec<String>) {
    let commands = FakeAdmin::on(&fixture.network);
    // Node n1 uses its disk only when it takes a snapshot or starts.
    let (admin, processes) = (commands.clone(), fixture.processes.clone());
    let disks = FakeDisks::new("", move |kind| match kind {
        DiskFaultKind::Full | DiskFaultKind::FsyncError => !admin.commands().is_empty(),
        _ => processes.state(Node(1)) != State::Running { pid: 1 },
    });
    let backends = FaultBackends {
        disks: Some(Arc::new(disks)),
        admin: has_admin.then(|| commands.clone() as Arc<dyn Admin>),
        ..fixture.backends()
    };
    let mut records = fixture.run_with(&backends, &[fault]);
    assert!(records[0].healed && fixture.all_run(), "{records:?}");
    (records.remove(0), commands.commands())
}

#[test]
fn read_error_restarts_an_idle_node() {
    let fixture = Fixture::default();
    let (record, _) = run(&fixture, false, "0+* disk n1: read-error");
    assert!(record.effect.is_installed(), "{record:?}");
    insta::assert_snapshot!(without_measurements(&fixture.last_message()));
    assert!(record.met_by.contains(&(Node(1), 100)), "{record:?}");
    let (record, _) = run(&Fixture::default(), false, "0+200 disk n1: slow-fsync 5ms");
    assert!(
        !record.effect.is_installed(),
        "a slow fsync causes no restart"
    );
}

#[test]
fn write_fault_requests_a_snapshot() {
    for active_fault in ["0+* disk n1: full", "0+* disk n1: fsync-error"] {
        let fixture = Fixture::default();
        let (record, commands) = run(&fixture, true, active_fault);
        assert!(record.effect.is_installed(), "{record:?}");
        assert_eq!(commands, ["n1: snapshot"]);
        assert_eq!(fixture.processes.state(Node(1)), State::Running { pid: 1 });
    }
}

#[test]
fn idle_partition_requests_an_election() {
    let fixture = Fixture::default();
    fixture.network.quiet.store(true, Relaxed);
    let (record, commands) = run(&fixture, true, "0+* bridge n1 | n2 | n3");
    assert!(record.effect.is_installed(), "{record:?}");
    assert_eq!(commands, ["n1: campaign"]);
    insta::assert_snapshot!(without_measurements(&fixture.last_message()));
}

#[test]
fn refuse_resets_open_connections() {
    let fixture = Fixture::default();
    *fixture.network.unhit.lock().unwrap() = Some(PacketEffect::Refuse);
    let (record, _) = run(&fixture, false, "0+* packets n1: refuse 100%");
    assert!(record.effect.is_installed(), "{record:?}");
    assert!(fixture.network.shapings().is_empty());
}

#[test]
fn leader_partition_events_name_the_leader() {
    let fixture = Fixture::default();
    let (record, _) = run(&fixture, false, "0+* isolate leader");
    assert_eq!(record.nodes, [Node(2)]);
    let events = fixture.events_of(1);
    for event in events.iter().filter(|it| it.what != FaultPhase::Healing) {
        assert!(event.message.contains("n2"), "{}", event.message);
    }
}
