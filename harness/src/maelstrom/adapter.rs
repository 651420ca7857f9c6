//! `ordeal maelstrom node`: runs the user's program, and connects its stdio to the network.
//!
//! Messages for other nodes go to their adapters by UDP. Messages for clients and services go by
//! TCP to the *hub*, which is the harness's end of the network.
//!
//! The simulated latency is spent here, before a message is sent, so a partition affects the
//! messages that are due while it lasts. If the program violates the protocol, the adapter logs why
//! and exits, which the run reports.

use super::datagram::{self, Reassembly};
use super::facts::{MESSAGES_FILE, MessageCounts};
use super::journal::Journal;
use super::link::{
    FROM_CLIENT, FROM_SERVICE, ID_STRIDE, LINE_BYTES_MAX, Lines, Outbox, PORT, address_near,
    excerpt,
};
use super::network::{Network, Party};
use crate::output::console::print_error_line;
use crate::target::NODE_IP_VARIABLE;
use nix::sys::socket::{setsockopt, sockopt};
use ordeal_nemesis::Node;
use ordeal_nemesis::network::{CLIENT_ADDRESS, NODES_MAX};
use rand::rngs::ChaCha8Rng;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use tokio::net::unix::pipe;
use tokio::net::{TcpStream, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};

/// The interval between two empty datagrams, which go to each peer in turn if the plan has faults.
/// Without them, a partition of nodes that send each other nothing could not be confirmed.
const HEARTBEAT: Duration = Duration::from_millis(50);
/// The interval between two writes of the message counts.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The size of the receive buffer for one peer, if the kernel permits it.
const BUFFER_BYTES: usize = 16 << 20;
/// The number of bytes that a line must leave for the `id` field that the adapter adds.
const ID_FIELD_BYTES: usize = 64;

/// Runs the node `command` until it exits, violates the protocol or is stopped.
pub(crate) fn run_node(command: &[String]) -> ExitCode {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build();
    let code = runtime.and_then(|runtime| runtime.block_on(supervise(command)));
    ExitCode::from(code.unwrap_or_else(|error| {
        print_error_line(format_args!("ordeal: error: {error}"));
        1
    }))
}

/// Starts the program, and routes its messages until it exits or the adapter gets SIGTERM. Returns
/// the exit code for the node.
async fn supervise(command: &[String]) -> io::Result<u8> {
    let mut stop = signal(SignalKind::terminate())?;
    let context = |action: String| move |error| io::Error::other(format!("{action}: {error}"));
    let joined = join().await;
    let (mut adapter, hub, peers) = joined.map_err(context("cannot join a run".to_owned()))?;

    let mut program = Command::new(&command[0]);
    program.args(&command[1..]);
    let child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.map_err(context(format!("cannot start {}", command[0])))?;
    let stdin = OwnedFd::from(child.stdin.take().expect("stdin is piped"));
    let stdout = OwnedFd::from(child.stdout.take().expect("stdout is piped"));
    adapter.stdin = Some(Outbox::new(Box::new(pipe::Sender::from_owned_fd(stdin)?)));
    let stdout = Lines::new(Box::new(pipe::Receiver::from_owned_fd(stdout)?));

    let result = tokio::select! {
        biased;
        _ = stop.recv() => Ok(0),
        routed = adapter.route(stdout, hub, peers) => match routed {
            Ok(()) => exit_code(&mut child).await,
            Err(violation) => Err(io::Error::other(violation)),
        },
    };

    // Stop the program first, so that the reason for the exit is the last line of the log.
    let _ = child.kill().and_then(|()| child.wait());
    adapter.save_counts();
    result
}

/// Waits up to 5 s for the exit of a program whose stdout has ended. A signal yields 128 plus its
/// number.
async fn exit_code(child: &mut Child) -> io::Result<u8> {
    for _ in 0..500 {
        if let Some(status) = child.try_wait()? {
            let code = status.code().or(status.signal().map(|signal| 128 + signal));
            return Ok(code.and_then(|code| code.try_into().ok()).unwrap_or(1));
        }
        sleep(Duration::from_millis(10)).await;
    }
    Err(io::Error::other("the node closed its stdout"))
}

/// Opens the sockets and connects to the hub. Also returns the messages of the hub and the peers.
///
/// The hub responds once all adapters have connected, so no message goes to a closed port.
async fn join() -> io::Result<(Adapter, Lines, UnboundedReceiver<Vec<u8>>)> {
    let (received, peers) = unbounded_channel();
    let mut sockets = Vec::new();
    // Each peer sends to a socket of its own, because the kernel may limit a receive buffer to a
    // few hundred messages. The hub has yet to say how many nodes there are, so the ports of all
    // possible ones are bound, and the unused sockets are closed below.
    for peer in 1..=NODES_MAX {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT + peer)).await?;
        setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES)
            .or_else(|_| setsockopt(&socket, sockopt::RcvBuf, &BUFFER_BYTES))?;
        sockets.push(Arc::new(socket));
    }

    let own = std::env::var(NODE_IP_VARIABLE)
        .ok()
        .and_then(|address| address.parse().ok());
    let hub_address = address_near(own.unwrap_or(CLIENT_ADDRESS), None);
    let stream = TcpStream::connect((hub_address, PORT)).await?;
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    let mut hub = Lines::new(Box::new(reader));
    // The hub's first line has this node's number and the settings of the network.
    let welcome = hub.next().await.unwrap_or_default();
    let (number, network): (u16, Network) = serde_json::from_slice(&welcome)?;

    sockets.truncate(network.nodes.into());
    for socket in &sockets {
        tokio::spawn(receive(socket.clone(), received.clone()));
    }

    // An earlier process of this node may have left its counts.
    let counts = serde_json::from_slice(&fs::read(MESSAGES_FILE).unwrap_or_default());
    let adapter = Adapter {
        rng: ordeal_workloads::seed::derive(network.seed, "latency", number.into()),
        node: Node(number),
        greetings_left: network.greetings(Node(number)).len(),
        network,
        stdin: None,
        hub_address,
        hub: Outbox::new(Box::new(writer)),
        sockets,
        delayed: BTreeMap::new(),
        sequence: u64::from(std::process::id()) << 32,
        counts: counts.unwrap_or_default(),
        journal: Journal::open(),
    };
    Ok((adapter, hub, peers))
}

/// Reassembles the datagrams from one peer's `socket`, and passes each message to `received`.
async fn receive(socket: Arc<UdpSocket>, received: UnboundedSender<Vec<u8>>) {
    let mut buffer = vec![0; datagram::BYTES_MAX];
    let mut reassembly = Reassembly::default();
    while let Ok(length) = socket.recv(&mut buffer).await {
        if let Some(message) = reassembly.receive(&buffer[..length]) {
            let _ = received.send(message);
        }
    }
}

/// The fields of a message that determine its route.
#[derive(Deserialize)]
struct Envelope {
    id: Option<IgnoredAny>,
    src: String,
    dest: String,
    #[serde(rename = "body")]
    _body: BTreeMap<String, IgnoredAny>,
}

/// A message that waits for its delay.
struct Delayed {
    receiver: Party,
    line: Vec<u8>,
}

/// The router between one node's program and the network.
struct Adapter {
    node: Node,
    network: Network,
    /// The program's input, once it has started.
    stdin: Option<Outbox>,
    hub: Outbox,
    hub_address: Ipv4Addr,
    /// The socket for each node, starting with n1.
    sockets: Vec<Arc<UdpSocket>>,
    rng: ChaCha8Rng,
    /// The delayed messages, by due time and sequence number.
    delayed: BTreeMap<(Instant, u64), Delayed>,
    /// The sequence number of the last scheduled message, by which peers reassemble its datagrams.
    /// The upper half is the process id, so that a restarted node does not reuse a number.
    sequence: u64,
    /// The number of greetings (`init` and `topology`, the first requests) that the program has yet
    /// to answer. Messages from peers are held back until it has answered them all, or until it
    /// sends a message to a node itself, because it may not be ready for them.
    greetings_left: usize,
    counts: MessageCounts,
    journal: Journal,
}

impl Adapter {
    /// Routes messages until the program's stdout ends. An error describes a protocol violation.
    async fn route(
        &mut self,
        mut stdout: Lines,
        mut hub: Lines,
        mut peers: UnboundedReceiver<Vec<u8>>,
    ) -> Result<(), String> {
        let mut heartbeat = interval(HEARTBEAT);
        let mut save = interval(SAVE_INTERVAL);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next_peer = Node::first(self.network.nodes).cycle();

        loop {
            self.deliver_due().await;

            let due = self.delayed.keys().next().map(|(due, _)| *due);
            tokio::select! {
                line = stdout.next() => {
                    let Some(line) = line else { return Ok(()) };
                    self.send(line.trim_ascii())?;
                }
                line = hub.next() => self.receive(&line.ok_or("the harness has exited")?)?,
                Some(line) = peers.recv(), if self.greetings_left == 0 => self.write(line),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
                _ = heartbeat.tick(), if self.network.has_faults => {
                    self.transmit(next_peer.next().unwrap_or(self.node), &[]).await;
                }
                _ = save.tick() => self.save_counts(),
            }
        }
    }

    /// Delivers the messages whose delay has passed, in order of their due times.
    async fn deliver_due(&mut self) {
        while let Some(first) = self.delayed.first_entry()
            && first.key().0 <= Instant::now()
        {
            let ((_, sequence), Delayed { receiver, line }) = first.remove_entry();
            self.deliver(sequence, receiver, line).await;
        }
    }

    /// Validates a line of the program's output, and schedules its delivery.
    fn send(&mut self, line: &[u8]) -> Result<(), String> {
        let violation = |problem: &str| {
            let line = excerpt(&String::from_utf8_lossy(line));
            format!("the node printed `{line}` on stdout, {problem}")
        };
        let not_a_message = |cause: &dyn std::fmt::Display| {
            violation(&format!(
                "which is not a JSON object with `src`, `dest` and `body` ({cause}); print \
                 anything else on stderr"
            ))
        };

        match line.first() {
            None => return Ok(()),
            Some(b'{') if line.len() + ID_FIELD_BYTES < LINE_BYTES_MAX => {}
            Some(b'{') => return Err(violation("which is longer than 64 MiB")),
            Some(_) => return Err(not_a_message(&"expected `{`")),
        }
        let envelope: Envelope =
            serde_json::from_slice(line).map_err(|error| not_a_message(&error))?;
        let party = |id: &str| {
            let unknown =
                || violation(&format!("but no node, client or service has the id {id:?}"));
            self.network.party(id).ok_or_else(unknown)
        };
        let sender = party(&envelope.src)?;
        let receiver = party(&envelope.dest)?;

        if self.network.settings.log_net_send {
            print_error_line(format_args!("send {}", String::from_utf8_lossy(line)));
        }
        // The greetings come from a client, so a message to a client counts as the answer to one. A
        // message to a node shows that the program is ready for its peers.
        self.greetings_left = match receiver {
            Party::Client => self.greetings_left.saturating_sub(1),
            Party::Service => self.greetings_left,
            Party::Node(_) => 0,
        };

        let has_client = sender == Party::Client || receiver == Party::Client;
        let counts = &mut self.counts;
        if has_client {
            counts.client += 1;
        } else if receiver == Party::Service {
            counts.service += 1;
        } else {
            counts.node += 1;
        }

        // Give the message an id, unless it has one. Ids are `ID_STRIDE` apart and offset by the
        // node's number, so no two nodes use the same one. The field is inserted after the `{`.
        let total = counts.client + counts.service + counts.node;
        let id = total * ID_STRIDE + u64::from(self.node.0);
        let line = match envelope.id {
            Some(_) => line.to_vec(),
            None => [format!("{{\"id\":{id},").as_bytes(), &line[1..]].concat(),
        };

        self.journal.record_sent(&line);
        let is_delayed = !has_client;
        self.schedule(receiver, line, is_delayed);
        Ok(())
    }

    /// Handles a line from the hub. Its first byte says whether it is a message from a client or
    /// from a service. Any other line describes a protocol violation, and is returned as the error.
    fn receive(&mut self, line: &[u8]) -> Result<(), String> {
        let (tag, message) = line.split_first().ok_or("the harness sent an empty line")?;
        match *tag {
            FROM_CLIENT => self.counts.client += 1,
            FROM_SERVICE => self.counts.service += 1,
            _ => return Err(String::from_utf8_lossy(message).into_owned()),
        }
        let is_delayed = *tag == FROM_SERVICE;
        self.schedule(Party::Node(self.node), message.to_vec(), is_delayed);
        Ok(())
    }

    /// Queues `line` for `receiver`. It is due after a random latency if `is_delayed`, and
    /// immediately otherwise.
    fn schedule(&mut self, receiver: Party, line: Vec<u8>, is_delayed: bool) {
        let delay = if is_delayed {
            self.network.delay(&mut self.rng)
        } else {
            Duration::ZERO
        };
        self.sequence += 1;
        let due = Instant::now() + delay;
        self.delayed
            .insert((due, self.sequence), Delayed { receiver, line });
    }

    async fn deliver(&self, sequence: u64, receiver: Party, line: Vec<u8>) {
        match receiver {
            Party::Client | Party::Service => self.hub.send(line),
            Party::Node(node) if node == self.node => self.write(line),
            Party::Node(peer) => {
                for datagram in datagram::split(sequence, &line) {
                    self.transmit(peer, &datagram).await;
                }
            }
        }
    }

    /// Sends one datagram to `peer`, on the port at which the peer receives from this node.
    async fn transmit(&self, peer: Node, datagram: &[u8]) {
        let socket = &self.sockets[usize::from(peer.0) - 1];
        let target = (
            address_near(self.hub_address, Some(peer)),
            PORT + self.node.0,
        );
        // A partition can make the call fail, which is a loss like any other.
        let _ = socket.send_to(datagram, target).await;
    }

    /// Passes a message to the program.
    fn write(&self, line: Vec<u8>) {
        if self.network.settings.log_net_recv {
            print_error_line(format_args!("recv {}", String::from_utf8_lossy(&line)));
        }
        self.journal.record_received(&line);
        if let Some(stdin) = &self.stdin {
            stdin.send(line);
        }
    }

    /// Replaces the file with the counts. They do not affect the verdict, so errors are ignored.
    fn save_counts(&mut self) {
        self.counts.overflowed = overflowed_datagrams().unwrap_or(0);
        let json = serde_json::to_vec(&self.counts).expect("counts serialize to JSON");
        let part = format!("{MESSAGES_FILE}.part");
        let _ = fs::write(&part, json).and_then(|()| fs::rename(&part, MESSAGES_FILE));
    }
}

/// Returns the number of datagrams that this network namespace dropped at a full receive buffer.
fn overflowed_datagrams() -> Option<u64> {
    let table = fs::read_to_string("/proc/net/snmp").ok()?;
    // The table has two rows for UDP: the names of the counters, and then their values.
    let mut rows = table.lines().filter(|row| row.starts_with("Udp: "));
    let mut columns = rows.next()?.split(' ').zip(rows.next()?.split(' '));
    let (_, count) = columns.find(|(name, _)| *name == "RcvbufErrors")?;
    count.parse().ok()
}
