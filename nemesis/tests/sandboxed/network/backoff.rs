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
    time::Duration,
};

use ordeal_nemesis::{
    Effect, Grudge, Proof,
    injector::{FaultEvent, FaultPhase},
    network::{Network, OldConnection, Switch, SwitchOptions, TcpBackoff, address},
    sandbox::Sandbox,
};

use super::{echo, echo_connection};
use crate::support::{
    self, N1, N2, TIMEOUT, in_node,
    probes::{at, set},
    run::{Report, Run, schedule},
    switch,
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
        let bounded = Arc::new(bounded);
        let run = Run::on_network(bounded.clone());
        let confirm = || run.hold("isolate n1", FaultPhase::Installed, || {});
        assert_eq!(resumed_after(&with_traffic(&bounded, confirm)), None);
    }
    let network = unbounded(sandbox);
    let mut own = echo_connection(&network);
    // Transmissions occur at 0, 0.2, 0.6, 1.4, 3 and 6.2 s. The heal falls between the last two.
    let sending = Mutex::new(Some(own.try_clone().unwrap()));
    let send = |event: &FaultEvent| {
        if event.what == FaultPhase::Installed
            && let Some(mut sending) = sending.lock().unwrap().take()
        {
            sending.write_all(&[2]).unwrap();
        }
    };
    let run = Run::on_network(network.clone());
    let faults = schedule(&["0+4000 isolate n1", "200+3000 isolate n1"]);
    let report = with_traffic(&network, || run.inject(&faults, send));
    let second = &report.records[1];
    assert!(second.effect.is_installed() && second.healed, "{second:?}");

    own.read_exact(&mut [0]).unwrap();
    let resumed_at = run.began.elapsed();
    let (healing, backoff) = assert_healed_before_resumption(&report);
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
    let mut open = echo_connection(&network);
    open.set_read_timeout(Some(2 * LONG)).unwrap();
    let listen = || TcpListener::bind((address(N1), 0)).unwrap();
    let listener = in_node(&*network, N1, listen);
    let to = listener.local_addr().unwrap();
    let dial = move || TcpStream::connect(to).unwrap();
    let mut closed = in_node(&*network, N2, dial);
    let (mut receiver, _) = listener.accept().unwrap();
    receiver.set_read_timeout(Some(2 * LONG)).unwrap();

    let cut = network.cut(&Grudge::isolate(N1, 2)).unwrap();
    open.write_all(&[2]).unwrap();
    closed.write_all(b"goodbye").unwrap();
    drop(closed);
    let late = network.namespace(N2).spawn("dial", dial).unwrap();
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
    let mut own = echo_connection(&network);
    let run = Run::on_network(network.clone());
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
        run.inject(&schedule(&["0+* cut n2 -> n1"]), |_| {})
    });
    assert_healed_before_resumption(&report);
    own.read_exact(&mut [0]).unwrap();
}

pub(crate) fn measuring_backoff_sends_no_packets(sandbox: &Sandbox) {
    let network = unbounded(sandbox);
    let mut idle = echo_connection(&network);
    let run = Run::on_network(network.clone());
    let report = run.inject(&schedule(&["0+300 isolate n1"]), |_| {});
    let record = report.record();
    assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
    assert_eq!(network.traffic().cut, 0);
    echo(&mut idle, 2).unwrap();
}

/// Returns the backoff that remained after the first fault's heal, according to its confirmation.
fn resumed_after(report: &Report) -> Option<Duration> {
    let Effect::Installed(Proof::Cut(dropped)) = &report.records[0].effect else {
        panic!("{report:?}")
    };
    dropped.resumed_after_ms.map(Duration::from_millis)
}

/// Asserts that the first fault was healed before its backoff ended. Returns the time at which the
/// heal began, and the backoff.
fn assert_healed_before_resumption(report: &Report) -> (Duration, Duration) {
    let [healing, healed] = [FaultPhase::Healing, FaultPhase::Healed].map(|phase| {
        let is_it = |event: &&FaultEvent| event.fault == 1 && event.what == phase;
        Duration::from_nanos(report.events.iter().find(is_it).unwrap().time_ns)
    });
    let backoff = resumed_after(report).expect("the backoff is reported");
    assert!(healed < healing + backoff, "{report:?}");
    (healing, backoff)
}

/// Runs `work` while n1 sends datagrams to n2, so that partitions are hit and can be confirmed.
fn with_traffic(network: &Switch, work: impl FnOnce() -> Report) -> Report {
    let done = AtomicBool::new(false);
    let socket = in_node(network, N1, || UdpSocket::bind((address(N1), 0)).unwrap());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Relaxed) {
                socket.send_to(b"beat", at(N2.into())).unwrap();
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        let report = work();
        done.store(true, Relaxed);
        report
    })
}
