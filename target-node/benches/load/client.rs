//! A closed-loop load generator. All clients run on one thread, each with a persistent connection.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use crate::{grpc, http};

/// The number of distinct keys.
pub(crate) const KEYS: usize = 1000;

/// The size of each value in bytes.
const VALUE_BYTES: usize = 100;

/// The type of request to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Operation {
    /// A write.
    Put,
    /// A linearizable read.
    Get,
}

/// The wire protocol of the system being measured.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    /// The bundled node's JSON API over HTTP/1.1.
    Bundled,
    /// etcd's gRPC API over HTTP/2.
    Grpc,
}

/// A client's persistent connection to one node.
enum Connection {
    Http(http::Connection),
    Grpc(grpc::Connection),
}

impl Connection {
    async fn open(protocol: Protocol, address: SocketAddr, operation: Operation) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        match protocol {
            Protocol::Bundled => Self::Http(http::Connection::new(stream, operation)),
            Protocol::Grpc => Self::Grpc(grpc::Connection::open(stream, operation).await),
        }
    }

    /// Sends one request and waits for the response. Panics if the request fails.
    async fn call(&mut self, key: &str, value: &str) {
        match self {
            Self::Http(connection) => connection.call(key, value).await,
            Self::Grpc(connection) => connection.call(key, value).await,
        }
    }
}

/// The parameters of one measurement of one cluster.
pub(crate) struct Load<'a> {
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    pub(crate) period: Duration,
    pub(crate) protocol: Protocol,
    pub(crate) nodes: &'a [SocketAddr],
}

impl Load<'_> {
    /// Runs the clients for `period` and returns the latency of every request.
    pub(crate) fn run(&self) -> Vec<Duration> {
        let deadline = Instant::now() + self.period;
        let latencies = run_clients(self.nodes, self.clients, |client, address| {
            run_client(self.protocol, address, self.operation, client, deadline)
        });
        latencies.concat()
    }
}

/// Runs `clients` concurrent clients to completion, assigned to `nodes` round-robin.
fn run_clients<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    nodes: &[SocketAddr],
    clients: usize,
    client: impl Fn(usize, SocketAddr) -> F,
) -> Vec<T> {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let clients = (0..clients).map(|number| client(number, nodes[number % nodes.len()]));
    runtime.block_on(async { clients.collect::<JoinSet<T>>().join_all().await })
}

async fn run_client(
    protocol: Protocol,
    address: SocketAddr,
    operation: Operation,
    client: usize,
    deadline: Instant,
) -> Vec<Duration> {
    let mut connection = Connection::open(protocol, address, operation).await;
    let value = "v".repeat(VALUE_BYTES);
    let mut latencies = Vec::new();
    // Prime offsets and strides keep the clients from accessing the same keys in lockstep.
    let mut index = client * 61;
    while Instant::now() < deadline {
        index = (index + 7) % KEYS;
        let key = format!("key-{index:04}");
        let start = Instant::now();
        connection.call(&key, &value).await;
        latencies.push(start.elapsed());
    }
    latencies
}

/// Writes every key once, so that every read returns a value.
pub(crate) fn fill(protocol: Protocol, address: SocketAddr) {
    put_many(protocol, &[address], KEYS, 50);
}

/// Sends `puts` put requests over `connections` concurrent connections.
pub(crate) fn put_many(protocol: Protocol, nodes: &[SocketAddr], puts: usize, connections: usize) {
    run_clients(nodes, connections, |first, address| async move {
        let mut connection = Connection::open(protocol, address, Operation::Put).await;
        for index in (first..puts).step_by(connections) {
            let key = format!("key-{:04}", index % KEYS);
            connection.call(&key, &"v".repeat(VALUE_BYTES)).await;
        }
    });
}
