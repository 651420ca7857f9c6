//! Tests that partitions report the remaining TCP backoff if it is not capped, without sending
//! packets or waiting in order to measure it.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream, UdpSocket},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Effect, Grudge, Node, PlannedFault, Proof, Schedule,
    backend::FaultBackends,
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::{Network, OldConnection, Switch, SwitchOptions, TcpBackoff, address},
    sandbox::Sandbox,
};

use super::{echo, partial_install, serve_echo, switch};
use crate::support::{
    self, TIMEOUT,
    probes::{at, set},
};

const RTO_MAX: &str = "/proc/sys/net/ipv4/tcp_rto_max_ms";

/// Creates a network that keeps the kernel's default backoff limit of 120 s.
fn unbounded(sandbox: &Sandbox) -> Arc<Switch> {
    let options = SwitchOptions {
        backoff: TcpBackoff::Kernel,
        ..SwitchOptions::default()
    };
    let switch = Switch::create(sandbox, 2, &options).unwrap();
    assert!(!switch.bounds_tcp_backoff());
    Arc::new(switch)
}

/// Opens a connection from n2 to n1 and uses it once, like a long-lived connection between nodes.
fn own_connection(network: &Switch) -> TcpStream {
    serve_echo(network, Node(1));
    let dial = || TcpStream::connect(at(Node(1).into())).unwrap();
    let dialing = network.namespace(Node(2)).spawn("dial", dial).unwrap();
    let mut own = dialing.join().unwrap();
    own.set_nodelay(true).unwrap();
    own.set_read_timeout(Some(TIMEOUT)).unwrap();
    echo(&mut own, 1).unwrap();
    own
}

pub(crate) fn uncapped_backoff_outlasts_a_partition(sandbox: &Sandbox) {
    let switch = unbounded(sandbox);
    let grudge = Grudge::one_way(&set(&[1]), &set(&[2]));
    let mut old = OldConnection::over(&*switch, &grudge).unwrap();
    let cut = switch.cut(&grudge).unwrap();
    old.send().unwrap();
    // Transmissions occur at 0, 0.2, 0.6 and 1.4 s. After a heal between the last two, the fourth
    // succeeds.
    support::eventually("the retransmission at 0.6 s is dropped", || {
        switch.dropped(cut).unwrap().total() >= 3
    });
    let unhealed = OldConnection::over(&*switch, &grudge);
    assert!(unhealed.is_none(), "connecting fails during the partition");
    let _ = switch.heal(cut).unwrap();
    let resumed = old.await_resumption(TIMEOUT);
    assert!(resumed.is_some(), "the connection resumes");
    let edge = Grudge::clients(&set(&[1]));
    assert!(
        OldConnection::over(&*switch, &edge).is_none(),
        "client edges are not used"
    );
}

/// Runs two partitions of the same edges. The second must start on schedule, and the first must be
/// healed before the connection resumes, at the time that it reported.
pub(crate) fn heal_reports_the_backoff_without_waiting(sandbox: &Sandbox) {
    let bounded = switch(sandbox, 2);
    assert!(bounded.bounds_tcp_backoff() || !Path::new(RTO_MAX).exists());
    if bounded.bounds_tcp_backoff() {
        let run = Run::of(&[("isolate n1", 0, 60_000)]);
        let confirm = support::hold(FaultPhase::Installed, &run.stop, || {});
        let report = with_traffic(&Arc::new(bounded), |network| run.inject(network, confirm));
        assert_eq!(report.resumed_after(0), None);
    }
    let network = unbounded(sandbox);
    let mut own = own_connection(&network);
    // Transmissions occur at 0, 0.2, 0.6, 1.4, 3 and 6.2 s. The heal falls between the last two.
    let sending = Mutex::new(Some(own.try_clone().unwrap()));
    let send = |event: &FaultEvent| {
        if event.what == FaultPhase::Installed
            && let Some(mut sending) = sending.lock().unwrap().take()
        {
            sending.write_all(&[2]).unwrap();
        }
    };
    let run = Run::of(&[("isolate n1", 0, 4000), ("isolate n1", 200, 3000)]);
    let report = with_traffic(&network, |network| run.inject(network, send));
    let second = &report.records[1];
    assert!(second.effect.is_installed() && second.healed, "{second:?}");

    own.read_exact(&mut [0]).unwrap();
    let resumed_at = run.began.elapsed();
    let (healing, healed) = (
        report.at(0, FaultPhase::Healing),
        report.at(0, FaultPhase::Healed),
    );
    let backoff = report.resumed_after(0).expect("the backoff is reported");
    assert!(
        healed < healing + backoff,
        "{healed:?}, {healing:?}, {backoff:?}"
    );
    // The retransmission cannot be early. Allow half of the backoff for reading the timers on a
    // slow machine.
    let earliest = healing + backoff / 2;
    assert!(
        resumed_at >= earliest,
        "{resumed_at:?}, {healing:?}, {backoff:?}"
    );
}

/// A partition length that connections would not survive with a one-second backoff cap and the
/// default retry counts, which give up after at most 15.4 s.
const LONG: Duration = Duration::from_secs(16);

/// Covers a connection with unacknowledged data, one that its process has closed, and one that is
/// still connecting.
pub(crate) fn connections_survive_a_long_partition(sandbox: &Sandbox) {
    let network = Arc::new(switch(sandbox, 2));
    if !network.bounds_tcp_backoff() {
        return support::lacks("tcp-rto-max", "the kernel cannot cap TCP's backoff");
    }
    let mut open = own_connection(&network);
    open.set_read_timeout(Some(2 * LONG)).unwrap();
    let listen = || TcpListener::bind((address(Node(1)), 0)).unwrap();
    let listening = network.namespace(Node(1)).spawn("listen", listen).unwrap();
    let listener = listening.join().unwrap();
    let to = listener.local_addr().unwrap();
    let dial = move || TcpStream::connect(to).unwrap();
    let dialing = network.namespace(Node(2)).spawn("dial", dial).unwrap();
    let (mut closed, (mut receiver, _)) = (dialing.join().unwrap(), listener.accept().unwrap());
    receiver.set_read_timeout(Some(2 * LONG)).unwrap();

    let cut = network.cut(&Grudge::isolate(Node(1), 2)).unwrap();
    open.write_all(&[2]).unwrap();
    closed.write_all(b"goodbye").unwrap();
    drop(closed);
    let late = network.namespace(Node(2)).spawn("dial", dial).unwrap();
    std::thread::sleep(LONG);
    let _ = network.heal(cut).unwrap();

    open.read_exact(&mut [0]).unwrap();
    echo(&mut open, 3).unwrap();
    let mut received = String::new();
    receiver.read_to_string(&mut received).unwrap();
    assert_eq!(received, "goodbye");
    drop(late.join().unwrap());
}

pub(crate) fn stopped_run_does_not_wait_for_backoff(sandbox: &Sandbox) {
    let network = unbounded(sandbox);
    let mut own = own_connection(&network);
    let run = Run::of(&[("cut n2 -> n1", 0, 60_000)]);
    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            support::eventually("the partition is installed", || !network.cuts().is_empty());
            own.write_all(&[2]).unwrap();
            let cut = network.cuts()[0];
            support::eventually("the backoff has grown to seconds", || {
                network.dropped(cut).unwrap().total() >= 5
            });
            run.stop.request();
        });
        run.inject(network.clone(), |_| {})
    });
    let (healing, healed) = (
        report.at(0, FaultPhase::Healing),
        report.at(0, FaultPhase::Healed),
    );
    let backoff = report.resumed_after(0).expect("the backoff is reported");
    assert!(
        healed < healing + backoff,
        "{healed:?}, {healing:?}, {backoff:?}"
    );
    own.read_exact(&mut [0]).unwrap();
}

pub(crate) fn measuring_backoff_sends_no_packets(sandbox: &Sandbox) {
    let network = unbounded(sandbox);
    let mut idle = own_connection(&network);
    let run = Run::of(&[("isolate n1", 0, 300)]);
    let report = run.inject(network.clone(), |_| {});
    let [record] = &report.records[..] else {
        panic!("{report:?}")
    };
    assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
    assert_eq!(network.traffic().cut, 0);
    echo(&mut idle, 2).unwrap();
}

/// A schedule that is run once.
struct Run {
    faults: Vec<PlannedFault>,
    stop: Stop,
    began: Instant,
}

#[derive(Debug)]
struct RunReport {
    records: Vec<FaultRecord>,
    events: Vec<FaultEvent>,
}

impl Run {
    /// Creates a run from faults, each with its start time and duration in milliseconds.
    fn of(faults: &[(&str, u64, u64)]) -> Self {
        let planned = |(id, (fault, at_ms, for_ms)): (u32, &(&str, u64, u64))| PlannedFault {
            id,
            at_ms: *at_ms,
            for_ms: *for_ms,
            fault: fault.parse().unwrap(),
        };
        Self {
            faults: (0..).zip(faults).map(planned).collect(),
            stop: Stop::new(),
            began: Instant::now(),
        }
    }

    fn inject(
        &self,
        network: Arc<dyn Network>,
        on_event: impl Fn(&FaultEvent) + Sync,
    ) -> RunReport {
        let events = Mutex::new(Vec::new());
        let sink = |event: FaultEvent| {
            on_event(&event);
            events.lock().unwrap().push(event);
        };
        let backends = FaultBackends {
            network: Some(network),
            ..FaultBackends::default()
        };
        let records = Injector {
            nodes: 2,
            spares: 0,
            levers: &backends,
            observer: &partial_install::NoObserver,
            clock: &|| u64::try_from(self.began.elapsed().as_nanos()).unwrap(),
            sink: &sink,
            stop: &self.stop,
            seed: 1,
            patience: Timeouts::default(),
        }
        .run(&Schedule {
            faults: self.faults.clone(),
        });
        let events = events.into_inner().unwrap();
        RunReport { records, events }
    }
}

impl RunReport {
    /// Returns the time at which `fault` reached `phase`, relative to the start of the run.
    fn at(&self, fault: u32, phase: FaultPhase) -> Duration {
        let is_it = |event: &&FaultEvent| event.fault == fault && event.what == phase;
        let event = self.events.iter().find(is_it);
        Duration::from_nanos(event.unwrap_or_else(|| panic!("{self:?}")).time_ns)
    }

    /// Returns the backoff that remained after the heal, according to the fault's confirmation.
    fn resumed_after(&self, fault: usize) -> Option<Duration> {
        let Effect::Installed(Proof::Cut(dropped)) = &self.records[fault].effect else {
            panic!("{self:?}")
        };
        dropped.resumed_after_ms.map(Duration::from_millis)
    }
}

/// Runs `work` while n1 sends datagrams to n2, so that partitions are hit and can be confirmed.
fn with_traffic<T>(network: &Arc<Switch>, work: impl FnOnce(Arc<dyn Network>) -> T) -> T {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let bind = || UdpSocket::bind((address(Node(1)), 0)).unwrap();
        let binding = network.namespace(Node(1)).spawn("bind", bind).unwrap();
        let socket = binding.join().unwrap();
        scope.spawn(|| {
            let socket = socket;
            while !done.load(Relaxed) {
                socket.send_to(b"beat", at(Node(2).into())).unwrap();
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        let report = work(network.clone());
        done.store(true, Relaxed);
        report
    })
}
