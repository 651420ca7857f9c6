//! The hub, which is the harness's end of a Maelstrom network. It hosts the clients and the
//! services, such as key-value stores, that nodes can use.
//!
//! Each node's program runs behind an *adapter*, which has one TCP connection to the hub. Faults
//! between nodes do not affect that connection. The hub first sends a node its *greetings*: the
//! `init` request and, in the `broadcast` workload, `topology`. Messages are routed by `dest`
//! alone, so any node can answer a client.

use super::link::{
    FROM_CLIENT, FROM_SERVICE, ID_STRIDE, Lines, Outbox, PORT, VIOLATION, address_near, excerpt,
};
use super::network::{Network, Party};
use super::services::Services;
use super::translation::quote_large_integers;
use ordeal_nemesis::Node;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// The interval between two checks of whether the nodes have started.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The router between the adapters, the clients and the services.
pub(super) struct Hub {
    pub(super) network: Network,
    /// The time that a node has to answer each greeting at the start of the run.
    init_timeout: Duration,
    /// The address of the first node, once the cluster has a network.
    first_address: OnceLock<Ipv4Addr>,
    state: Mutex<State>,
}

struct State {
    /// The latest connection of each node.
    links: BTreeMap<Node, Link>,
    /// Whether all nodes have been initialized, or one has exited.
    has_started: bool,
    /// The open request of each client.
    pending: BTreeMap<String, OpenRequest>,
    services: Services,
    /// The number of client ids that have been issued.
    clients: u64,
    /// The number of messages that the hub has sent, from which their ids are derived.
    messages: u64,
}

struct Link {
    outbox: Outbox,
    /// Whether the node is initialized and running.
    is_ready: bool,
}

struct OpenRequest {
    node: Node,
    msg_id: u64,
    /// The channel for the responder and the body of its reply.
    reply: oneshot::Sender<(Node, Value)>,
}

impl Hub {
    pub(super) fn new(network: Network, init_timeout: Duration) -> Arc<Self> {
        let state = Mutex::new(State {
            links: BTreeMap::new(),
            has_started: false,
            pending: BTreeMap::new(),
            services: Services::new(network.seed),
            clients: 0,
            messages: 0,
        });
        Arc::new(Hub {
            network,
            init_timeout,
            first_address: OnceLock::new(),
            state,
        })
    }

    /// Starts accepting the connections of the adapters at `addresses`.
    pub(super) fn listen(self: Arc<Self>, addresses: &[Ipv4Addr]) -> io::Result<()> {
        let first = *self.first_address.get_or_init(|| addresses[0]);
        let listener = std::net::TcpListener::bind((address_near(first, None), PORT))?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, from)) => {
                        if let Some(node) = self.node_at(from.ip()) {
                            tokio::spawn(self.clone().serve(node, stream));
                        }
                    }
                    Err(_) => sleep(POLL_INTERVAL).await,
                }
            }
        });
        Ok(())
    }

    pub(super) fn node_at(&self, ip: IpAddr) -> Option<Node> {
        Node::first(self.network.nodes).find(|node| self.address_of(*node) == Some(ip))
    }

    pub(super) fn address_of(&self, node: Node) -> Option<IpAddr> {
        Some(address_near(*self.first_address.get()?, Some(node)).into())
    }

    pub(super) fn is_ready(&self, node: Node) -> bool {
        let state = self.state.lock();
        state.links.get(&node).is_some_and(|link| link.is_ready)
    }

    /// Waits until all nodes have been initialized, or one has exited. An earlier request could
    /// reach a node that does not know its neighbors yet.
    pub(super) async fn started(&self) {
        while !self.state.lock().has_started {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops `node` because of a protocol violation, which `problem` describes on one line.
    pub(super) fn reject(&self, node: Node, problem: &str) {
        if let Some(Link { outbox, .. }) = self.state.lock().links.get(&node) {
            outbox.send_tagged(VIOLATION, problem);
        }
    }

    /// Handles the connection of the adapter of `node` until it closes: initializes the node, and
    /// routes its messages meanwhile, since those include the replies to the greetings.
    async fn serve(self: Arc<Self>, node: Node, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let (reader, writer) = stream.into_split();
        let mut lines = Lines::new(Box::new(reader));
        let outbox = Outbox::new(Box::new(writer));
        let link = Link {
            outbox: outbox.clone(),
            is_ready: false,
        };
        self.state.lock().links.insert(node, link);

        let greet = async {
            match self.greet(node, &outbox).await {
                Ok(()) => self.set_ready(node, &outbox, true),
                Err(problem) => outbox.send_tagged(VIOLATION, &problem),
            }
            // Only the end of the connection may end the `select!` below.
            std::future::pending::<()>().await;
        };
        let read = async {
            while let Some(line) = lines.next().await {
                match parse(&line) {
                    Ok(message) => self.route(node, message),
                    Err(error) => {
                        self.reject(node, &format!("the node sent invalid JSON: {error}"));
                    }
                }
            }
        };
        tokio::select! { () = greet => {}, () = read => {} }
        self.set_ready(node, &outbox, false);
    }

    /// Records whether `node` is ready, and ends the startup once all nodes are or one has exited.
    ///
    /// `outbox` identifies the caller's connection. If the node has restarted and connected again
    /// since then, the state of the new connection is left as it is.
    fn set_ready(&self, node: Node, outbox: &Outbox, is_ready: bool) {
        let mut state = self.state.lock();
        if let Some(link) = state.links.get_mut(&node)
            && link.outbox.is(outbox)
        {
            link.is_ready = is_ready;
            if !is_ready {
                // Dropping a request tells its client that the node has exited.
                state.pending.retain(|_, open| open.node != node);
            }
        }

        let has_exited = !is_ready;
        if has_exited || state.links.values().all(|link| link.is_ready) {
            state.has_started = true;
        }
    }

    /// Initializes `node` once all adapters have connected. An error describes a violation.
    async fn greet(self: &Arc<Self>, node: Node, outbox: &Outbox) -> Result<(), String> {
        while self.state.lock().links.len() < self.network.nodes.into() {
            sleep(POLL_INTERVAL).await;
        }
        // The adapter's first line tells it its node's number and the settings of the network.
        outbox.send(json!([node.0, self.network]).to_string().into());

        // A restarted node has no time limit, because a fault may delay it for any time.
        let is_restart = self.state.lock().has_started;
        let limit = if is_restart {
            Duration::MAX
        } else {
            self.init_timeout
        };

        let session = Session::new(self.clone());
        for body in self.network.greetings(node) {
            let kind = body["type"].as_str().unwrap_or_default().to_owned();
            let Ok(Some((_, reply))) = timeout(limit, session.call(node, body)).await else {
                return Err(format!(
                    "the node did not answer `{kind}` within {limit:?}; print `{kind}_ok` with \
                     `in_reply_to` on one line, and flush stdout"
                ));
            };
            if reply["type"] != format!("{kind}_ok") {
                let reply = excerpt(&reply.to_string());
                return Err(format!(
                    "the node answered `{kind}` with {reply}, but the type must be `{kind}_ok`"
                ));
            }
        }
        Ok(())
    }

    /// Handles a `message` to a client or a service, which arrived from the node `via`.
    fn route(&self, via: Node, mut message: Value) {
        let mut state = self.state.lock();
        let mut body = message["body"].take();
        let [src, mut dest] =
            ["src", "dest"].map(|field| message[field].as_str().unwrap_or_default());

        if self.network.party(dest) == Some(Party::Service) {
            let Some(mut reply) = state.services.handle(dest, src, &body) else {
                return;
            };
            reply["in_reply_to"] = body["msg_id"].take();
            if let Some(Party::Node(node)) = self.network.party(src) {
                return state.send(node, FROM_SERVICE, dest, src, &reply);
            }
            // The node sent the request in the name of a client, which gets the reply.
            dest = src;
            body = reply;
        }

        // A client ignores everything except the reply to its open request.
        let awaited = state.pending.get(dest);
        let is_reply = awaited.is_some_and(|open| body["in_reply_to"] == open.msg_id);
        if !is_reply {
            return;
        }
        if let Some(open) = state.pending.remove(dest) {
            let _ = open.reply.send((via, body));
        }
    }
}

/// Parses a message to a client or a service.
///
/// A generated id may be an integer beyond 64 bits. The parser would round it, and distinct ids
/// could become equal, so such a message is parsed again with those integers as strings.
fn parse(line: &[u8]) -> serde_json::Result<Value> {
    let message: Value = serde_json::from_slice(line)?;
    let has_generated_id = message["body"]["type"] == "generate_ok";
    if !has_generated_id {
        return Ok(message);
    }
    let quoted = str::from_utf8(line).ok().and_then(quote_large_integers);
    quoted.map_or(Ok(message), |quoted| serde_json::from_str(&quoted))
}

impl State {
    /// Sends a message to the adapter of `node`. `tag` says whether `src` is a client or a service.
    fn send(&mut self, node: Node, tag: u8, src: &str, dest: &str, body: &Value) {
        self.messages += 1;
        // The hub's ids are the multiples of `ID_STRIDE`, which no adapter uses.
        let id = self.messages * ID_STRIDE;
        let src = json!(src);
        let dest = json!(dest);
        if let Some(Link { outbox, .. }) = self.links.get(&node) {
            let message = format!(r#"{{"id":{id},"src":{src},"dest":{dest},"body":{body}}}"#);
            outbox.send_tagged(tag, &message);
        }
    }
}

/// A Maelstrom client with its own id, such as `c3`. It has one open request at a time.
pub(super) struct Session {
    pub(super) hub: Arc<Hub>,
    id: String,
}

impl Session {
    pub(super) fn new(hub: Arc<Hub>) -> Self {
        let mut state = hub.state.lock();
        let id = format!("c{}", state.clients);
        state.clients += 1;
        drop(state);
        Session { hub, id }
    }

    /// Sends the request `body` to `node`, and waits for the responder and the body of its reply.
    /// Returns `None` if `node` exits first.
    pub(super) async fn call(&self, node: Node, mut body: Value) -> Option<(Node, Value)> {
        let (reply, replied) = oneshot::channel();
        {
            let mut state = self.hub.state.lock();
            let msg_id = state.messages + 1;
            body["msg_id"] = msg_id.into();
            let open = OpenRequest {
                node,
                msg_id,
                reply,
            };
            state.pending.insert(self.id.clone(), open);
            let dest = self.hub.network.settings.id(node);
            state.send(node, FROM_CLIENT, &self.id, &dest, &body);
        }
        replied.await.ok()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.hub.state.lock().pending.remove(&self.id);
    }
}
