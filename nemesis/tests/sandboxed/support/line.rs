//! Measures a link from the outside, by sending numbered datagrams from n1 to n2 and recording when
//! each arrives.
//!
//! Loss is never inferred from a timeout. Without a delay fault, a packet's fate is decided when it
//! is sent, so a fence datagram sent after the heal arrives last. Delayed packets are awaited by
//! count.
//!
//! A busy machine can only make packets later, so tests assert lower bounds on latency.

use std::{
    collections::BTreeSet,
    io::IoSliceMut,
    net::{SocketAddr, UdpSocket},
    os::fd::AsRawFd,
    time::Duration,
};

use nix::{
    sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
    sys::socket::{
        ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt::ReceiveTimestampns,
    },
    time::ClockId,
    unistd::Pid,
};
use ordeal_nemesis::{
    Edge, PacketEffect,
    network::{Network, NetworkError, PacketFaultId, PacketSeed, address},
};

use super::{N1, N2, PORT, TIMEOUT, eventually, in_node};

/// The number of datagrams by which the sender may be ahead of the receiver. They fit in every
/// queue on their way, so none is lost while a thread is delayed.
const WINDOW: u32 = 100;
/// The sequence number of the datagram that ends a measurement.
pub(crate) const FENCE: u32 = u32::MAX;

/// A bidirectional UDP link between n1 and n2, over any network backend.
pub(crate) struct Line {
    pub(crate) network: Box<dyn Network>,
    /// The sockets in the namespaces of n1 and n2.
    pub(crate) sockets: [UdpSocket; 2],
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
        let sockets = [N1, N2].map(|node| {
            let bind = move || UdpSocket::bind((address(node), PORT)).unwrap();
            let socket = in_node(&*network, node, bind);
            socket.set_read_timeout(Some(TIMEOUT)).unwrap();
            setsockopt(&socket, ReceiveTimestampns, &true).unwrap();
            socket
        });
        // Resolve the addresses now. Packets that wait for ARP are overtaken by later ones.
        for (from, to) in [(&sockets[0], &sockets[1]), (&sockets[1], &sockets[0])] {
            from.send_to(&[], to.local_addr().unwrap()).unwrap();
            to.recv(&mut [0]).unwrap();
        }
        Self { network, sockets }
    }

    /// Installs a packet fault from n1 to n2.
    pub(crate) fn try_shape(
        &self,
        shaping: &str,
        seed: u64,
    ) -> Result<PacketFaultId, NetworkError> {
        let edges = BTreeSet::from([Edge::new(N1, N2)]);
        let seed = PacketSeed { seed, fault: 1 };
        self.network.shape(&edges, &shaping.parse().unwrap(), seed)
    }

    pub(crate) fn shape(&self, shaping: &str, seed: u64) -> PacketFaultId {
        self.try_shape(shaping, seed).unwrap()
    }

    /// Sends numbered datagrams, calls `end` once `awaited` of them have arrived, and then sends
    /// the fence. Returns the datagrams that arrived before the fence.
    pub(crate) fn measure(&self, send: &Send, awaited: usize, end: impl FnOnce()) -> Vec<Arrival> {
        let from = usize::from(send.backwards);
        let (sender, receiver) = (&self.sockets[from], &self.sockets[1 - from]);
        let to: SocketAddr = receiver.local_addr().unwrap();
        let mut datagram = vec![0; send.bytes];
        let mut transmit = |number: u32| {
            datagram[..4].copy_from_slice(&number.to_le_bytes());
            let sent = u64::try_from(now().as_nanos()).unwrap();
            datagram[4..12].copy_from_slice(&sent.to_le_bytes());
            sender.send_to(&datagram, to).unwrap();
        };
        let next = || {
            receive(receiver).unwrap_or_else(|error| {
                let lost = self.network.lost_unasked();
                panic!("no datagram arrives ({error}), and the network reports {lost:?} lost")
            })
        };
        // Pin the sender, because the kernel can reorder a flow that is sent from two CPUs.
        let cpus = sched_getaffinity(Pid::from_raw(0)).unwrap();
        let mut one = CpuSet::new();
        one.set(sched_getcpu().unwrap()).unwrap();
        sched_setaffinity(Pid::from_raw(0), &one).unwrap();
        let (mut arrived, mut highest) = (Vec::new(), 0);
        for number in 0..send.count {
            while number >= highest + WINDOW {
                let arrival = next();
                highest = highest.max(arrival.number);
                arrived.push(arrival);
            }
            transmit(number);
        }
        while arrived.len() < awaited {
            arrived.push(next());
        }
        end();
        transmit(FENCE);
        sched_setaffinity(Pid::from_raw(0), &cpus).unwrap();
        arrived.extend(std::iter::repeat_with(next).take_while(|it| it.number != FENCE));
        arrived
    }

    /// Sends `count` numbered datagrams from n1 to n2, and waits for all of them.
    pub(crate) fn deliver(&self, count: u32) -> Vec<Arrival> {
        self.measure(&Send::of(count), count as usize, || {})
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

    /// Sends 1000 datagrams under the packet fault `id`, which has no delay, and heals it. Returns
    /// the arrivals and the backend's counter for `effect`.
    pub(crate) fn under(&self, id: PacketFaultId, effect: PacketEffect) -> (Vec<Arrival>, usize) {
        let mut hits = 0;
        let arrived = self.measure(&Send::of(1000), 0, || hits = self.heal(id, 1000, effect));
        self.assert_clean();
        (arrived, hits)
    }

    /// Asserts that no packet fault is left, and that packets pass unchanged in both directions.
    pub(crate) fn assert_clean(&self) {
        assert!(self.network.shapings().is_empty());
        self.assert_passes(false);
        self.assert_passes(true);
    }

    pub(crate) fn assert_passes(&self, backwards: bool) {
        let send = Send {
            backwards,
            ..Send::of(100)
        };
        let arrived = self.measure(&send, 100, || {});
        assert_eq!(numbers(&arrived), Vec::from_iter(0..100));
        assert!(arrived.iter().all(|arrival| arrival.payload == [0; 52]));
    }
}

/// Reads the clock that the kernel uses for packet timestamps.
fn now() -> Duration {
    ClockId::CLOCK_REALTIME.now().unwrap().into()
}

/// Receives one datagram. Its arrival time is the kernel's, and does not depend on when this thread
/// runs.
fn receive(socket: &UdpSocket) -> nix::Result<Arrival> {
    let (mut buffer, mut space) = ([0; 2048], nix::cmsg_space!(nix::sys::time::TimeSpec));
    let mut parts = [IoSliceMut::new(&mut buffer)];
    let (descriptor, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    let received = recvmsg::<()>(descriptor, &mut parts, Some(&mut space), flags)?;
    let stamp = received.cmsgs()?.find_map(|message| match message {
        ControlMessageOwned::ScmTimestampns(stamp) => Some(Duration::from(stamp)),
        _ => None,
    });
    let (length, at) = (received.bytes, stamp.expect("a kernel timestamp"));
    let sent = u64::from_le_bytes(buffer[4..12].try_into().unwrap());
    Ok(Arrival {
        number: u32::from_le_bytes(buffer[..4].try_into().unwrap()),
        late: at.saturating_sub(Duration::from_nanos(sent)),
        at,
        payload: buffer[12..length].to_vec(),
    })
}

/// The traffic of a measurement.
pub(crate) struct Send {
    pub(crate) count: u32,
    pub(crate) bytes: usize,
    pub(crate) backwards: bool,
}

impl Send {
    /// Describes `count` datagrams of 64 bytes from n1 to n2.
    pub(crate) fn of(count: u32) -> Self {
        Self {
            count,
            bytes: 64,
            backwards: false,
        }
    }
}

pub(crate) fn numbers(arrived: &[Arrival]) -> Vec<u32> {
    arrived.iter().map(|arrival| arrival.number).collect()
}

/// Asserts that every datagram took at least `ms` milliseconds.
pub(crate) fn assert_late_by(arrived: &[Arrival], ms: u64) {
    let least = arrived.iter().map(|arrival| arrival.late).min().unwrap();
    assert!(least >= Duration::from_millis(ms), "{least:?}");
}
