//! Tests that partitions report the remaining TCP backoff if it is not capped, without sending
//! packets or waiting in order to measure it.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Effect, Grudge, Proof,
    injector::FaultPhase,
    network::{Network, OldConnection, Switch, SwitchOptions, TcpBackoff, address},
    sandbox::Sandbox,
};

use super::{echo, echo_connection};
use crate::support::{
    self, N1, N2, TIMEOUT, eventually, eventually_some, in_node, matched,
    probes::set,
    run::{Run, schedule},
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
    let mut old = eventually_some("n1 connects", || OldConnection::over(&*switch, &grudge));
    let cut = switch.cut(&grudge).unwrap();
    old.send().unwrap();
    // Transmissions occur at 0, 0.2, 0.6 and 1.4 s. After a heal between the last two, the fourth
    // succeeds.
    eventually("the retransmission at 0.6 s is dropped", || {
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

/// Keeps a partition until it has dropped `drops` transmissions of an open connection. Returns the
/// backoff in its confirmation, and the times from the start of its heal until the end of the heal
/// and until the connection resumed.
fn heal_after(network: &Arc<Switch>, drops: u64) -> (Option<Duration>, [Duration; 2]) {
    let (own, healing) = (echo_connection(network), OnceLock::new());
    let run = Run::on_network(network.clone());
    let report = run.inject(&schedule(&["0+1 cut n2 -> n1"]), |event| {
        if event.what == FaultPhase::Healing {
            (&own).write_all(&[2]).unwrap();
            let dropped = || network.dropped(network.cuts()[0]).unwrap().total();
            eventually("the backoff has grown", || dropped() >= drops);
            healing.set(Instant::now()).unwrap();
        }
    });
    let healed = healing.get().unwrap().elapsed();
    (&own).read_exact(&mut [0]).unwrap();
    assert!(report.record().healed, "{report:?}");
    let dropped = matched!(&report.record().effect, Effect::Installed(Proof::Cut(it)) => it);
    let backoff = dropped.resumed_after_ms.map(Duration::from_millis);
    (backoff, [healed, healing.get().unwrap().elapsed()])
}

pub(crate) fn heal_reports_the_backoff_without_waiting(sandbox: &Sandbox) {
    let bounded = Arc::new(switch(sandbox, 2));
    assert!(bounded.bounds_tcp_backoff() || !Path::new(RTO_MAX).exists());
    if bounded.bounds_tcp_backoff() {
        assert_eq!(heal_after(&bounded, 1).0, None);
    }
    drop(bounded);

    // Transmissions occur at 0, 0.2, 0.6, 1.4, 3 and 6.2 s. The heal follows the fifth.
    let (backoff, [healed, resumed]) = heal_after(&unbounded(sandbox), 5);
    let backoff = backoff.expect("the backoff is reported");
    assert!(healed < backoff, "{healed:?}, {backoff:?}");
    // The retransmission cannot be early. Allow half of the backoff for reading the timers on a
    // slow machine.
    assert!(resumed >= backoff / 2, "{resumed:?}, {backoff:?}");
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
