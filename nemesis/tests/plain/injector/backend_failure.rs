//! Fails each backend call of each fault in turn. The fault must end as indeterminate with the
//! backend's error, without delaying other faults or hanging the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use ordeal_nemesis::{
    Damage, DiskFaultKind, Edge, Fault, FaultClass, Keep, Shaping, Skew,
    backend::{Admin, AdminCommand, AdminError, NodeStatus},
    clock::{ClockError, Clocks, Reading},
    disk::{DiskError, DiskFaultId, Disks},
    network::{Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId},
    process::{Lifecycle, ProcessError},
    proof::{Damaged, Dropped, Killed, Lost, Paused, Shaped, Slowed, Starved, Stopped},
};

use super::admin::{Behavior, FakeAdmin};
use super::*;

/// A pseudo-call that makes the namespace renewal of a power loss slow instead of failing.
const SLOW_RENEWAL: &str = "a slow renewal";

/// A pseudo-call that makes the kill of n1 time out, so the process may still exit later.
const LATE_KILL: &str = "a late kill";

/// A pseudo-call for a disk fault that no request hits and that cannot be healed.
const IDLE_DISK: &str = "an idle disk that cannot be healed";

/// The text of the errors that a failing backend returns.
const BROKEN: &str = "injected backend failure";

/// Returns the error of a kill of n1 that timed out.
fn late_kill() -> ProcessError {
    ProcessError::Deadline {
        verb: "exit",
        node: Node(1),
        pid: 1,
        deadline: Duration::from_millis(1),
    }
}

/// A backend that delegates to `inner`, except that the named `call` fails. Process calls fail only
/// for n1.
struct FailingBackend<L> {
    inner: Arc<L>,
    call: &'static str,
}

impl<L> FailingBackend<L> {
    fn process(&self, call: &'static str, node: Node) -> Result<(), ProcessError> {
        if self.call != call || node != Node(1) {
            return Ok(());
        }
        let source = io::Error::other(BROKEN);
        Err(ProcessError::Call { node, call, source })
    }

    fn network(&self, call: &'static str) -> Result<(), NetworkError> {
        if self.call != call {
            return Ok(());
        }
        let (of, source) = ("n1".to_owned(), io::Error::other(BROKEN));
        Err(NetworkError::Call { of, call, source })
    }

    fn clock(&self, call: &'static str, node: Node) -> Result<(), ClockError> {
        if self.call != call {
            return Ok(());
        }
        Err(ClockError::Memory {
            node,
            pid: 1,
            verb: "changed",
            source: io::Error::other(BROKEN),
        })
    }

    fn admin(&self, call: &'static str, node: Node, order: &str) -> Result<(), AdminError> {
        if self.call != call {
            return Ok(());
        }
        let (order, why) = (order.to_owned(), BROKEN.to_owned());
        Err(AdminError::Unclear { node, order, why })
    }

    fn disk(&self, call: &'static str) -> Result<(), DiskError> {
        if self.call != call {
            return Ok(());
        }
        let (what, why) = (call.to_owned(), BROKEN);
        Err(DiskError::Unsupported { what, why })
    }
}

impl Lifecycle for FailingBackend<FakeProcesses> {
    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        self.process("start", node)?;
        self.inner.start(node)
    }

    fn kill(&self, node: Node) -> Result<Killed, ProcessError> {
        self.process("kill", node)?;
        if self.call == LATE_KILL && node == Node(1) {
            return Err(late_kill());
        }
        self.inner.kill(node)
    }

    fn pause(&self, node: Node) -> Result<Paused, ProcessError> {
        self.process("pause", node)?;
        self.inner.pause(node)
    }

    fn resume(&self, node: Node) -> Result<u32, ProcessError> {
        self.process("resume", node)?;
        self.inner.resume(node)
    }

    fn state(&self, node: Node) -> State {
        self.inner.state(node)
    }

    fn terminate(&self, node: Node, deadline: Duration) -> Result<Stopped, ProcessError> {
        self.process("terminate", node)?;
        self.inner.terminate(node, deadline)
    }

    fn listens(&self, node: Node) -> Result<bool, ProcessError> {
        self.inner.listens(node)
    }

    fn slow(&self, node: Node, percent: u8) -> Result<u32, ProcessError> {
        self.process("slow", node)?;
        self.inner.slow(node, percent)
    }

    fn slowed(&self, node: Node) -> Option<Slowed> {
        self.inner.slowed(node)
    }

    fn hasten(&self, node: Node) -> Result<Slowed, ProcessError> {
        self.process("hasten", node)?;
        self.inner.hasten(node)
    }

    fn limit_memory(&self, node: Node, headroom: u64) -> Result<Starved, ProcessError> {
        self.process("limit_memory", node)?;
        self.inner.limit_memory(node, headroom)
    }

    fn memory(&self, node: Node) -> Result<u64, ProcessError> {
        self.inner.memory(node)
    }

    fn allow_memory(&self, node: Node) -> Result<(), ProcessError> {
        self.process("allow_memory", node)?;
        self.inner.allow_memory(node)
    }
}

impl Network for FailingBackend<FakeNetwork> {
    fn nodes(&self) -> u16 {
        NODES
    }

    fn namespace(&self, node: Node) -> &Namespace {
        self.inner.namespace(node)
    }

    fn mechanism(&self) -> String {
        self.inner.mechanism()
    }

    fn bounds_tcp_backoff(&self) -> bool {
        true
    }

    fn renew(&self, _: Node) -> Result<(), NetworkError> {
        if self.call == SLOW_RENEWAL {
            std::thread::sleep(Duration::from_millis(60));
        }
        self.network("renew")
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        self.network("cut")?;
        self.inner.cut(grudge)
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        self.network("heal")?;
        self.inner.heal(cut)
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        self.inner.dropped(cut)
    }

    fn cuts(&self) -> Vec<PartitionId> {
        self.inner.cuts()
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        self.network("shape")?;
        self.inner.shape(edges, shaping, seed)
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        self.network("unshape")?;
        self.inner.unshape(shaping)
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        self.inner.shaped(shaping)
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        self.inner.shapings()
    }
}

/// Fake disks on which every damage changes one byte.
#[derive(Default)]
struct FakeDisks {
    faults: Mutex<BTreeMap<DiskFaultId, Node>>,
    next: AtomicU64,
}

impl Disks for FailingBackend<FakeDisks> {
    fn remember(&self) {}

    fn lose_power(&self, _: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        self.disk("lose_power")?;
        Ok(Lost::default())
    }

    fn install(&self, node: Node, _: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        self.disk("install")?;
        let id = DiskFaultId(self.inner.next.fetch_add(1, Relaxed));
        self.inner.faults.lock().unwrap().insert(id, node);
        Ok(id)
    }

    fn met(&self, _: DiskFaultId) -> Result<u64, DiskError> {
        Ok(u64::from(self.call != IDLE_DISK))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        self.disk("heal disk")?;
        self.disk(IDLE_DISK)?;
        self.inner.faults.lock().unwrap().remove(&id).unwrap();
        Ok(1)
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        self.inner.faults.lock().unwrap().keys().copied().collect()
    }

    fn damage(&self, _: Node, _: Damage, _: u64) -> Result<Damaged, DiskError> {
        self.disk("damage")?;
        Ok(Damaged {
            bytes: 1,
            files: ["log".to_owned()].into(),
        })
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        self.disk("repair")
    }
}

/// Fake clocks that are either an hour ahead or correct.
#[derive(Default)]
struct FakeClocks(Mutex<BTreeSet<Node>>);

impl Clocks for FailingBackend<FakeClocks> {
    fn set(&self, node: Node, skew: Option<Skew>) -> Result<Option<Reading>, ClockError> {
        self.clock(if skew.is_some() { "set" } else { "reset" }, node)?;
        let mut wrong = self.inner.0.lock().unwrap();
        match skew {
            Some(_) => drop(wrong.insert(node)),
            None => drop(wrong.remove(&node)),
        }
        drop(wrong);
        self.reading(node)
    }

    fn read(&self, node: Node) -> Result<Option<Reading>, ClockError> {
        self.clock("read", node)?;
        self.reading(node)
    }

    fn wrong(&self) -> Vec<Node> {
        self.inner.0.lock().unwrap().iter().copied().collect()
    }
}

impl FailingBackend<FakeClocks> {
    #[allow(clippy::unnecessary_wraps, reason = "matches the trait's return type")]
    fn reading(&self, node: Node) -> Result<Option<Reading>, ClockError> {
        let ahead_ns = i64::from(self.wrong().contains(&node)) * 3_600_000_000_000;
        Ok(Some(Reading { pid: 1, ahead_ns }))
    }
}

impl Admin for FailingBackend<FakeAdmin> {
    fn order(&self, at: Node, order: &AdminCommand) -> Result<(), AdminError> {
        self.admin("order", at, &order.to_string())?;
        // These commands restore the original members.
        if matches!(
            order,
            AdminCommand::Remove(Node(4)) | AdminCommand::AddLearner(Node(1))
        ) {
            self.admin("order back", at, &order.to_string())?;
        }
        self.inner.order(at, order)
    }

    fn standing(&self, node: Node) -> Result<NodeStatus, AdminError> {
        self.admin("standing", node, "status")?;
        self.inner.standing(node)
    }
}

/// For each fault, the backend calls needed to inject it and those needed to heal it.
const CALLS: [(&str, &[&str], &[&str]); 20] = [
    ("kill n1", &["kill"], &["start"]),
    ("pause n1", &["pause"], &["resume"]),
    ("stop n1", &["terminate"], &["start"]),
    ("restart n1", &["terminate"], &["start"]),
    ("crash-loop n1: 3", &["kill"], &["start"]),
    ("kill-starting n1: 1ms", &["kill"], &["start"]),
    ("slow-cpu n1: 20%", &["slow"], &["hasten"]),
    ("memory n1: 1mb", &["limit_memory"], &["allow_memory"]),
    ("isolate n1", &["cut"], &["heal"]),
    ("packets n1: loss 20%", &["shape"], &["unshape"]),
    (
        "power-loss n1",
        &["cut", "kill", "lose_power", "renew"],
        &["heal", "start"],
    ),
    ("disk n1: read-error", &["install"], &["heal disk"]),
    ("damage n1: wipe", &["kill", "damage"], &["start"]),
    ("clock n1: +3600s", &["set"], &["reset", "read"]),
    ("grow n4", &["order", "standing"], &["order back"]),
    (
        "shrink n1 n3: isolated",
        &["cut", "order"],
        &["heal", "standing"],
    ),
    ("transfer n1", &["order", "standing"], &[]),
    ("campaign n1", &["order", "standing"], &[]),
    ("step-down", &["order", "standing"], &[]),
    ("compact n1", &["order", "standing"], &[]),
];

fn run(fixture: &Fixture, call: &'static str, fault: &str) -> Vec<FaultRecord> {
    run_before(fixture, call, fault, &[])
}

/// Runs `fault` and the `later` faults with backends in which `call` fails.
fn run_before(
    fixture: &Fixture,
    call: &'static str,
    fault: &str,
    later: &[&str],
) -> Vec<FaultRecord> {
    let backends = FaultBackends {
        processes: Some(Arc::new(FailingBackend {
            inner: fixture.processes.clone(),
            call,
        })),
        network: Some(Arc::new(FailingBackend {
            inner: fixture.network.clone(),
            call,
        })),
        disks: Some(Arc::new(FailingBackend {
            inner: Arc::new(FakeDisks::default()),
            call,
        })),
        admin: Some(Arc::new(FailingBackend {
            inner: FakeAdmin::new(Behavior::Accepts),
            call,
        })),
        clocks: Some(Arc::new(FailingBackend {
            inner: Arc::new(FakeClocks::default()),
            call,
        })),
    };
    // A crash loop ends by itself, after its last kill.
    let for_ms = if fault.starts_with("crash-loop") {
        20_000
    } else {
        40
    };
    let first = format!("0+{for_ms} {fault}");
    fixture.run_with(&backends, &[&[&*first], later].concat())
}

fn steps_of(fixture: &Fixture, fault: u32) -> Vec<FaultPhase> {
    let events = fixture.events.lock().unwrap();
    let of_fault = events.iter().filter(|event| event.fault == fault);
    of_fault.map(|event| event.what).collect()
}

#[test]
fn backend_failure_is_indeterminate_and_run_continues() {
    std::thread::scope(|scope| {
        for (fault, inject_calls, heal_calls) in CALLS {
            scope.spawn(move || fail_each_call(fault, inject_calls, heal_calls));
        }
    });
}

fn fail_each_call(fault: &str, inject_calls: &[&'static str], heal_calls: &[&'static str]) {
    let baseline = run(&Fixture::patient(), "none", fault);
    // Fake nodes start instantly, so they cannot be killed during startup.
    if !fault.starts_with("kill-starting") {
        assert!(baseline[0].effect.is_installed(), "{fault}: {baseline:?}");
    }
    for call in inject_calls.iter().chain(heal_calls) {
        let fixture = Fixture {
            serving_timeout: Some(TIMEOUT),
            leader_timeout: (*call == "order back").then_some(TIMEOUT),
            ..Fixture::default()
        };
        let records = run_before(&fixture, call, fault, &["5+20 pause n2"]);
        let first = &records[0];
        assert_eq!(
            first.effect.status(),
            "indeterminate",
            "{fault}, {call}: {first:?}"
        );
        assert!(why(first).contains(BROKEN), "{fault}, {call}: {first:?}");
        assert_eq!(
            first.healed,
            inject_calls.contains(call),
            "{fault}, {call}: {first:?}"
        );
        let last = steps_of(&fixture, 1).last().copied();
        assert_eq!(last, Some(FaultPhase::Indeterminate), "{fault}, {call}");
        // A fault whose injection failed is never reported as confirmed.
        let was_confirmed = steps_of(&fixture, 1).contains(&FaultPhase::Installed);
        assert!(
            !(was_confirmed && inject_calls.contains(call)),
            "{fault}, {call}: {first:?}"
        );
        assert!(
            records[1].effect.is_installed(),
            "{fault}, {call}: {records:?}"
        );
        assert!(records[1].healed, "{fault}, {call}: {records:?}");
    }
}

#[test]
fn failed_repair_is_indeterminate() {
    let fixture = Fixture::default();
    fixture.observer.serving.store(false, Relaxed);
    let records = run(&fixture, "repair", "damage n1: wipe");
    assert_eq!(records[0].effect.status(), "indeterminate", "{records:?}");
    assert!(why(&records[0]).contains(BROKEN), "{records:?}");
}

#[test]
fn power_loss_window_starts_at_isolation() {
    let records = run(&Fixture::default(), SLOW_RENEWAL, "power-loss n1");
    assert!(records[0].effect.is_installed(), "{records:?}");
    let (from_ns, to_ns) = records[0].window_ns.unwrap();
    assert!(to_ns - from_ns >= 60_000_000, "{records:?}");
}

#[test]
fn failure_table_covers_every_fault_class() {
    let class = |(fault, ..): (&str, _, _)| fault.parse::<Fault>().unwrap().class();
    assert_eq!(BTreeSet::from(CALLS.map(class)), FaultClass::ALL.into());
}

#[test]
fn unhit_fault_with_failed_heal_is_unconfirmed() {
    for (fault, call) in [
        ("slow-cpu n1: 20%", "hasten"),
        ("disk n1: slow-fsync 5ms", IDLE_DISK),
    ] {
        let fixture = Fixture {
            processes: Arc::new(FakeProcesses {
                stops_and_goes: false,
                ..FakeProcesses::default()
            }),
            ..Fixture::default()
        };
        let records = run(&fixture, call, fault);
        assert!(why(&records[0]).contains(BROKEN), "{records:?}");
        let steps = [
            FaultPhase::Injecting,
            FaultPhase::Healing,
            FaultPhase::Indeterminate,
        ];
        assert_eq!(steps_of(&fixture, 1), steps, "{fault}");
    }
}

#[test]
fn damage_with_timed_out_kill_is_unhealed() {
    let records = run(&Fixture::default(), LATE_KILL, "damage n1 n3: wipe");
    // The message has both the error for n1 and the evidence for n3.
    let message = why(&records[0]);
    assert!(message.contains(&late_kill().to_string()), "{message}");
    assert!(message.contains("n3"), "{message}");
    assert!(!records[0].healed, "{records:?}");
}

#[test]
fn timed_out_kill_is_reported_as_unhealed() {
    let mut lines = Vec::new();
    for fault in [
        "kill n1",
        "crash-loop n1: 3",
        "kill-starting n1: 1ms",
        "power-loss n1",
        "damage n1: wipe",
    ] {
        let fixture = Fixture::default();
        let records = run(&fixture, LATE_KILL, fault);
        assert!(!records[0].healed, "{records:?}");
        let events = fixture.events.lock().unwrap();
        let last = events.iter().rfind(|event| event.fault == 1).unwrap();
        let message = last
            .message
            .replace(&late_kill().to_string(), "[kill timed out]");
        lines.push(format!("{fault} => {message}"));
    }
    insta::assert_snapshot!(lines.join("\n"));
}
