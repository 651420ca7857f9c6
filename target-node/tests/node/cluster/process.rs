//! Test support: a cluster of node processes on loopback, and a minimal HTTP client.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Serialize;
use serde_json::{Value, json};
use tempfile::TempDir;

/// The timeout for any wait in a test. It is generous because the machine may be busy.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The clock rate of a follower that must not start an election. Its timeout becomes 6 to 12 s.
pub(crate) const FOLLOWER_RATE: f64 = 0.05;

/// The clock rate of a leader that must stay in office. It sends a heartbeat every 150 ms, and
/// steps down only after it has run for 1.5 s without any response.
const LEADER_RATE: f64 = 0.2;

/// A cluster of node processes. Dropping it kills the processes and deletes their data.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    pub(crate) dir: TempDir,
}

pub(crate) struct Node {
    pub(crate) id: usize,
    pub(crate) client: SocketAddr,
    /// The address on which the node accepts peer connections.
    pub(crate) peer: SocketAddr,
    admin: PathBuf,
    flags: Vec<String>,
    child: Option<Child>,
    /// The length of each node's log when this node was last started, indexed by node ID - 1.
    log_offsets: Vec<usize>,
}

/// Returns `count` addresses that no other process uses. Each test process derives its own host in
/// 127.0.0.0/8 from its PID, and the ports are below the kernel's ephemeral range, so nothing else
/// can take an address before a node binds it.
pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(10_000);
    let [_, high, middle, low] = (std::process::id() * 4 + 2).to_be_bytes();
    let host = Ipv4Addr::new(127, high, middle, low);
    let address = |_| SocketAddr::from((host, NEXT_PORT.fetch_add(1, Ordering::Relaxed)));
    (0..count).map(address).collect()
}

pub(crate) fn node_command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_target-node"));
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}

/// Returns a command for node `id` of `cluster` on free addresses, with the data directory `data`.
pub(crate) fn lone_node(id: &str, cluster: &str, data: &Path) -> Command {
    let addresses = free_addresses(2);
    let mut command = node_command();
    command.args(["--id", id, "--cluster", cluster]);
    command.arg(format!("--peer={id}={}", addresses[0]));
    command.arg(format!("--listen-client={}", addresses[1]));
    command.arg("--data-dir").arg(data);
    command
}

/// Asserts that `command` exits with `code`, and that its error output contains all of `texts`.
#[track_caller]
pub(crate) fn assert_exits(command: &mut Command, code: i32, texts: &[&str]) {
    let output = command.output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {message}");
    for text in texts {
        assert!(message.contains(text), "{command:?}: {message}");
    }
}

/// Runs `inspect` on `data`, and returns its exit code and JSON report.
pub(crate) fn inspect(data: &Path, extra: &[&str]) -> (i32, Value) {
    let mut command = node_command();
    command.arg("inspect").arg(data).args(extra);
    let output = command.stdout(Stdio::piped()).output().unwrap();
    let report = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code().unwrap(), report)
}

impl Cluster {
    /// Starts a cluster of `size` nodes, each with the additional flags `extra`.
    pub(crate) fn start(size: usize, extra: &[&str]) -> Self {
        Self::start_each(size, |_| extra.to_vec())
    }

    /// Starts a single node and waits until it leads.
    pub(crate) fn single(extra: &[&str]) -> Self {
        let cluster = Self::start(1, extra);
        cluster.leader();
        cluster
    }

    /// Starts a cluster of `size` nodes. `extra` returns the additional flags for a node ID, in
    /// which `{id}` is replaced by that ID.
    pub(crate) fn start_each<'a>(size: usize, extra: impl Fn(usize) -> Vec<&'a str>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let peers = free_addresses(size);
        let clients = free_addresses(size);
        let mut nodes = Vec::new();
        for id in 1..=size {
            let extra = extra(id);
            let is_seeded = extra.contains(&"--seed");
            let seed: &[&str] = if is_seeded { &[] } else { &["--seed", "7"] };
            let data = dir.path().join(format!("n{id}"));
            let admin = dir.path().join(format!("n{id}.admin"));
            let mut flags: Vec<String> = ["--id", &id.to_string(), "--cluster", "test"]
                .into_iter()
                .chain(["--data-dir", data.to_str().unwrap()])
                .chain(["--listen-client", &clients[id - 1].to_string()])
                .chain(["--listen-admin", &format!("unix:{}", admin.display())])
                .chain(seed.iter().copied())
                .chain(extra.iter().copied())
                .map(|flag| flag.replace("{id}", &id.to_string()))
                .collect();
            for (index, peer) in peers.iter().enumerate() {
                flags.extend(["--peer".to_owned(), format!("{}={peer}", index + 1)]);
            }
            nodes.push(Node {
                id,
                client: clients[id - 1],
                peer: peers[id - 1],
                admin,
                flags,
                child: None,
                log_offsets: vec![0; size],
            });
        }
        for node in &mut nodes {
            node.spawn(&dir, &[]);
        }
        Self { nodes, dir }
    }

    pub(crate) fn node(&self, id: usize) -> &Node {
        &self.nodes[id - 1]
    }

    /// Kills a node with SIGKILL and waits for it to exit.
    pub(crate) fn kill(&mut self, id: usize) {
        let mut child = self.nodes[id - 1].child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub(crate) fn restart(&mut self, id: usize) {
        self.restart_with(id, &[]);
    }

    /// Restarts a node with the additional flags `extra`, which apply to this process only.
    pub(crate) fn restart_with(&mut self, id: usize, extra: &[&str]) {
        let offsets = self.nodes.iter().map(|node| self.log(node.id).len());
        self.nodes[id - 1].log_offsets = offsets.collect();
        self.nodes[id - 1].spawn(&self.dir, extra);
    }

    /// Restarts a node on its existing data in the replication mode `mode`, waits for it to exit,
    /// and returns the exit code.
    pub(crate) fn start_as(&mut self, id: usize, mode: &str) -> Option<i32> {
        let node = &mut self.nodes[id - 1];
        let index = node.flags.iter().position(|flag| flag == "--replication");
        node.flags[index.unwrap() + 1] = mode.to_owned();
        node.spawn(&self.dir, &[]);
        node.child.take().unwrap().wait().unwrap().code()
    }

    /// Stops a node with SIGTERM and returns its exit status.
    pub(crate) fn stop(&mut self, id: usize) -> ExitStatus {
        let mut child = self.nodes[id - 1].child.take().unwrap();
        let pid = Pid::from_raw(i32::try_from(child.id()).unwrap());
        kill(pid, Signal::SIGTERM).unwrap();
        child.wait().unwrap()
    }

    /// Waits for a node to exit without being signaled, and returns its exit status.
    pub(crate) fn wait(&mut self, id: usize) -> ExitStatus {
        let child = self.nodes[id - 1].child.as_mut().unwrap();
        let status = eventually("the process exits", || child.try_wait().unwrap());
        self.nodes[id - 1].child = None;
        status
    }

    pub(crate) fn data(&self, id: usize) -> PathBuf {
        self.dir.path().join(format!("n{id}"))
    }

    pub(crate) fn log(&self, id: usize) -> String {
        std::fs::read_to_string(self.dir.path().join(format!("n{id}.log"))).unwrap()
    }

    /// Returns true if a node has logged a line since its last start that contains all of `values`.
    pub(crate) fn has_log_line(&self, id: usize, values: &[&str]) -> bool {
        let log = self.log(id);
        log[self.node(id).log_offsets[id - 1]..]
            .lines()
            .any(|line| values.iter().all(|value| line.contains(value)))
    }

    fn running(&self) -> Vec<usize> {
        let running = self.nodes.iter().filter(|node| node.child.is_some());
        running.map(|node| node.id).collect()
    }

    /// Waits until all running nodes are ready, and returns the leader. See [`Cluster::leader_of`].
    pub(crate) fn leader(&self) -> usize {
        self.leader_of(&self.running())
    }

    /// Waits for a leader like [`Cluster::leader`], but leaves the clocks alone.
    #[allow(dead_code, reason = "only the benchmark uses it")]
    pub(crate) fn elected_leader(&self) -> usize {
        eventually("the nodes agree on a leader", || {
            self.agreed_leader(&self.running())
        })
    }

    /// Waits until the nodes in `ids` agree on a leader among them, and returns it.
    ///
    /// It then slows the clocks of Raft nodes, so that a busy machine causes no election. They run
    /// normally again while a later call finds no leader, or after [`Cluster::resume_clocks`].
    pub(crate) fn leader_of(&self, ids: &[usize]) -> usize {
        let is_raft = !self.nodes[0].flags.contains(&"--replication".to_owned());
        eventually("the nodes agree on a leader and all links are up", || {
            let Some(leader) = self.agreed_leader(ids) else {
                self.resume_clocks_of(ids);
                return None;
            };
            for &id in ids.iter().filter(|_| is_raft && self.nodes.len() > 1) {
                let rate = if id == leader {
                    LEADER_RATE
                } else {
                    FOLLOWER_RATE
                };
                self.node(id).set_clock_rate(rate);
            }
            self.agreed_leader(ids).filter(|&still| still == leader)
        })
    }

    /// Lets the running nodes time out at the normal rate.
    pub(crate) fn resume_clocks(&self) {
        self.resume_clocks_of(&self.running());
    }

    fn resume_clocks_of(&self, ids: &[usize]) {
        for node in ids.iter().map(|&id| self.node(id)) {
            let status = node.status();
            if status.is_some_and(|status| status["clock_rate"] != 1.0) {
                node.set_clock_rate(1.0);
            }
        }
    }

    /// Returns the leader if the nodes in `ids` agree on one among them and all their links are up.
    /// The links matter because a follower can learn of the leader before its own link to the
    /// leader is up, and until then it rejects writes instead of forwarding them.
    fn agreed_leader(&self, ids: &[usize]) -> Option<usize> {
        let statuses = ids.iter().map(|&id| self.node(id).status());
        let statuses: Vec<Value> = statuses.collect::<Option<_>>()?;
        let leader = statuses[0]["leader"].as_u64()?;
        let all_agree = statuses
            .iter()
            .all(|status| status["leader"] == leader && status["term"] == statuses[0]["term"]);
        let is_leader = statuses
            .iter()
            .any(|status| status["id"] == leader && status["role"] == "leader");
        (all_agree && is_leader && self.are_linked(ids)).then(|| usize::try_from(leader).unwrap())
    }

    /// Waits until the nodes in `ids` respond and all their links are up. For leaderless modes.
    pub(crate) fn wait_for_links(&self, ids: &[usize]) {
        wait_until("all nodes respond and all links are up", || {
            ids.iter().all(|&id| self.node(id).status().is_some()) && self.are_linked(ids)
        });
    }

    fn are_linked(&self, ids: &[usize]) -> bool {
        let reaches_all = |&from: &usize| {
            let mut others = ids.iter().filter(|&&to| to != from);
            others.all(|&to| self.is_link_up(from, to))
        };
        ids.iter().all(reaches_all)
    }

    /// Returns true if `from` has connected to `to` since either of them was last started.
    ///
    /// The API does not expose link state, but a node logs a peer's address when it connects. The
    /// only other line with that address is the list of all peers, which includes the node's own.
    fn is_link_up(&self, from: usize, to: usize) -> bool {
        let (source, target) = (self.node(from), self.node(to));
        let offset = source.log_offsets[from - 1].max(target.log_offsets[from - 1]);
        let (own, peer) = (source.peer.to_string(), target.peer.to_string());
        let log = self.log(from);
        let mut lines = log[offset..].lines();
        lines.any(|line| line.contains(&peer) && !line.contains(&own))
    }

    pub(crate) fn follower(&self) -> usize {
        self.leader() % self.nodes.len() + 1
    }
}

impl Node {
    fn spawn(&mut self, dir: &TempDir, extra: &[&str]) {
        let path = dir.path().join(format!("n{}.log", self.id));
        let log = File::options().create(true).append(true).open(path);
        let mut command = node_command();
        command.args(&self.flags).args(extra).stderr(log.unwrap());
        self.child = Some(command.spawn().unwrap());
    }

    pub(crate) fn set_clock_rate(&self, rate: f64) {
        self.command("/v1/admin/clock", &json!({"rate": rate}));
    }

    pub(crate) fn add_rule(&self, rule: &Value) {
        self.command("/v1/admin/net-rules", rule);
    }

    pub(crate) fn clear_rules(&self) -> Value {
        self.admin("DELETE", "/v1/admin/net-rules").ok()
    }

    pub(crate) fn set_failpoint(&self, failpoint: &Value) -> Value {
        self.command("/v1/admin/failpoints", failpoint)
    }

    /// Returns the node's status, or `None` if the request fails.
    pub(crate) fn status(&self) -> Option<Value> {
        let response = self.fetch("/v1/status")?;
        (response.status == 200).then_some(response.body)
    }

    /// Waits until the node's status satisfies `holds`, and returns that status.
    pub(crate) fn await_status(&self, condition: &str, holds: impl Fn(&Value) -> bool) -> Value {
        eventually(condition, || self.status().filter(&holds))
    }

    pub(crate) fn await_start(&self) -> Value {
        self.await_status("the node starts", |_| true)
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Response {
        try_post(self.client, path, body).unwrap()
    }

    /// Sends a GET request to the client port. Returns `None` if there is no response.
    pub(crate) fn fetch(&self, path: &str) -> Option<Response> {
        exchange(self.client, "GET", path, b"", TIMEOUT).ok()
    }

    /// Sends a request without a body to the admin socket.
    pub(crate) fn admin(&self, method: &str, path: &str) -> Response {
        self.admin_bytes(method, path, b"")
    }

    pub(crate) fn admin_bytes(&self, method: &str, path: &str, body: &[u8]) -> Response {
        let stream = UnixStream::connect(&self.admin).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        round_trip(stream, method, path, body).unwrap()
    }

    /// Sends an admin command. If `body` is null, the request has no body.
    pub(crate) fn admin_post(&self, path: &str, body: &Value) -> Response {
        match body {
            Value::Null => self.admin("POST", path),
            body => self.admin_bytes("POST", path, body.to_string().as_bytes()),
        }
    }

    /// Sends an admin command that must succeed, and returns the response's body.
    pub(crate) fn command(&self, path: &str, body: &Value) -> Value {
        self.admin_post(path, body).ok()
    }

    pub(crate) fn put(&self, key: &str, value: impl Serialize) -> Response {
        self.post("/v1/kv/put", &json!({"key": key, "value": value}))
    }

    /// Waits until the node has started, and repeats a write until it succeeds.
    pub(crate) fn await_put(&self, key: &str, value: impl Serialize) {
        self.await_start();
        wait_until("a write succeeds", || self.put(key, &value).status == 200);
    }

    pub(crate) fn get(&self, key: &str) -> Response {
        self.post("/v1/kv/get", &json!({"key": key}))
    }

    /// Reads `key` from the node's own state.
    pub(crate) fn get_local(&self, key: &str) -> Response {
        self.post("/v1/kv/get", &json!({"key": key, "consistency": "local"}))
    }

    /// Returns the value of `key`. Panics if the read fails.
    pub(crate) fn value(&self, key: &str) -> Value {
        self.get(key).ok()["value"].take()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    head: String,
    pub(crate) text: String,
    pub(crate) body: Value,
}

impl Response {
    /// Returns the body. Panics unless the status is 200.
    pub(crate) fn ok(self) -> Value {
        assert_eq!(self.status, 200, "{}", self.body);
        self.body
    }

    /// Returns true if this is a successful read of `value`.
    pub(crate) fn shows(&self, value: impl Serialize) -> bool {
        self.status == 200 && self.body["value"] == json!(value)
    }

    /// Returns the value of the header `name`, ignoring case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(": "));
        let mut found = lines.filter(|(found, _)| found.eq_ignore_ascii_case(name));
        found.next().map(|(_, value)| value)
    }

    /// Returns the HTTP status, the error code, and whether the error is definite.
    pub(crate) fn error(&self) -> (u16, &str, bool) {
        let error = &self.body["error"];
        let code = error["code"].as_str().unwrap();
        (self.status, code, error["definite"].as_bool().unwrap())
    }
}

pub(crate) fn try_post(address: SocketAddr, path: &str, body: &Value) -> io::Result<Response> {
    exchange(address, "POST", path, body.to_string().as_bytes(), TIMEOUT)
}

/// Sends one HTTP request over a new connection and returns the response.
pub(crate) fn exchange(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &[u8],
    timeout: Duration,
) -> io::Result<Response> {
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    round_trip(stream, method, path, body)
}

fn round_trip(
    mut stream: impl Read + Write,
    method: &str,
    path: &str,
    body: &[u8],
) -> io::Result<Response> {
    let length = body.len();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\
         content-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes())?;
    // The server may reject the request and reset the connection without reading the body. The
    // response is still readable.
    let _ = stream.write_all(body);
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    parse(&response).ok_or_else(|| io::Error::other("no valid HTTP response"))
}

fn parse(response: &[u8]) -> Option<Response> {
    let text = std::str::from_utf8(response).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some(Response {
        status,
        head: head.to_owned(),
        text: body.to_owned(),
        body: serde_json::from_str(body).unwrap_or_default(),
    })
}

/// Calls `poll` until it returns `Some`. Panics after [`TIMEOUT`], with `condition` as the
/// description of the awaited event.
pub(crate) fn eventually<T>(condition: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(response) = poll() {
            return response;
        }
        assert!(
            began.elapsed() < TIMEOUT,
            "timed out after {TIMEOUT:?} waiting until {condition}"
        );
        let [least, most] = [5, 50].map(Duration::from_millis);
        thread::sleep((began.elapsed() / 4).clamp(least, most));
    }
}

pub(crate) fn wait_until(condition: &str, mut holds: impl FnMut() -> bool) {
    eventually(condition, || holds().then_some(()));
}

/// Asserts that `object` has all the fields of `expected`, with the same values.
#[track_caller]
pub(crate) fn assert_has(object: &Value, expected: &Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(object[name], *value, "{name} in {object}");
    }
}

/// Replaces each run of digits in `text` with `#`, so that a snapshot does not depend on timing.
pub(crate) fn mask_numbers(text: &str) -> String {
    let masked = text.replace(|it: char| it.is_ascii_digit(), "#");
    let mut masked: Vec<char> = masked.chars().collect();
    masked.dedup_by(|next, previous| (*previous, *next) == ('#', '#'));
    masked.into_iter().collect()
}
