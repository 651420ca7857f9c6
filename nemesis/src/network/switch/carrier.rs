//! The switch's forwarding thread. It blocks only in epoll.
//!
//! The thread reads packets from *ports*, which are the devices of the clients (index 0) and of
//! each node (index N). The [`Matrix`] lists the faults of each *edge*, a pair of ports `from` and
//! `to`. A packet passes these stages in order:
//!
//! 1. Partitions (*cuts*) drop it.
//! 2. *Taps*, which observe all packets, and *gates*, which queue an edge's messages, may hold it.
//! 3. Each packet fault on the edge (a *link*) may lose, alter, duplicate or delay it.

mod gated;

use std::{
    net::Ipv4Addr,
    os::fd::{AsFd, OwnedFd},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use nix::sys::{
    prctl::set_timerslack,
    time::TimeSpec,
    timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags},
};
use rustix::{
    buffer::spare_capacity,
    event::epoll,
    io::{Errno, read},
};

use super::{
    SharedState, delay_queue::DelayQueue, link::LinkOutput, lock, matrix::Matrix, packet,
    port::Port,
};
use crate::{
    network::{CLIENT_ADDRESS, tap::TapVerdict, veth::endpoint_index},
    node::{Edge, Endpoint, Node},
    sys,
};

/// Packet counts by outcome; see [`super::Traffic`].
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) forwarded: AtomicU64,
    pub(super) cut: AtomicU64,
    pub(super) undelivered: AtomicU64,
    pub(super) overrun: AtomicU64,
}

/// The state of the forwarding thread.
pub(super) struct Carrier {
    ports: Vec<Port>,
    shared: Arc<SharedState>,
    epoll: OwnedFd,
    /// Fires when the first delayed packet is due.
    timer: TimerFd,
    delayed: DelayQueue,
    /// The time for which `timer` is armed.
    timer_at: Option<Instant>,
    /// The earliest time at which `timer` may fire again.
    next_tick: Instant,
    /// The value of [`Matrix::healed`] when the delayed packets of healed faults were last
    /// delivered. A different value means that another packet fault has been healed since.
    healed_seen: u64,
    /// The time at which the ports' drop counters were last read.
    polled_at: Instant,
    /// The next time at which the gates retransmit TCP data that they have released but the
    /// receiver has not acknowledged. It is `None` while no retransmission is scheduled.
    resend_at: Option<Instant>,
}

/// The interval for reading the ports' drop counters.
const OVERRUN_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest interval between two wake-ups for delayed packets. Without it, most of the thread's
/// CPU time would go into waking up once for each packet.
const TICK: Duration = Duration::from_millis(1);

/// The epoll tags of the eventfd and the timer. Ports are tagged with their index.
const WAKE: u64 = u64::MAX;
const TIMER: u64 = u64::MAX - 1;

/// The number of packets read from one device per lock acquisition. It amortizes the locking, while
/// a new partition waits for at most a few hundred microseconds.
const BATCH: usize = 64;

/// The broadcast address of the cluster's subnet.
const BROADCAST: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 255);

impl Carrier {
    pub(super) fn new(ports: Vec<Port>, shared: Arc<SharedState>) -> std::io::Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let flags = TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?;
        let watch = |of: std::os::fd::BorrowedFd<'_>, tag| {
            let tag = epoll::EventData::new_u64(tag);
            epoll::add(&epoll, of, tag, epoll::EventFlags::IN)
        };
        watch(shared.wake.as_fd(), WAKE)?;
        watch(timer.as_fd(), TIMER)?;
        for (index, port) in (0_u64..).zip(&ports) {
            watch(port.as_fd(), index)?;
        }
        Ok(Self {
            ports,
            shared,
            epoll,
            timer,
            delayed: DelayQueue::default(),
            timer_at: None,
            next_tick: Instant::now(),
            healed_seen: 0,
            polled_at: Instant::now(),
            resend_at: None,
        })
    }

    /// Forwards packets until the switch is dropped.
    pub(super) fn carry(mut self) {
        // Minimize timer slack. If this fails, delayed packets arrive up to 50 µs later.
        let _ = set_timerslack(1);
        // A real link does not wait for busy nodes to yield the CPU.
        sys::raise_priority();

        let mut events = Vec::with_capacity(self.ports.len() + 2);
        let mut buffer = vec![0_u8; usize::from(u16::MAX)];
        while !self.shared.quit.load(Relaxed) {
            self.set_timer();
            events.clear();
            match epoll::wait(&self.epoll, spare_capacity(&mut events), None) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(errno) => panic!("epoll of open descriptors failed: {errno}"),
            }

            for event in &events {
                match event.data.u64() {
                    // Reading only resets the descriptor. Due packets are checked below regardless.
                    WAKE => {
                        let _ = read(&self.shared.wake, &mut [0; 8]);
                        self.replace_ports();
                        self.carry_released();
                    }
                    TIMER => {
                        let _ = self.timer.wait();
                        self.timer_at = None;
                        self.next_tick = Instant::now() + TICK;
                    }
                    port => {
                        let from = usize::try_from(port).expect("ports are few");
                        self.carry_batch(from, &mut buffer);
                    }
                }
            }

            self.serve_gates();
            self.deliver_due();
            self.count_overruns();
        }
    }

    /// Adds the packets that the kernel dropped before they were read to the overrun counter.
    fn count_overruns(&mut self) {
        if self.polled_at.elapsed() < OVERRUN_INTERVAL {
            return;
        }
        self.polled_at = Instant::now();
        let dropped: u64 = self.ports.iter().map(Port::overrun).sum();
        self.shared.counters.overrun.fetch_add(dropped, Relaxed);
    }

    /// Installs the replacement ports. Dropping an old port removes it from epoll and deletes its
    /// interface.
    fn replace_ports(&mut self) {
        let shared = Arc::clone(&self.shared);
        for (index, port) in lock(&shared.fresh).drain(..) {
            self.ports[index] = port;
            let tag = epoll::EventData::new_u64(index as u64);
            let device = self.ports[index].as_fd();
            epoll::add(&self.epoll, device, tag, epoll::EventFlags::IN)
                .expect("an open device can be added to epoll");
        }
    }

    /// Arms the timer for the first delayed or repeated packet.
    fn set_timer(&mut self) {
        let due = self.delayed.first_due().map(|due| due.max(self.next_tick));
        let due = due.into_iter().chain(self.resend_at).min();
        if due == self.timer_at {
            return;
        }
        self.timer_at = due;
        let set = match due {
            None => self.timer.unset(),
            Some(due) => {
                // A zero expiration would disarm the timer.
                let left = due.saturating_duration_since(Instant::now());
                let left = left.max(Duration::from_nanos(1));
                let once = Expiration::OneShot(TimeSpec::from_duration(left));
                self.timer.set(once, TimerSetTimeFlags::empty())
            }
        };
        set.expect("a timerfd accepts any future expiration");
    }

    /// Reads up to [`BATCH`] packets from the port `from`, and forwards them.
    fn carry_batch(&mut self, from: usize, buffer: &mut [u8]) {
        let shared = Arc::clone(&self.shared);
        let matrix = lock(&shared.matrix);
        // Packets delayed by a healed fault must be delivered before newer ones.
        self.release_healed(&matrix);
        for _ in 0..BATCH {
            // The device is non-blocking, so an error means that it is drained.
            let Ok(length) = self.ports[from].read(buffer) else {
                return;
            };
            self.carry_packet(&matrix, from, &buffer[..length]);
        }
    }

    /// Forwards `packet` to the port of its destination address, or to all others if it is a
    /// multicast or broadcast. A packet for an unknown address is dropped.
    fn carry_packet(&mut self, matrix: &Matrix, from: usize, packet: &[u8]) {
        let Some(destination) = packet::destination(packet) else {
            return;
        };
        if destination.is_multicast() || destination.is_broadcast() || destination == BROADCAST {
            // Each copy is subject to the faults of its own edge.
            for to in (0..self.ports.len()).filter(|to| *to != from) {
                self.carry_to(matrix, from, to, packet);
            }
        } else if let Some(to) = self.port_of(destination) {
            self.carry_to(matrix, from, to, packet);
        }
    }

    /// Takes `packet` through the stages of one edge, which the module comment lists.
    fn carry_to(&mut self, matrix: &Matrix, from: usize, to: usize, packet: &[u8]) {
        if !self.passes(matrix, from, to) {
            return;
        }

        let edge = Edge::new(endpoint(from), endpoint(to));
        // The taps that want to know when this packet will be delivered.
        let mut tracking = Vec::new();
        let mut is_withheld = false;
        for tap in &matrix.taps {
            let segment = packet::segment(edge, packet);
            match segment.map(|segment| tap.inspect(&segment)) {
                None | Some(TapVerdict::Forward) => {}
                Some(TapVerdict::Track) => tracking.push(tap),
                Some(TapVerdict::Withhold) => is_withheld = true,
            }
        }
        if !is_withheld {
            // A closed gate takes the packet here.
            is_withheld = self.is_gated(matrix, edge, packet);
        }

        if !is_withheld {
            if matrix.edges[from][to].links.is_empty() {
                self.deliver(to, packet);
            } else {
                self.carry_shaped(matrix, from, to, packet);
            }
        }
        for tap in tracking {
            tap.delivers_at(self.delayed.last_due(from, to).unwrap_or_else(Instant::now));
        }
    }

    /// Carries the packets that taps have released, as if they had just been sent.
    fn carry_released(&mut self) {
        let shared = Arc::clone(&self.shared);
        let packets = std::mem::take(&mut *lock(&shared.released));
        for (edge, packet) in packets {
            let [from, to] = [edge.from, edge.to].map(endpoint_index);
            self.carry_to(&lock(&shared.matrix), from.into(), to.into(), &packet);
        }
    }

    /// Applies the packet faults of an edge to `packet`, and those of the reverse edge to any
    /// forged resets.
    fn carry_shaped(&mut self, matrix: &Matrix, from: usize, to: usize, packet: &[u8]) {
        let now = Instant::now();
        // Deliver packets that are already due first, to preserve the order.
        self.deliver_delayed(matrix, now);
        let output = LinkOutput::of(now, packet.to_vec());
        for bytes in self.cross(matrix, from, to, output, now) {
            if self.passes(matrix, to, from) {
                let reset = LinkOutput::forged(now, bytes);
                let replies = self.cross(matrix, to, from, reset, now);
                assert!(
                    replies.is_empty(),
                    "a forged reset never triggers another one"
                );
            }
        }
    }

    /// Passes the packets of `output` through each packet fault of the edge in turn, and delivers
    /// or queues the result. Returns the TCP resets that the faults have forged for the sender.
    fn cross(
        &mut self,
        matrix: &Matrix,
        from: usize,
        to: usize,
        mut output: LinkOutput,
        now: Instant,
    ) -> Vec<Vec<u8>> {
        for link in &matrix.edges[from][to].links {
            let mut link = lock(link);
            for packet in std::mem::take(&mut output.onward) {
                link.carry(packet, &mut output);
            }
        }
        for packet in output.onward {
            if packet.due <= now {
                self.deliver(to, &packet.bytes);
            } else if !self.delayed.push(packet.due, from, to, packet.bytes) {
                self.shared.counters.undelivered.fetch_add(1, Relaxed);
            }
        }
        output.back
    }

    /// Delivers the delayed packets that are due. A partition installed in the meantime drops and
    /// counts them.
    fn deliver_due(&mut self) {
        if self.delayed.first_due().is_none() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let matrix = lock(&shared.matrix);
        self.release_healed(&matrix);
        self.deliver_delayed(&matrix, Instant::now());
    }

    fn deliver_delayed(&mut self, matrix: &Matrix, now: Instant) {
        while let Some(packet) = self.delayed.pop_due(now) {
            self.deliver_unless_cut(matrix, packet.from, packet.to, &packet.bytes);
        }
    }

    /// Delivers the delayed packets of edges that no longer have a packet fault.
    fn release_healed(&mut self, matrix: &Matrix) {
        if matrix.healed == self.healed_seen {
            return;
        }
        self.healed_seen = matrix.healed;
        let is_shaped = |from: usize, to: usize| !matrix.edges[from][to].links.is_empty();
        for packet in self.delayed.release(is_shaped) {
            self.deliver_unless_cut(matrix, packet.from, packet.to, &packet.bytes);
        }
    }

    fn deliver_unless_cut(&self, matrix: &Matrix, from: usize, to: usize, packet: &[u8]) {
        if self.passes(matrix, from, to) {
            self.deliver(to, packet);
        }
    }

    /// Returns true if no partition blocks the edge, and otherwise counts a dropped packet.
    fn passes(&self, matrix: &Matrix, from: usize, to: usize) -> bool {
        let passes = matrix.edges[from][to].passes();
        if !passes {
            self.shared.counters.cut.fetch_add(1, Relaxed);
        }
        passes
    }

    fn deliver(&self, to: usize, packet: &[u8]) {
        let counters = &self.shared.counters;
        match self.ports[to].write(packet) {
            Ok(()) => counters.forwarded.fetch_add(1, Relaxed),
            Err(_) => counters.undelivered.fetch_add(1, Relaxed),
        };
    }

    /// Returns the index of the port that has `address`.
    fn port_of(&self, address: Ipv4Addr) -> Option<usize> {
        if address == CLIENT_ADDRESS {
            return Some(0);
        }
        match address.octets() {
            [10, 77, 0, node] if (1..self.ports.len()).contains(&node.into()) => Some(node.into()),
            _ => None,
        }
    }
}

/// Returns the endpoint behind the port with the index `port`.
fn endpoint(port: usize) -> Endpoint {
    match u16::try_from(port).expect("ports are few") {
        0 => Endpoint::Clients,
        number => Endpoint::Node(Node(number)),
    }
}
