//! The bundled Raft node as a target. Each node is this executable, run as `ordeal node`.

mod admin;
mod defect;
mod queue;
mod register;
mod requests;
mod session;

use super::http::{client as http, transport_error};
use super::{
    AdminClient, BoxFuture, Client, ClientError, ClockOffset, DefectNotes, NodeProgram, NodeReport,
    NodeSpec, Outcome, Probe, Reply, Target,
};
use crate::compat;
use crate::store::RunDirectory;
use admin::RaftAdministrator;
pub(crate) use admin::{replaces_raft, uses_quorums};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::internal::Demand;
use ordeal_workloads::{Request, WorkloadName};
use requests::Capability;
use reqwest::{RequestBuilder, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};
use target_node::defect::SeededDefect;
use target_node::protocol::admin::{PromoteRequest, PromoteResponse};
use target_node::protocol::{ErrorBody, GetRequest, Meta, Role, Status};

/// The port on which a node listens for its peers, inside its own network namespace.
const PEER_PORT: u16 = 7000;
/// The port on which a node listens for clients.
const CLIENT_PORT: u16 = 8000;
/// The address on which a node listens for admin commands, reachable only from its own namespace.
const ADMIN: &str = "127.0.0.1:8001";
/// The key under which the set workload stores its elements.
const SET: &str = "set";

/// The bundled Raft node.
#[derive(Clone, Copy, Debug)]
pub struct Raft;

impl Raft {
    /// Returns how often `node` has started a new log file. The files are numbered from 1, in
    /// hexadecimal.
    pub(crate) fn log_rotations(directory: &RunDirectory, node: Node) -> Option<u64> {
        let log = directory.file(&format!("nodes/{node}/data/wal"));
        let numbers = log.read_dir().ok()?.flatten().filter_map(|file| {
            u64::from_str_radix(file.file_name().to_str()?.strip_suffix(".wal")?, 16).ok()
        });
        numbers.max()?.checked_sub(1)
    }
}

impl Target for Raft {
    fn name(&self) -> &str {
        "raft"
    }

    fn summary(&self) -> &str {
        "the bundled Raft node: elections, replicated log, linearizable reads with ReadIndex"
    }

    #[allow(deprecated, reason = "for first-generation callers")]
    fn workloads(&self) -> &[compat::Name] {
        compat::workloads(&self.serves())
    }

    fn serves(&self) -> Vec<WorkloadName> {
        supported_workloads(Capability::TotalOrder)
    }

    /// Leaderless quorum replication supports only registers or, with `--conditional=unsafe`,
    /// operations on a single key.
    fn serves_with(&self, flags: &[String]) -> Vec<WorkloadName> {
        let value = |flag| admin::flag_value(flags, flag);
        supported_workloads(match (value("--replication"), value("--conditional")) {
            (Some("quorum"), Some("unsafe")) => Capability::Conditions,
            (Some("quorum"), _) => Capability::Registers,
            _ => Capability::TotalOrder,
        })
    }

    fn defects(&self) -> Vec<(&'static str, &'static str)> {
        SeededDefect::ALL
            .iter()
            .map(|defect| (defect.name(), defect.summary()))
            .collect()
    }

    fn defect_notes(&self, defect: &str) -> DefectNotes {
        defect.parse().map(defect::notes).unwrap_or_default()
    }

    fn distrusts_disks(&self) -> bool {
        true
    }

    /// A starting node reads each log file completely, so smaller files need less memory.
    fn saves_memory(&self, flag: &str) -> bool {
        flag.starts_with("--log-file-bytes")
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        let address = node.addresses[usize::from(node.id) - 1];
        let mut args = vec![
            "node".to_owned(),
            format!("--id={}", node.id),
            format!("--cluster={}", node.cluster),
            format!("--listen-client={address}:{CLIENT_PORT}"),
            format!("--listen-admin={ADMIN}"),
            format!("--data-dir={}", node.data_dir.display()),
            format!("--seed={}", node.seed),
            "--profile=fast".to_owned(),
        ];
        // The addresses beyond `members` are spares, which start outside the cluster and join
        // later.
        if usize::from(node.members) < node.addresses.len() {
            let voters: Vec<String> = (1..=node.members).map(|id| id.to_string()).collect();
            args.push(if node.id <= node.members {
                format!("--initial-voters={}", voters.join(","))
            } else {
                "--join".to_owned()
            });
        }
        for (index, peer) in node.addresses.iter().enumerate() {
            args.push(format!("--peer={}={peer}:{PEER_PORT}", index + 1));
        }
        args.extend(
            node.defects
                .iter()
                .map(|defect| format!("--defect={defect}")),
        );
        args.extend(node.flags.iter().cloned());
        let program = node
            .binary
            .map_or_else(|| PathBuf::from("/proc/self/exe"), PathBuf::from);
        NodeProgram { program, args }
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        SocketAddr::from((node, CLIENT_PORT))
    }

    /// Implements the deprecated synchronous API. The default `connect` also calls this method.
    fn client(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(RaftClient {
            http: http(deadline)?,
            node: node.ip(),
            base: format!("http://{node}/v1"),
            deadline,
            until: None,
        }))
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        Ok(Box::new(RaftProbe {
            http: http(deadline)?,
            url: format!("http://{node}/v1/status"),
            // Probes run inside the node's namespace, so they can reach the admin port.
            promote_url: format!("http://{ADMIN}/v1/admin/promote-primary"),
            deadline,
        }))
    }

    /// Covers snapshot and log file sizes that a short run reaches, elections with and without
    /// pre-vote and check-quorum, small or redelivered messages, and every linearizable read mode.
    fn variations(&self) -> Vec<Vec<String>> {
        // A run picks one entry from each list. An empty entry adds no flag, and a repeated one is
        // picked more often.
        let lists: [&[&str]; 12] = [
            &[
                "--snapshot-entries=100",
                "--snapshot-entries=400",
                "--snapshot-entries=2000",
            ],
            &[
                "--log-file-bytes=8192",
                "--log-file-bytes=32768",
                "--log-file-bytes=524288",
                "",
            ],
            &["", "--snapshot-trailing=0", "--snapshot-trailing=20"],
            &["", "", "--pre-vote=off"],
            &["", "", "--check-quorum=off"],
            &["", "--election-jitter=sofa"],
            &["--read-mode=in-turn"],
            &["", "--append-bytes=200"],
            &["", "--redeliver", "--redeliver"],
            &["", "", "--conf-effective=apply"],
            &["--snapshot-chunks=3", "--snapshot-chunks=6"],
            &["", "", "", "--conf-change=single"],
        ];
        let owned = |flags: &[&str]| flags.iter().map(|&flag| flag.to_owned()).collect();
        lists.into_iter().map(owned).collect()
    }

    fn sizes(&self) -> Option<std::ops::RangeInclusive<u32>> {
        Some(1..=5)
    }

    fn demand(&self, flags: &[String]) -> Option<Demand> {
        // Only Raft with election jitter guarantees service. Without jitter, split votes may repeat
        // indefinitely.
        let has_jitter = !flags.iter().any(|flag| flag == "--election-jitter=none");
        // Without both pre-vote and check-quorum, a node that is only partly cut off can disrupt or
        // block the others, so only clean partitions are tolerated.
        let value = |flag| admin::flag_value(flags, flag);
        let is_off = |flag| value(flag) == Some("off");
        let lacks_pre_vote = is_off("--pre-vote") || value("--profile") == Some("source-defaults");
        let demand = if lacks_pre_vote || is_off("--check-quorum") {
            Demand::CleanPartitions
        } else {
            Demand::PartialPartitions
        };
        (has_jitter && !replaces_raft(flags)).then_some(demand)
    }

    fn changes_members_at_once(&self, flags: &[String]) -> bool {
        admin::flag_value(flags, "--conf-change") != Some("single")
    }

    fn orders(&self, flags: &[String]) -> BTreeSet<AdminCommandKind> {
        admin::supported_commands(flags)
    }

    fn administrator(
        &self,
        _node: Ipv4Addr,
        deadline: Duration,
    ) -> Result<Option<Box<dyn AdminClient>>, ClientError> {
        Ok(Some(Box::new(RaftAdministrator {
            http: http(deadline)?,
            base: format!("http://{ADMIN}/v1"),
            deadline,
        })))
    }
}

/// Returns the workloads whose every request is supported by a node with the `offered` capability.
fn supported_workloads(offered: Capability) -> Vec<WorkloadName> {
    let is_served = |workload: &WorkloadName| {
        let requests = workload.build(1).examples().into_iter();
        let mut needed = requests.map(|(request, _)| Capability::for_request(&request));
        needed.all(|needed| needed.is_some_and(|needed| needed <= offered))
    };
    WorkloadName::all()
        .filter(|workload| !workload.is_mix())
        .filter(is_served)
        .collect()
}

/// Returns an ok reply with the term and log index from `meta`.
fn ok(result: impl Into<Value>, meta: &Meta) -> Reply {
    Reply {
        term: Some(meta.term),
        log_index: Some(meta.index),
        ..Reply::ok(result)
    }
}

/// A client of one node's HTTP API.
struct RaftClient {
    node: IpAddr,
    http: reqwest::Client,
    /// The URL that precedes the path of each endpoint.
    base: String,
    deadline: Duration,
    /// The deadline for the HTTP requests of the current operation, if it may need several. It is
    /// shortly before the worker's timeout, because only the client knows which request was in
    /// flight and hence whether the operation may have taken effect.
    until: Option<Instant>,
}

impl Client for RaftClient {
    #[allow(deprecated, reason = "for first-generation callers")]
    fn invoke<'a>(&'a mut self, op: &'a compat::Op) -> BoxFuture<'a, compat::Completion> {
        compat::invoke(self, op)
    }

    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
        Box::pin(async move { self.execute(request).await.unwrap_or_else(|reply| reply) })
    }

    /// This client follows no redirects.
    fn answered_by(&self) -> Option<IpAddr> {
        Some(self.node)
    }
}

impl RaftClient {
    /// Posts `request` to the API endpoint `path` and decodes the response. Any error is returned
    /// as a `fail` or `info` reply.
    async fn post<Q: Serialize + Sync, R: DeserializeOwned>(
        &self,
        path: &str,
        request: &Q,
    ) -> Result<R, Reply> {
        let url = format!("{}/{path}", self.base);
        let mut builder = self.http.post(url).json(request);
        if let Some(until) = self.until {
            builder = builder.timeout(until.saturating_duration_since(Instant::now()));
        }
        fetch_json(builder).await
    }
}

/// Returns the `info` reply for a response that does not fit the request.
fn unexpected_response(message: impl Into<String>) -> Reply {
    Reply::info("UNEXPECTED_ANSWER", message)
}

/// Sends `request` once. Anything other than `200 OK` is returned as a `fail` or `info` reply.
async fn send(request: RequestBuilder) -> Result<Response, Reply> {
    let response = request
        .send()
        .await
        .map_err(|error| transport_error(&error))?;
    match response.status() {
        StatusCode::OK => Ok(response),
        _ => Err(classify_error(response).await),
    }
}

/// Sends `request` once and decodes the JSON body of a `200 OK` response.
async fn fetch_json<R: DeserializeOwned>(request: RequestBuilder) -> Result<R, Reply> {
    let body = send(request).await?.json().await;
    body.map_err(|error| {
        if error.is_decode() {
            unexpected_response(format!("status 200 with an invalid body: {error}"))
        } else {
            transport_error(&error)
        }
    })
}

/// Returns the error message of a `fail` or `info` reply.
fn error_message(reply: Reply) -> String {
    match reply.outcome {
        Outcome::Fail(reason) | Outcome::Info(reason) => reason.0,
        Outcome::Ok(_) => String::new(),
    }
}

/// Converts an error response into a reply: `fail` if the node marks the error as definite, and
/// `info` otherwise.
async fn classify_error(response: Response) -> Reply {
    let status = response.status();
    let Ok(ErrorBody { error, .. }) = response.json().await else {
        return unexpected_response(format!("status {status} without an error body"));
    };
    let code = json!(error.code).as_str().unwrap_or_default().to_owned();
    let reply = if error.definite {
        Reply::fail(&code, error.message)
    } else {
        Reply::info(&code, error.message)
    };
    Reply {
        term: Some(error.term),
        ..reply
    }
}

struct RaftProbe {
    http: reqwest::Client,
    url: String,
    promote_url: String,
    deadline: Duration,
}

impl Probe for RaftProbe {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async move {
            let request = self.http.get(&self.url).timeout(self.deadline);
            let sent = SystemTime::now();
            let status: Status = fetch_json(request).await.ok()?;
            let role = json!(status.role).as_str().unwrap_or_default().to_owned();
            Some(NodeReport {
                role,
                // In leaderless mode every replica accepts writes, so each counts as a leader.
                leads: matches!(status.role, Role::Leader | Role::Replica),
                term: status.term,
                pid: Some(status.pid),
                defects: status.defects,
                silent_ms: status.silent_ms,
                last: status.last,
                applied: Some(status.applied),
                ahead: ClockOffset::estimate(status.wall_ns, sent, SystemTime::now()),
                installed: Some(status.installed),
            })
        })
    }

    fn promote(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(async move {
            let request = self.http.post(&self.promote_url).timeout(self.deadline);
            let request = request.json(&PromoteRequest::default());
            let promoted: PromoteResponse = fetch_json(request).await.map_err(error_message)?;
            Ok(promoted.epoch)
        })
    }
}

/// Returns a request to read `key` at the node's configured consistency level.
fn get(key: impl Into<String>) -> GetRequest {
    GetRequest {
        key: key.into(),
        consistency: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;
    use target_node::trace::audit::Traces;

    #[test]
    fn fuzzed_traces_are_audited_without_panicking() {
        let follower = include_str!("../tests/fuzz/trace.ndjson");
        let file = tempfile::NamedTempFile::new().unwrap();
        fuzz("traces", [follower.to_owned()], move |text| {
            std::fs::write(&file, text).unwrap();
            Traces::new(vec![file.path().to_owned()]).finish().is_ok()
        });
    }
    use crate::plan::PlanError;
    use crate::tests::plan;
    use std::path::Path;

    #[test]
    fn node_command_has_its_address_peers_and_flags() {
        let addresses = [Ipv4Addr::new(10, 77, 0, 1), Ipv4Addr::new(10, 77, 0, 2)];
        let spec = NodeSpec {
            id: 2,
            addresses: &addresses,
            members: 2,
            cluster: "c",
            data_dir: Path::new("/d"),
            seed: 7,
            defects: &["ack_on_append".to_owned()],
            flags: &["--pre-vote=off".to_owned()],
            binary: None,
        };
        let program = Raft.command(&spec);
        assert_eq!(program.program, Path::new("/proc/self/exe"));
        let args = program.args.join(" ");
        assert!(args.contains("--listen-client=10.77.0.2:8000"), "{args}");
        let end = "--peer=1=10.77.0.1:7000 --peer=2=10.77.0.2:7000 --defect=ack_on_append \
                   --pre-vote=off";
        assert!(args.ends_with(end), "{args}");
    }

    #[test]
    fn replication_mode_limits_the_supported_workloads() {
        let validate = |flags: &[&str], workload: &str| {
            plan(&format!("node_flags = {flags:?}; workload = '{workload}'"))
        };
        let quorum = ["--replication=quorum"];
        let error = validate(&quorum, "mixed").unwrap_err();
        assert!(matches!(error, PlanError::UnsupportedWorkload { .. }));
        insta::assert_snapshot!(error);
        assert!(validate(&quorum, "register").is_ok());
        let conditional = ["--replication", "quorum", "--conditional=unsafe"];
        assert!(validate(&conditional, "set").is_ok());
        assert!(validate(&conditional, "queue").is_err());
        assert!(validate(&["--replication=sync"], "mixed").is_ok());
    }

    async fn add_element(node: SocketAddr) -> Reply {
        let mut client = Raft.connect(node, Duration::from_secs(1)).await.unwrap();
        client.invoke_request(&Request::keyless("add", 1)).await
    }

    #[tokio::test]
    async fn refused_connection_is_a_definite_failure() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let closed = listener.local_addr().unwrap();
        drop(listener);
        let reply = add_element(closed).await;
        assert_eq!(reply.code, "NOT_CONNECTED");
        assert!(matches!(reply.outcome, Outcome::Fail(_)));
    }

    #[tokio::test]
    async fn dropped_connection_is_indeterminate() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || drop(listener.accept().unwrap()));
        let reply = add_element(address).await;
        server.join().unwrap();
        assert!(reply.outcome.is_info(), "{reply:?}");
    }
}
