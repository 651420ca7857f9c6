//! The thread that carries packets: never blocks but in epoll.

use std::{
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
    process::setpriority_process,
};

use super::{
    SharedState, delay_queue::DelayQueue, link::LinkOutput, lock, matrix::Matrix, port::Port,
};
use crate::{network::CLIENT_ADDRESS, sys};

/// Packets by what became of them.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) forwarded: AtomicU64,
    pub(super) cut: AtomicU64,
    pub(super) undelivered: AtomicU64,
    pub(super) overrun: AtomicU64,
}

/// The devices and what decides about their packets.
pub(super) struct Carrier {
    ports: Vec<Port>,
    shared: Arc<SharedState>,
    epoll: OwnedFd,
    /// Ends the wait when the first of the waiting packets is due.
    timer: TimerFd,
    delayed: DelayQueue,
    /// What the timer is set to.
    timer_at: Option<Instant>,
    /// The healed shapings whose packets were released.
    released: u64,
    /// When ports were last asked what they have dropped.
    polled_at: Instant,
}

/// How often ports are asked what they have dropped.
const OVERRUN_INTERVAL: Duration = Duration::from_millis(100);

/// The epoll tags of what is no port; ports are tagged with their index.
const WAKE: u64 = u64::MAX;
const TIMER: u64 = u64::MAX - 1;

/// Packets taken from one device under one lock: long enough to spread its cost, short enough that
/// a cut waits for some hundred microseconds at most.
const BATCH: usize = 64;

/// Where the receiver's address stands in an IPv4 header, which is at least 20 bytes long.
const DESTINATION: std::ops::Range<usize> = 16..20;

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
            released: 0,
            polled_at: Instant::now(),
        })
    }

    /// Runs until asked to quit.
    pub(super) fn carry(mut self) {
        // The kernel rounds this thread's waits up by 50 µs otherwise; where it may not be told
        // so, packets that wait are that much later.
        let _ = set_timerslack(1);
        // A wire does not wait until busy nodes leave it a processor; where it may not be put
        // before them, it does. A lower nice value would get it more of a processor, not sooner.
        if sys::set_realtime_priority().is_err() {
            let _ = setpriority_process(None, -10);
        }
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
                    // What they ask for is looked at in any case; reading quiets them.
                    WAKE => {
                        let _ = read(&self.shared.wake, &mut [0; 8]);
                        self.replace_ports();
                    }
                    TIMER => {
                        let _ = self.timer.wait();
                        self.timer_at = None;
                    }
                    port => {
                        let from = usize::try_from(port).expect("ports are few");
                        self.carry_batch(from, &mut buffer);
                    }
                }
            }
            self.deliver_due();
            self.count_overruns();
        }
    }

    /// Counts as the switch's own loss what the kernel has dropped before it was read.
    fn count_overruns(&mut self) {
        if self.polled_at.elapsed() < OVERRUN_INTERVAL {
            return;
        }
        self.polled_at = Instant::now();
        let dropped: u64 = self.ports.iter().map(Port::overrun).sum();
        self.shared.counters.overrun.fetch_add(dropped, Relaxed);
    }

    /// Puts fresh devices in the place of old ones, which end with that: closing one takes it out
    /// of epoll and its interface out of its namespace.
    fn replace_ports(&mut self) {
        let shared = Arc::clone(&self.shared);
        for (index, port) in lock(&shared.fresh).drain(..) {
            self.ports[index] = port;
            let tag = epoll::EventData::new_u64(index as u64);
            let device = self.ports[index].as_fd();
            epoll::add(&self.epoll, device, tag, epoll::EventFlags::IN)
                .expect("a device of our own can be waited for");
        }
    }

    /// Sets the timer to the time at which the first waiting packet is due.
    fn set_timer(&mut self) {
        let due = self.delayed.first_due();
        if due == self.timer_at {
            return;
        }
        self.timer_at = due;
        let set = match due {
            None => self.timer.unset(),
            Some(due) => {
                // A timer set to nothing would never go off.
                let left = due.saturating_duration_since(Instant::now());
                let left = left.max(Duration::from_nanos(1));
                let once = Expiration::OneShot(TimeSpec::from_duration(left));
                self.timer.set(once, TimerSetTimeFlags::empty())
            }
        };
        set.expect("a timer of our own can be set to any time from now");
    }

    fn carry_batch(&mut self, from: usize, buffer: &mut [u8]) {
        let shared = Arc::clone(&self.shared);
        let matrix = lock(&shared.matrix);
        // Those that waited for a shaping which is gone come before those that meet none.
        self.release_healed(&matrix);
        for _ in 0..BATCH {
            // A non-blocking device has a packet, or says that it has none.
            let Ok(length) = self.ports[from].read(buffer) else {
                return;
            };
            self.carry_packet(&matrix, from, &buffer[..length]);
        }
    }

    fn carry_packet(&mut self, matrix: &Matrix, from: usize, packet: &[u8]) {
        // Broadcasts and what else is for nobody here are dropped, as on a router.
        let Some(to) = self.receiver(packet) else {
            return;
        };
        if !self.passes(matrix, from, to) {
            return;
        }
        if matrix.links(from, to).is_empty() {
            self.deliver(to, packet);
        } else {
            self.carry_shaped(matrix, from, to, packet);
        }
    }

    /// Lets a packet pass the links of its edge, and what answers it those of the way back.
    fn carry_shaped(&mut self, matrix: &Matrix, from: usize, to: usize, packet: &[u8]) {
        let due = Instant::now();
        // Whatever is due comes before it.
        self.deliver_delayed(matrix, due);
        let output = LinkOutput::of(due, packet.to_vec());
        for bytes in self.cross(matrix, (from, to), output, due) {
            if self.passes(matrix, to, from) {
                let answer = LinkOutput::of_ours(due, bytes);
                let answers = self.cross(matrix, (to, from), answer, due);
                assert!(answers.is_empty(), "nothing answers a reset of ours");
            }
        }
    }

    /// Lets it pass the links of an edge, one after the other; returns what goes back.
    fn cross(
        &mut self,
        matrix: &Matrix,
        (from, to): (usize, usize),
        mut output: LinkOutput,
        due: Instant,
    ) -> Vec<Vec<u8>> {
        for link in matrix.links(from, to) {
            let mut link = lock(link);
            for packet in std::mem::take(&mut output.onward) {
                link.carry(packet, &mut output);
            }
        }
        for packet in output.onward {
            if packet.due <= due {
                self.deliver(to, &packet.bytes);
            } else if !self.delayed.push(packet.due, from, to, packet.bytes) {
                self.shared.counters.undelivered.fetch_add(1, Relaxed);
            }
        }
        output.back
    }

    /// Delivers what is due by now. A cut that came meanwhile blocks it, and counts it.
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

    /// Delivers what waited on edges that nothing shapes any more.
    fn release_healed(&mut self, matrix: &Matrix) {
        if matrix.healed == self.released {
            return;
        }
        self.released = matrix.healed;
        let is_shaped = |from, to| !matrix.links(from, to).is_empty();
        for packet in self.delayed.release(is_shaped) {
            self.deliver_unless_cut(matrix, packet.from, packet.to, &packet.bytes);
        }
    }

    fn deliver_unless_cut(&self, matrix: &Matrix, from: usize, to: usize, packet: &[u8]) {
        if self.passes(matrix, from, to) {
            self.deliver(to, packet);
        }
    }

    /// Whether no cut blocks a packet; one that is blocked is counted.
    fn passes(&self, matrix: &Matrix, from: usize, to: usize) -> bool {
        let passes = matrix.passes(from, to);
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

    /// The port of the address that an IPv4 packet is for.
    fn receiver(&self, packet: &[u8]) -> Option<usize> {
        let is_ipv4 = packet.first().is_some_and(|byte| byte >> 4 == 4);
        let destination: [u8; 4] = packet.get(DESTINATION)?.try_into().ok()?;
        if !is_ipv4 {
            return None;
        }
        if destination == CLIENT_ADDRESS.octets() {
            return Some(0);
        }
        match destination {
            [10, 77, 0, node] if (1..self.ports.len()).contains(&node.into()) => Some(node.into()),
            _ => None,
        }
    }
}
