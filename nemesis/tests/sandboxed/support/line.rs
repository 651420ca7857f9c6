//! Measures a link from the outside, by sending numbered datagrams from n1 to n2 and recording when
//! each arrives.
//!
//! Loss is never inferred from a timeout. Without a delay fault, a packet's fate is decided when it
//! is sent, so a fence datagram sent after the heal arrives last. Delayed packets are awaited by
//! count.
//!
//! A busy machine can delay threads by more than the latency bounds under test. The measuring
//! threads therefore use real-time priority if permitted (as root), and one idle thread per CPU
//! records its wake-up latency ([`Line::noise`]). [`Line::measure_quietly`] repeats a measurement
//! until that latency is low.

use std::{
    collections::BTreeSet,
    io::IoSliceMut,
    net::{SocketAddr, UdpSocket},
    os::fd::AsRawFd,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use nix::{
    sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
    sys::socket::{
        ControlMessageOwned, MsgFlags, recvmsg, setsockopt,
        sockopt::{RcvBufForce, ReceiveTimestampns},
    },
    time::ClockId,
    unistd::Pid,
};
use ordeal_nemesis::{
    Edge, Node, PacketEffect,
    network::{Network, PacketFaultId, PacketSeed, address},
};

use super::{eventually, eventually_with};

pub(crate) const PORT: u16 = 9000;
/// The sequence number of the datagram that ends a measurement.
pub(crate) const FENCE: u32 = u32::MAX;

/// A bidirectional UDP link between n1 and n2, over any network backend.
pub(crate) struct Line {
    pub(crate) network: Box<dyn Network>,
    /// The sockets in the namespaces of n1 and n2.
    pub(crate) sockets: [UdpSocket; 2],
    /// The sorted wake-up latencies of the idle threads, one per millisecond of the last
    /// measurement.
    woken: Mutex<Vec<Duration>>,
}

/// A received datagram.
#[derive(Debug, Clone)]
pub(crate) struct Arrival {
    pub(crate) number: u32,
    /// The time from sending to arrival.
    pub(crate) late: Duration,
    /// The arrival time, on the clock of [`now`].
    pub(crate) at: Duration,
    pub(crate) payload: Vec<u8>,
}

impl Line {
    pub(crate) fn over(network: Box<dyn Network>) -> Self {
        let sockets = [Node(1), Node(2)].map(|node| {
            let bind = move || UdpSocket::bind((address(node), PORT)).unwrap();
            let inside = network.namespace(node).spawn("probe", bind).unwrap();
            let socket = inside.join().unwrap();
            let timeout = Some(Duration::from_secs(10));
            socket.set_read_timeout(timeout).unwrap();
            socket
        });
        set_realtime_priority();
        let woken = Mutex::default();
        Self {
            network,
            sockets,
            woken,
        }
    }

    /// Returns the extra latency that machine load may have added in the last measurement: twice
    /// the `permille` quantile of the wake-up latency, because a packet waits for a thread both
    /// when it is sent and when it is due.
    ///
    /// Each wait exceeds the 750th permille one time in four, so at least one of two does at most
    /// half of the time. The median is therefore late by at most `noise(750)`, and the 90th
    /// percentile by at most `noise(950)`. The noise is negligible on an idle machine or as root.
    pub(crate) fn noise(&self, permille: usize) -> Duration {
        let woken = self.woken.lock().unwrap();
        2 * woken[(woken.len() - 1) * permille / 1000]
    }

    /// Measures until the wake-up latency is low, for at most four seconds, and returns the
    /// measurement with the lowest one. The choice does not depend on the packets' own latency.
    pub(crate) fn measure_quietly(&self, send: &Send) -> Vec<Arrival> {
        let quiet = Duration::from_micros(500) + slack() / 10;
        let began = Instant::now();
        let late = |woken: &[Duration]| woken[(woken.len() - 1) * 950 / 1000];
        let mut quietest: Option<(Vec<Duration>, Vec<Arrival>)> = None;
        while quietest.as_ref().is_none_or(|(least, _)| {
            late(least) >= quiet && began.elapsed() < Duration::from_secs(4)
        }) {
            let arrived = self.measure(send, send.count as usize, || {});
            let woken = std::mem::take(&mut *self.woken.lock().unwrap());
            if quietest
                .as_ref()
                .is_none_or(|(least, _)| late(&woken) < late(least))
            {
                quietest = Some((woken, arrived));
            }
        }
        let (woken, arrived) = quietest.expect("at least one measurement was made");
        *self.woken.lock().unwrap() = woken;
        arrived
    }

    pub(crate) fn shape(&self, shaping: &str, seed: u64) -> PacketFaultId {
        let edges = BTreeSet::from([Edge::new(Node(1), Node(2))]);
        let seed = PacketSeed { seed, fault: 1 };
        let shaping = shaping.parse().unwrap();
        self.network.shape(&edges, &shaping, seed).unwrap()
    }

    /// Sends numbered datagrams, calls `end` once `awaited` of them have arrived, and then sends
    /// the fence. Returns the datagrams that arrived before the fence.
    pub(crate) fn measure(&self, send: &Send, awaited: usize, end: impl FnOnce()) -> Vec<Arrival> {
        let [n1, n2] = [0, 1].map(|i: usize| {
            self.sockets[i ^ usize::from(send.backwards)]
                .try_clone()
                .unwrap()
        });
        let to = SocketAddr::from((address(Node(if send.backwards { 1 } else { 2 })), PORT));
        setsockopt(&n2, ReceiveTimestampns, &true).unwrap();
        // Buffer all datagrams in case the receiving thread is delayed. This requires root.
        let _ = setsockopt(&n2, RcvBufForce, &(16 << 20));
        let monitor = WakeupMonitor::start();
        let (count, epoch) = (Arc::new(AtomicUsize::new(0)), Instant::now());
        let counter = Arc::clone(&count);
        let receiving = std::thread::spawn(move || {
            let (mut arrived, mut buffer) = (Vec::new(), [0; 2048]);
            loop {
                let (length, at) = receive(&n2, &mut buffer);
                let number = u32::from_le_bytes(buffer[..4].try_into().unwrap());
                if number == FENCE {
                    return arrived;
                }
                let sent = u64::from_le_bytes(buffer[4..12].try_into().unwrap());
                arrived.push(Arrival {
                    number,
                    late: at.saturating_sub(Duration::from_nanos(sent)),
                    at,
                    payload: buffer[12..length].to_vec(),
                });
                counter.fetch_add(1, Relaxed);
            }
        });
        // Pin the sender, because the kernel can reorder a flow that is sent from two CPUs.
        let cpus = sched_getaffinity(Pid::from_raw(0)).unwrap();
        let mut one = CpuSet::new();
        one.set(sched_getcpu().unwrap()).unwrap();
        sched_setaffinity(Pid::from_raw(0), &one).unwrap();
        let mut datagram = vec![0; send.bytes];
        for number in 0..send.count {
            let due = epoch + send.every * number;
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            datagram[..4].copy_from_slice(&number.to_le_bytes());
            let sent = u64::try_from(now().as_nanos()).unwrap();
            datagram[4..12].copy_from_slice(&sent.to_le_bytes());
            n1.send_to(&datagram, to).unwrap();
        }
        sched_setaffinity(Pid::from_raw(0), &cpus).unwrap();
        let missing = || {
            let lost = self.network.lost_unasked();
            format!(
                "{awaited} datagrams arrive; got {}, and the network reports {lost:?} lost",
                count.load(Relaxed)
            )
        };
        eventually_with(missing, || count.load(Relaxed) >= awaited);
        end();
        datagram[..4].copy_from_slice(&FENCE.to_le_bytes());
        n1.send_to(&datagram, to).unwrap();
        let arrived = receiving.join().unwrap();
        *self.woken.lock().unwrap() = monitor.end();
        arrived
    }

    /// Waits until `count` packets have hit the fault, heals it, and returns the backend's counter
    /// for `effect`.
    pub(crate) fn heal(&self, id: PacketFaultId, count: u64, effect: PacketEffect) -> usize {
        eventually("all packets hit the fault", || {
            self.network.shaped(id).unwrap().total().packets == count
        });
        let shaped = self.network.unshape(id).unwrap().total();
        usize::try_from(shaped.effects[&effect]).unwrap()
    }

    /// Measures under a packet fault without delay. Returns the arrivals and the backend's counter
    /// for `effect`.
    pub(crate) fn under(&self, shaping: &str, effect: PacketEffect) -> (Vec<Arrival>, usize) {
        let (id, mut hits) = (self.shape(shaping, 1), 0);
        let arrived = self.measure(&Send::default(), 0, || {
            hits = self.heal(id, 1000, effect);
        });
        (arrived, hits)
    }

    /// Asserts that packets pass unchanged and without delay in both directions.
    pub(crate) fn assert_clean(&self) {
        assert!(self.network.shapings().is_empty());
        for backwards in [false, true] {
            let send = Send {
                count: 100,
                backwards,
                ..Send::default()
            };
            let arrived = self.measure_quietly(&send);
            assert!(numbers(&arrived).into_iter().eq(0..100));
            assert!(arrived.iter().all(|arrival| arrival.payload == [0; 52]));
            let (late, noise) = (median(&arrived), self.noise(750));
            let most = Duration::from_millis(2) + noise + slack();
            assert!(late < most, "{late:?}, with a noise of {noise:?}");
        }
    }
}

/// Gives the calling thread real-time priority, if permitted.
#[allow(unsafe_code, reason = "no safe wrapper makes this call")]
fn set_realtime_priority() {
    // SAFETY: `sched_param` is a C struct of integers, so all zeros is a valid value. The call
    // reads it from a live local, and pid 0 means the calling thread.
    unsafe {
        let mut least: libc::sched_param = std::mem::zeroed();
        least.sched_priority = 1;
        libc::sched_setscheduler(0, libc::SCHED_FIFO, &raw const least);
    }
}

/// One thread per CPU that sleeps for a millisecond at a time, at the same priority as the switch,
/// to measure wake-up latency.
struct WakeupMonitor {
    done: Arc<AtomicBool>,
    threads: Vec<std::thread::JoinHandle<Vec<Duration>>>,
}

impl WakeupMonitor {
    fn start() -> Self {
        let (done, epoch) = (Arc::new(AtomicBool::new(false)), Instant::now());
        let cpus = sched_getaffinity(Pid::from_raw(0)).unwrap();
        let here = (0..CpuSet::count()).filter(|&cpu| cpus.is_set(cpu).unwrap());
        let threads = here.map(|cpu| {
            let over = Arc::clone(&done);
            std::thread::spawn(move || {
                let mut one = CpuSet::new();
                one.set(cpu).unwrap();
                sched_setaffinity(Pid::from_raw(0), &one).unwrap();
                set_realtime_priority();
                let (mut due, mut late) = (epoch, Vec::new());
                while !over.load(Relaxed) || late.is_empty() {
                    due += Duration::from_millis(1);
                    std::thread::sleep(due.saturating_duration_since(Instant::now()));
                    late.push(due.elapsed());
                }
                late
            })
        });
        let threads = threads.collect();
        Self { done, threads }
    }

    /// Stops the threads. Returns the worst latency of each millisecond, sorted.
    fn end(self) -> Vec<Duration> {
        self.done.store(true, Relaxed);
        let mut latest = Vec::new();
        for thread in self.threads {
            let late = thread.join().unwrap();
            latest.resize(late.len().max(latest.len()), Duration::ZERO);
            for (latest, late) in latest.iter_mut().zip(late) {
                *latest = late.max(*latest);
            }
        }
        latest.sort();
        latest
    }
}

/// Reads the clock that the kernel uses for packet timestamps.
fn now() -> Duration {
    ClockId::CLOCK_REALTIME.now().unwrap().into()
}

/// Receives one datagram. Returns its length and its kernel timestamp, which does not depend on
/// when this thread runs.
fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> (usize, Duration) {
    let mut space = nix::cmsg_space!(nix::sys::time::TimeSpec);
    let mut parts = [IoSliceMut::new(buffer)];
    let (descriptor, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    let received = recvmsg::<()>(descriptor, &mut parts, Some(&mut space), flags);
    let received = received.expect("the fence arrives");
    let stamp = received.cmsgs().unwrap().find_map(|message| match message {
        ControlMessageOwned::ScmTimestampns(stamp) => Some(stamp.into()),
        _ => None,
    });
    (
        received.bytes,
        stamp.expect("the datagram has a kernel timestamp"),
    )
}

/// Returns the extra latency to tolerate on a slow machine, such as an emulator. It is set by
/// `ORDEAL_SLACK_MS` and defaults to zero.
pub(crate) fn slack() -> Duration {
    let given = std::env::var("ORDEAL_SLACK_MS").ok();
    let ms = given.map_or(0, |text| text.parse().expect("a number of milliseconds"));
    Duration::from_millis(ms)
}

/// The traffic of a measurement. The default is 1000 datagrams of 64 bytes from n1 to n2, one every
/// 200 µs.
pub(crate) struct Send {
    pub(crate) count: u32,
    pub(crate) every: Duration,
    pub(crate) bytes: usize,
    pub(crate) backwards: bool,
}

impl Default for Send {
    fn default() -> Self {
        Self {
            count: 1000,
            every: Duration::from_micros(200) + slack() / 10,
            bytes: 64,
            backwards: false,
        }
    }
}

pub(crate) fn numbers(arrived: &[Arrival]) -> Vec<u32> {
    arrived.iter().map(|arrival| arrival.number).collect()
}

/// Returns the `permille` quantile of the latencies.
pub(crate) fn quantile(arrived: &[Arrival], permille: usize) -> Duration {
    let mut late: Vec<Duration> = arrived.iter().map(|arrival| arrival.late).collect();
    late.sort();
    late[(late.len() - 1) * permille / 1000]
}

pub(crate) fn median(arrived: &[Arrival]) -> Duration {
    quantile(arrived, 500)
}

/// Asserts that 50 packets arrived `each_ms` milliseconds apart. Uses the median duration of 25
/// consecutive intervals, so that one scheduling delay does not matter.
pub(crate) fn assert_pace(arrived: &[Arrival], each_ms: u32) {
    let spans = arrived[..25].iter().zip(&arrived[25..]);
    let mut spans: Vec<Duration> = spans.map(|(first, last)| last.at - first.at).collect();
    spans.sort();
    let (took, expected) = (spans[12], Duration::from_millis(25) * each_ms);
    eprintln!("25 packets of {each_ms} ms took {took:?}");
    assert!(took.abs_diff(expected) < expected / 20, "{took:?}");
}
