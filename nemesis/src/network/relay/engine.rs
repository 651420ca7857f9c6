//! The relay's thread. It owns all sockets and faults, and other threads send it requests.
//!
//! They cannot do the work themselves: the sockets of a thread that stands inside a node would be
//! redirected.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::OwnedFd,
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use rustix::{
    buffer::spare_capacity,
    event::{
        EventfdFlags, Timespec,
        epoll::{self, EventFlags},
        eventfd,
    },
};

use super::{
    address::{Block, CLIENTS, endpoint},
    connection::{Closed, Connection},
    datagrams::Datagrams,
    entrances::{Entrances, Route},
    sockets::{Listeners, Protocol},
    token::Token,
};
use crate::{
    network::switch::{FaultTable, Matrix},
    node::Edge,
};

/// The interval at which the nodes' sockets are listed.
const SCAN_INTERVAL: Duration = Duration::from_millis(128);
/// The first interval after a node has begun to open a socket. It then doubles.
const SCAN_INTERVAL_MIN: Duration = Duration::from_millis(1);

type Request = Box<dyn FnOnce(&mut Engine) + Send>;

/// A handle for sending requests to the relay's thread.
#[derive(Debug, Clone)]
pub(super) struct Remote {
    requests: mpsc::Sender<Request>,
    wake: Arc<OwnedFd>,
}

impl Remote {
    /// Runs `work` on the relay's thread. Returns `None` if that has ended.
    pub(super) fn ask<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Engine) -> T + Send + 'static,
    ) -> Option<T> {
        let (reply, answer) = mpsc::sync_channel(1);
        let request = move |engine: &mut Engine| drop(reply.send(work(engine)));
        self.tell(request);
        answer.recv().ok()
    }

    /// Like [`Remote::ask`], without waiting.
    pub(super) fn tell(&self, work: impl FnOnce(&mut Engine) + Send + 'static) {
        if self.requests.send(Box::new(work)).is_ok() {
            // The write fails only if the eventfd's 64-bit counter overflows.
            let _ = rustix::io::write(&*self.wake, &1_u64.to_ne_bytes());
        }
    }
}

pub(super) struct Engine {
    block: Block,
    nodes: u8,
    events: OwnedFd,
    pub(super) faults: FaultTable,
    matrix: Matrix,
    listeners: Listeners,
    /// The time of the next listing of the nodes' sockets, and the interval before it.
    next_scan: (Instant, Duration),
    entrances: Entrances,
    pub(super) datagrams: Datagrams,
    connections: BTreeMap<u32, Connection>,
    last_id: u32,
    timers: BTreeSet<(Instant, u32)>,
    buffer: Vec<u8>,
    /// The inodes of the sockets by which nodes have connected to themselves.
    pub(super) own_connections: BTreeSet<u64>,
    /// The blocked edges that a datagram of an unknown sender may have crossed.
    pub(super) crossed: BTreeSet<Edge>,
    /// The reason why a node's system call was denied, if one was.
    pub(super) denial: Option<String>,
    /// The number of the relay's own system calls that have failed.
    failures: u64,
    pub(super) is_stopping: bool,
}

impl Engine {
    /// Starts the thread of a relay for `nodes` nodes.
    pub(super) fn start(block: Block, nodes: u8) -> io::Result<(Remote, thread::JoinHandle<()>)> {
        let events = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let wake = Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        epoll::add(&events, &*wake, Token::Requests.into(), EventFlags::IN)?;
        let faults = FaultTable::default();
        let engine = Self {
            block,
            nodes,
            events,
            matrix: faults.matrix(nodes.into()),
            faults,
            listeners: Listeners::read(block)?,
            next_scan: (Instant::now(), SCAN_INTERVAL),
            entrances: Entrances::default(),
            datagrams: Datagrams::new(block),
            connections: BTreeMap::new(),
            last_id: 0,
            timers: BTreeSet::new(),
            buffer: vec![0; 1 << 16],
            own_connections: BTreeSet::new(),
            crossed: BTreeSet::new(),
            denial: None,
            failures: 0,
            is_stopping: false,
        };
        let ((requests, received), woken) = (mpsc::channel(), Arc::clone(&wake));
        let thread = thread::Builder::new().name("relay".to_owned());
        let thread = thread.spawn(move || engine.run(&received, &woken))?;
        Ok((Remote { requests, wake }, thread))
    }

    fn run(mut self, requests: &mpsc::Receiver<Request>, wake: &OwnedFd) {
        let mut events = Vec::with_capacity(64);
        while !self.is_stopping {
            let wait = self.do_due_work().saturating_duration_since(Instant::now());
            let timeout = Timespec::try_from(wait).ok();
            // If the wait is interrupted, the loop repeats it.
            let _ = epoll::wait(&self.events, spare_capacity(&mut events), timeout.as_ref());
            for event in events.drain(..) {
                match event.data.into() {
                    Token::Requests => {
                        let _ = rustix::io::read(wake, &mut [0; 8]);
                        requests.try_iter().for_each(|request| request(&mut self));
                    }
                    Token::Entrance(route) => {
                        let result = self.accept(route);
                        // Without free descriptors, the same event would return at once.
                        if self.note(result).is_none() {
                            thread::sleep(SCAN_INTERVAL_MIN);
                        }
                    }
                    Token::Datagrams(receiver, port) => self.receive((receiver, port)),
                    Token::Connection(id, side) => {
                        if let Some(connection) = self.connections.get_mut(&id) {
                            connection.0[usize::from(side)].notice(event.flags);
                            self.advance(id);
                        }
                    }
                }
            }
        }
    }

    /// Does what is due, and returns the time at which the next thing is.
    fn do_due_work(&mut self) -> Instant {
        let now = Instant::now();
        if self.next_scan.0 <= now {
            self.scan();
            let interval = (2 * self.next_scan.1).min(SCAN_INTERVAL);
            self.next_scan = (now + interval, interval);
        }
        let later = self.timers.split_off(&(now, u32::MAX));
        for (_, id) in std::mem::replace(&mut self.timers, later) {
            self.advance(id);
        }
        let times = [
            self.timers.first().map(|it| it.0),
            self.datagrams.deliver(&self.matrix, now),
        ];
        times
            .into_iter()
            .flatten()
            .fold(self.next_scan.0, Instant::min)
    }

    fn note<T>(&mut self, result: io::Result<T>) -> Option<T> {
        self.failures += u64::from(result.is_err());
        result.ok()
    }

    /// Returns the number of connections and datagrams that were lost without a fault.
    pub(super) fn losses(&self) -> u64 {
        self.failures + self.datagrams.overflowed()
    }

    /// Lists the nodes' sockets, and makes the relay's own match them.
    pub(super) fn scan(&mut self) {
        if let Some(listeners) = self.note(Listeners::read(self.block)) {
            self.listeners = listeners;
        }
        let result = self.datagrams.update(&self.listeners, &self.events);
        let result = self.update_entrances().and(result);
        self.note(result);
    }

    /// Lists the nodes' sockets soon and often, because one is about to be opened.
    pub(super) fn expect_socket(&mut self) {
        let soon = Instant::now() + SCAN_INTERVAL_MIN;
        self.next_scan = (soon.min(self.next_scan.0), SCAN_INTERVAL_MIN);
    }

    fn update_entrances(&mut self) -> io::Result<()> {
        let sockets = (self.block, &self.listeners);
        self.entrances.update(sockets, &self.matrix, &self.events)
    }

    /// Returns true if `node` listens for connections from other endpoints.
    pub(super) fn is_listening(&mut self, node: u8) -> bool {
        self.scan();
        let ports = self.listeners.ports(self.block, Protocol::Tcp);
        ports.iter().any(|it| it.0 == node)
    }

    /// Returns the first of a node's own `addresses` that has a socket on `port`.
    pub(super) fn find(
        &mut self,
        protocol: Protocol,
        addresses: &[Ipv4Addr],
        port: u16,
    ) -> Option<SocketAddrV4> {
        let found = self.listeners.find(protocol, addresses, port);
        if found.is_some() || self.next_scan.1 == SCAN_INTERVAL {
            return found;
        }
        self.scan();
        self.listeners.find(protocol, addresses, port)
    }

    /// Prepares for a node's connection on `route`. Returns false if it must be refused.
    pub(super) fn admit(&mut self, route: Route) -> bool {
        if route.to > self.nodes || route.is_refused(&self.matrix) {
            return false;
        }
        self.entrances.add(route);
        // Nothing announces that a socket was closed, or that the clients have opened one.
        let was_listening = route.target(self.block, &self.listeners).is_some();
        if was_listening || route.to == CLIENTS || self.next_scan.1 < SCAN_INTERVAL {
            self.scan();
        } else {
            let result = self.update_entrances();
            self.note(result);
        }
        self.entrances.is_open(route)
    }

    /// Adds the packets that the kernel has dropped to the counters of the partitions.
    pub(super) fn count_dropped(&mut self) {
        self.entrances.count_dropped(&self.matrix);
        let connections = self.connections.values_mut();
        connections.for_each(|it| it.count_dropped(&self.matrix));
    }

    /// Applies `change` to the faults, and the faults to all sockets.
    pub(super) fn change<T>(&mut self, change: impl FnOnce(&mut FaultTable) -> T) -> io::Result<T> {
        self.count_dropped();
        let changed = change(&mut self.faults);
        self.matrix = self.faults.matrix(self.nodes.into());
        self.datagrams.flush(&self.matrix);
        let (mut result, now) = (self.update_entrances(), Instant::now());
        for (id, connection) in &mut self.connections {
            result = result.and(connection.apply(&self.matrix));
            self.timers.insert((now, *id));
        }
        result.map(|()| changed)
    }

    fn accept(&mut self, route: Route) -> io::Result<()> {
        let sockets = (self.block, &self.listeners);
        let Some(mut connection) = self.entrances.accept(route, sockets, &self.matrix)? else {
            return Ok(());
        };
        connection.apply(&self.matrix)?;
        self.last_id = self.last_id.wrapping_add(1);
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
        for (side, end) in (0..).zip(&connection.0) {
            let token = Token::Connection(self.last_id, side).into();
            epoll::add(&self.events, &end.gate.socket, token, flags)?;
        }
        self.connections.insert(self.last_id, connection);
        Ok(())
    }

    fn advance(&mut self, id: u32) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        match connection.advance(&self.matrix, &mut self.buffer) {
            Ok(next) => self.timers.extend(next.map(|time| (time, id))),
            Err(closed) => {
                connection.count_dropped(&self.matrix);
                if matches!(closed, Closed::Reset) {
                    connection.0.iter().for_each(|end| end.gate.abort());
                    // The node may have stopped listening.
                    self.next_scan.0 = self.next_scan.0.min(Instant::now() + 4 * SCAN_INTERVAL_MIN);
                }
                self.connections.remove(&id);
            }
        }
    }

    fn receive(&mut self, key: (u8, u16)) {
        let state = (&mut self.listeners, &self.matrix, &self.events);
        let result = self.datagrams.receive(key, state, &mut self.buffer);
        if let Some(to) = self.note(result).flatten() {
            let cut = (1..=self.nodes).filter(|from| self.matrix.is_cut((*from).into(), to.into()));
            self.crossed
                .extend(cut.map(|from| Edge::new(endpoint(from), endpoint(to))));
        }
    }
}
