//! The state that the relay's tasks share with the threads that inject faults or redirect calls.
//!
//! The relay has an *entrance*, a listening socket, for each sender and each port of a node. An
//! entrance exists only while the node listens, so that the kernel refuses connections to a dead
//! node. During a partition it exists regardless, because connection attempts must then time out
//! instead of being refused. The engine learns which ports are open by a periodic *scan* of the
//! machine's sockets. A [`Gate`] makes the kernel drop the packets of one of the relay's sockets
//! during a partition.
//!
//! The tasks own all sockets, so those close with the runtime. A thread that has entered a node's
//! substitute namespace must not use the engine, because its sockets would be redirected too.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    os::fd::AsFd,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use rustix::net::{Shutdown, shutdown, sockopt::set_socket_linger};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    runtime::Handle,
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use super::{
    address::Block,
    connection::{Closed, Connection},
    datagrams::Datagrams,
    denial::{Denial, SocketInterface},
    gate::Gate,
    ports::Ports,
};
use crate::{
    network::{
        sockets::{Listeners, Protocol},
        switch::{FaultTable, Matrix},
    },
    node::{
        Edge,
        Endpoint::{self, Clients},
    },
    sync::lock,
};

/// The interval at which the nodes' sockets are listed.
const SCAN_INTERVAL: Duration = Duration::from_millis(128);
/// The first interval after a node has begun to open a socket. It then doubles.
const SCAN_INTERVAL_MIN: Duration = Duration::from_millis(2);

pub(super) type Shared = Arc<Mutex<Engine>>;

/// A sender and a receiver, and the receiver's port.
type Route = (Edge, u16);

pub(super) struct Engine {
    /// A reference to the engine itself, for the tasks that it spawns.
    pub(super) this: Weak<Mutex<Self>>,
    /// The run's range of loopback addresses.
    pub(super) block: Block,
    pub(super) runtime: Handle,
    /// The contents of `faults`, arranged by edge and published to the forwarding tasks.
    pub(super) matrix: watch::Sender<Matrix>,
    pub(super) faults: FaultTable,
    /// The listening TCP sockets and the UDP sockets that the last scan found.
    pub(super) listeners: Listeners,
    scan_interval: Duration,
    scan_soon: Arc<Notify>,
    gates: Vec<Weak<Gate>>,
    /// The routes that have been used or offered, each with its entrance while that is open.
    entrances: BTreeMap<Route, Weak<Gate>>,
    pub(super) datagrams: Datagrams,
    pub(super) ports: Ports,
    /// The inodes of the sockets by which nodes have connected to themselves.
    pub(super) own_connections: BTreeSet<u64>,
    /// The nodes' attempts to use socket features that the relay does not support.
    pub(super) denials: BTreeSet<Denial>,
    /// The number of the relay's own system calls that have failed.
    pub(super) failures: u64,
}

impl Engine {
    /// Creates the engine, whose tasks run on `runtime`.
    pub(super) fn start(block: Block, faults: FaultTable, runtime: &Handle) -> Shared {
        let scan_soon = Arc::new(Notify::new());
        let engine = Arc::new_cyclic(|this| {
            Mutex::new(Self {
                this: this.clone(),
                block,
                runtime: runtime.clone(),
                matrix: watch::Sender::new(faults.matrix()),
                faults,
                listeners: Listeners::default(),
                scan_interval: SCAN_INTERVAL,
                scan_soon: Arc::clone(&scan_soon),
                gates: Vec::new(),
                entrances: BTreeMap::new(),
                datagrams: Datagrams::default(),
                ports: Ports::default(),
                own_connections: BTreeSet::new(),
                denials: BTreeSet::new(),
                failures: 0,
            })
        });
        runtime.spawn(keep_scanning(Arc::clone(&engine), scan_soon));
        engine
    }

    pub(super) fn shared(&self) -> Shared {
        self.this.upgrade().expect("the caller has a reference")
    }

    /// Records that `caller` was not allowed to use `interface`.
    pub(super) fn record_denial(&mut self, caller: Endpoint, interface: SocketInterface) {
        self.denials
            .extend(caller.node().map(|node| Denial { node, interface }));
    }

    /// Lists the nodes' sockets soon and often, because one is about to be opened.
    pub(super) fn expect_socket(&mut self) {
        self.scan_interval = SCAN_INTERVAL_MIN;
        self.scan_soon.notify_one();
    }

    /// Returns true shortly after a call of [`Self::expect_socket`].
    fn is_expecting_socket(&self) -> bool {
        self.scan_interval < SCAN_INTERVAL
    }

    /// Lists the nodes' sockets, and makes the relay's own match them.
    pub(super) fn scan(&mut self) {
        let listed = Listeners::read().map(|listeners| self.listeners = listeners);
        self.gates.retain(|gate| gate.strong_count() > 0);
        let updated = self.update_proxies().and(self.update_entrances());
        if listed.is_err() || updated.is_err() {
            self.failures += 1;
        }
    }

    /// Returns each socket of a node that other endpoints can reach.
    pub(super) fn reachable(&self, kind: Protocol) -> Vec<(Endpoint, SocketAddrV4)> {
        self.listeners
            .0
            .iter()
            .filter(|(protocol, _)| *protocol == kind)
            .filter_map(|(_, address)| Some((self.block.node_on(*address.ip())?, *address)))
            .collect()
    }

    /// Returns the first of a node's `own` addresses that has a socket on `port`.
    pub(super) fn find(&mut self, kind: Protocol, own: &[Ipv4Addr], port: u16) -> Option<Ipv4Addr> {
        if self.listeners.find(kind, own, port).is_none() && self.is_expecting_socket() {
            self.scan();
        }
        self.listeners.find(kind, own, port)
    }

    /// Applies the faults to all sockets.
    pub(super) fn apply_faults(&mut self) -> io::Result<()> {
        let counted = self.update_gates();
        self.matrix.send_replace(self.faults.matrix());
        // The entrance of a dead node must be closed before its gate opens. Otherwise, it would
        // accept a connection that should be refused.
        let updated = counted.and(self.update_entrances());
        updated.and(self.update_gates())
    }

    /// Closes and opens the gates, and adds the packets that they have dropped to the counters.
    pub(super) fn update_gates(&self) -> io::Result<()> {
        let gates = self.gates.iter();
        let matrix = self.matrix.borrow();
        let results = gates
            .filter_map(Weak::upgrade)
            .map(|gate| gate.apply(&matrix));
        results.fold(Ok(()), io::Result::and)
    }

    /// Prepares for a node's connection on `route`. Returns false if it must be refused.
    pub(super) fn admit(&mut self, route @ (edge, _): Route) -> bool {
        if self.refuses(edge) {
            return false;
        }
        self.entrances.entry(route).or_default();
        // The relay intercepts neither `close` nor the clients' calls. The last scan may thus list
        // a socket that has been closed since, or lack one that the clients have opened.
        let may_be_stale = self.target(route).is_some() || edge.to == Clients;
        if may_be_stale || self.is_expecting_socket() {
            self.scan();
        } else if self.update_entrance(route).is_err() {
            self.failures += 1;
        }
        self.entrances[&route].strong_count() > 0
    }

    /// Opens and closes the entrances. After a failure, it continues with the others.
    fn update_entrances(&mut self) -> io::Result<()> {
        // The clients' calls are not intercepted, so their entrances must be opened in advance.
        for (to, address) in self.reachable(Protocol::Tcp) {
            let route = (Edge::new(Clients, to), address.port());
            self.entrances.entry(route).or_default();
        }
        let routes = Vec::from_iter(self.entrances.keys().copied());
        let results = routes.into_iter().map(|route| self.update_entrance(route));
        results.fold(Ok(()), io::Result::and)
    }

    /// Opens the entrance of `route` if its receiver listens or is partitioned from the sender, and
    /// closes it otherwise.
    fn update_entrance(&mut self, route @ (edge, port): Route) -> io::Result<()> {
        let is_wanted = self.target(route).is_some() || self.blocks(edge);
        match self.entrances[&route].upgrade() {
            Some(gate) if !is_wanted => {
                self.entrances.insert(route, Weak::new());
                // This stops listening immediately, and ends the task.
                shutdown(&gate.socket, Shutdown::Read)?;
            }
            None if is_wanted => {
                let socket = bind(self.block.entrance(edge.from, edge.to), port)?;
                let gate = self.gate(&socket, &[edge, edge.reversed()])?;
                let _context = self.runtime.enter();
                let listener = socket.listen(libc::SOMAXCONN.unsigned_abs())?;
                self.entrances.insert(route, Arc::downgrade(&gate));
                tokio::spawn(accept(self.shared(), route, listener, gate));
            }
            _ => {}
        }
        Ok(())
    }

    /// Creates a gate that drops the packets of `socket` while a partition blocks any of `edges`.
    fn gate(&mut self, socket: impl AsFd, edges: &[Edge]) -> io::Result<Arc<Gate>> {
        let gate = Arc::new(Gate::new(socket, edges)?);
        self.gates.push(Arc::downgrade(&gate));
        gate.apply(&self.matrix.borrow()).map(|()| gate)
    }

    /// Returns the address at which a route ends, if a socket listens there.
    fn target(&self, (edge, port): Route) -> Option<Ipv4Addr> {
        let addresses = self.block.reachable(edge.to);
        self.listeners.find(Protocol::Tcp, &addresses, port)
    }

    /// Returns true if a partition blocks a handshake in either direction.
    fn blocks(&self, edge: Edge) -> bool {
        let matrix = self.matrix.borrow();
        let is_cut = |edge: Edge| !matrix.on(edge).cuts.is_empty();
        is_cut(edge) || is_cut(edge.reversed())
    }

    /// Returns true if a packet fault refuses the next connection.
    fn refuses(&self, edge: Edge) -> bool {
        let links = self.matrix.borrow().on(edge).links.clone();
        !self.blocks(edge) && links.iter().any(|link| lock(link).refuses())
    }

    /// Connects to the receiver on behalf of a connection that an entrance has accepted, and starts
    /// forwarding between the two. The receiver sees the sender's public address.
    fn connect(&mut self, route: Route, accepted: (TcpStream, SocketAddr)) -> io::Result<()> {
        let (edge, port) = route;
        // `near` is connected to the sender, and `far` to the receiver.
        let (mut near, source) = accepted;

        // Closing `near` with a linger time of zero resets the connection. Only clients are refused
        // here, because `admit` has already checked a node's attempt.
        if edge.from == Clients && self.refuses(edge) {
            return near.set_zero_linger();
        }
        let Some(target) = self.target(route) else {
            return near.set_zero_linger();
        };

        let far = bind(self.block.public(edge.from), 0)?;
        let back = edge.reversed();
        let gates = [self.gate(&near, &[edge])?, self.gate(&far, &[back])?];
        let scan_soon = Arc::clone(&self.scan_soon);
        let connection = Connection {
            matrix: self.matrix.clone(),
            is_broken: Default::default(),
            is_half_closed: false.into(),
        };

        tokio::spawn(async move {
            if let Ok(mut far) = far.connect((target, port).into()).await {
                let (from_near, to_near) = near.split();
                let (from_far, to_far) = far.split();
                let onward =
                    connection.forward(edge, [source.port(), port], from_near, to_far.as_ref());
                let back =
                    connection.forward(back, [port, source.port()], from_far, to_near.as_ref());
                if let Err(Closed::InOrder) = tokio::try_join!(onward, back) {
                    return;
                }
            }

            // Without lingering, the sockets reset their connections.
            let _ = gates.map(|gate| set_socket_linger(&gate.socket, Some(Duration::ZERO)));
            // The node may have stopped listening.
            scan_soon.notify_one();
        });
        Ok(())
    }
}

/// Scans the sockets whenever the interval expires, or shortly after `scan_soon` is notified.
async fn keep_scanning(engine: Shared, scan_soon: Arc<Notify>) {
    loop {
        let interval = lock(&engine).scan_interval;
        // A notification may come before the node's call has opened its socket, so wait a moment.
        if timeout(interval, scan_soon.notified()).await.is_ok() {
            sleep(SCAN_INTERVAL_MIN).await;
        }
        let mut engine = lock(&engine);
        engine.scan();
        engine.scan_interval = SCAN_INTERVAL.min(2 * engine.scan_interval);
    }
}

/// Accepts connections until `update_entrance` shuts the entrance down, which makes `accept` fail
/// with `InvalidInput`. The task owns the entrance's gate, and so keeps it alive.
async fn accept(engine: Shared, route: Route, entrance: TcpListener, _gate: Arc<Gate>) {
    loop {
        let result = match entrance.accept().await {
            Err(closed) if closed.kind() == io::ErrorKind::InvalidInput => return,
            accepted => accepted.and_then(|accepted| lock(&engine).connect(route, accepted)),
        };
        if result.is_err() {
            lock(&engine).failures += 1;
            // Without free descriptors, the same error would return immediately.
            sleep(SCAN_INTERVAL_MIN).await;
        }
    }
}

fn bind(ip: Ipv4Addr, port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    // Accepted sockets inherit this.
    socket.set_nodelay(true)?;
    socket.bind((ip, port).into()).map(|()| socket)
}
