//! The bundled Raft node: this very binary, started again as `ordeal node`.

mod administrator;
mod defect;
mod queue;
mod register;
mod requests;
mod session;
mod trace;

use super::http::{client as http, unanswered};
use super::{
    Administrator, Auditor, Boxed, Client, ClientError, ClockOffset, Completion, DefectNotes,
    NodeProgram, NodeSpec, Outcome, Probe, Reply, Target, View,
};
use administrator::RaftAdministrator;
use ordeal_nemesis::lever::OrderKind;
use ordeal_workloads::{Name, Op, Request, Ret, WorkloadName};
use requests::Capability;
use reqwest::{RequestBuilder, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use target_node::defect::SeededDefect;
use target_node::protocol::admin::{PromoteRequest, PromoteResponse};
use target_node::protocol::{
    AppendRequest, AppendResponse, ErrorBody, GetRequest, GetResponse, Meta, Role, Status,
};
use trace::TraceAuditor;

/// Where a node listens for its peers, inside its own namespace.
const PEER_PORT: u16 = 7000;
/// Where a node listens for clients.
const CLIENT_PORT: u16 = 8000;
/// Where a node listens for administrators: inside its own namespace only.
const ADMIN: &str = "127.0.0.1:8001";
/// The key that holds the set.
const SET: &str = "set";

/// The bundled Raft node.
#[derive(Clone, Copy, Debug)]
pub struct Raft;

impl Target for Raft {
    fn name(&self) -> &str {
        "raft"
    }

    fn summary(&self) -> &str {
        "the bundled Raft node: elections, replicated log, linearizable reads by ReadIndex"
    }

    fn workloads(&self) -> &[Name] {
        &Name::ALL
    }

    fn serves(&self) -> Vec<WorkloadName> {
        serves(Capability::Order)
    }

    /// Without a leader there are registers only, or what else can be done to one key at a time.
    fn serves_with(&self, flags: &[String]) -> Vec<WorkloadName> {
        let value = |flag| administrator::flag_value(flags, flag);
        serves(match (value("--replication"), value("--conditional")) {
            (Some("quorum"), Some("unsafe")) => Capability::Conditions,
            (Some("quorum"), _) => Capability::Registers,
            _ => Capability::Order,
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

    /// A start reads the files of the log whole.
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
        args.extend(trace::flag(node));
        if usize::from(node.members) < node.addresses.len() {
            let voters: Vec<String> = (1..=node.members).map(|id| id.to_string()).collect();
            args.push(if node.id <= node.members {
                format!("--initial-voters={}", voters.join(","))
            } else {
                "--join".to_owned()
            });
        }
        for (place, peer) in node.addresses.iter().enumerate() {
            args.push(format!("--peer={}={peer}:{PEER_PORT}", place + 1));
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

    fn begin(&self, folder: &Path, addresses: &[Ipv4Addr]) -> Result<(), ClientError> {
        for id in 1..=addresses.len() {
            fs::create_dir_all(trace::folder(folder, id))?;
        }
        Ok(())
    }

    fn auditor(&self, folder: &Path) -> Option<Box<dyn Auditor>> {
        Some(Box::new(TraceAuditor::of(folder)?))
    }

    fn client(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(RaftClient {
            http: http(deadline)?,
            base: format!("http://{node}/v1"),
            deadline,
            until: None,
        }))
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        Ok(Box::new(RaftProbe {
            http: http(deadline)?,
            url: format!("http://{node}/v1/status"),
            // Whoever looks at a node does so from inside its namespace.
            promote_url: format!("http://{ADMIN}/v1/admin/promote-primary"),
            deadline,
        }))
    }

    /// Snapshots and files of the log that a short run fills; elections with and without what keeps
    /// them quiet; messages that carry little of the log, come twice or never; and reads of
    /// every linearizable kind.
    fn variations(&self) -> Vec<Vec<String>> {
        let lists: [&[&str]; 11] = [
            &[
                "--snapshot-entries=100",
                "--snapshot-entries=400",
                "--snapshot-entries=2000",
            ],
            &[
                "--log-file-bytes=8192",
                "--log-file-bytes=32768",
                "--log-file-bytes=524288",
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
        ];
        let owned = |flags: &[&str]| flags.iter().map(|&flag| flag.to_owned()).collect();
        lists.into_iter().map(owned).collect()
    }

    fn orders(&self, flags: &[String]) -> BTreeSet<OrderKind> {
        administrator::orders(flags)
    }

    fn administrator(
        &self,
        _node: Ipv4Addr,
        deadline: Duration,
    ) -> Result<Option<Box<dyn Administrator>>, ClientError> {
        Ok(Some(Box::new(RaftAdministrator {
            http: http(deadline)?,
            base: format!("http://{ADMIN}/v1"),
            deadline,
        })))
    }
}

/// The workloads all of whose requests a node serves that has these means.
fn serves(offered: Capability) -> Vec<WorkloadName> {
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

struct RaftClient {
    http: reqwest::Client,
    base: String,
    deadline: Duration,
    /// When the requests that one operation is made of are given up: a bit before its worker does,
    /// who would not know at which of them they were.
    until: Option<Instant>,
}

impl Client for RaftClient {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> Boxed<'a, Completion> {
        Box::pin(async move {
            match op {
                Op::Read { key } => self.look(*key).await,
                Op::ReadSet => self.read_set().await,
                Op::Write { key, value } => self.write(*key, json!(value)).await,
                Op::Cas { key, expect, new } => self.swap(*key, &json!(expect), json!(new)).await,
                Op::Add { element } => {
                    let request = AppendRequest {
                        key: SET.to_owned(),
                        element: json!(element),
                        ..AppendRequest::default()
                    };
                    let done = |answer: AppendResponse| Some((Ret::Added, answer.meta));
                    self.done("append", &request, done).await
                }
            }
        })
    }

    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> Boxed<'a, Reply> {
        Box::pin(async move {
            let op = request.op();
            self.until = match op {
                Some(_) => None,
                None => Some(Instant::now() + self.deadline * 9 / 10),
            };
            match op {
                Some(Op::Write { key, .. }) => self.write(key, request.stored()).await.into(),
                Some(Op::Cas { key, .. }) => {
                    let stored = request.stored();
                    self.swap(key, &stored[0], stored[1].clone()).await.into()
                }
                Some(op) => self.invoke(&op).await.into(),
                None => self.other(request).await,
            }
        })
    }
}

fn read_elements(value: Option<Value>) -> Option<Ret> {
    match value {
        None => Some(Ret::Elements(Vec::new())),
        Some(value) => serde_json::from_value(value).ok().map(Ret::Elements),
    }
}

impl RaftClient {
    async fn read_set(&self) -> Completion {
        let request = get(SET);
        let done = |answer: GetResponse| Some((read_elements(answer.value)?, answer.meta));
        self.done("get", &request, done).await
    }

    /// Asks for something about one key, and reads the answer as the result of an operation.
    async fn done<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        path: &str,
        request: &Q,
        done: impl FnOnce(A) -> Option<(Ret, Meta)> + Send,
    ) -> Completion {
        match self.post(&format!("kv/{path}"), request).await.map(done) {
            Err(completion) => completion,
            Ok(None) => Completion::info("UNEXPECTED_ANSWER", NO_ANSWER),
            Ok(Some((ret, meta))) => Completion {
                term: Some(meta.term),
                log_index: Some(meta.index),
                ..Completion::ok(ret)
            },
        }
    }

    /// The answer; anything else as the completion that it is.
    async fn post<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        path: &str,
        request: &Q,
    ) -> Result<A, Completion> {
        let url = format!("{}/{path}", self.base);
        let mut asked = self.http.post(url).json(request);
        if let Some(until) = self.until {
            asked = asked.timeout(until.saturating_duration_since(Instant::now()));
        }
        answer(asked).await
    }
}

const NO_ANSWER: &str = "200 with a body that is no answer";

/// Sends a request once. Any response but `200 OK` is the completion that it amounts to.
async fn send(request: RequestBuilder) -> Result<Response, Completion> {
    let response = request.send().await.map_err(|error| unanswered(&error))?;
    match response.status() {
        StatusCode::OK => Ok(response),
        _ => Err(refused(response).await),
    }
}

/// The same, and reads the body.
async fn answer<A: DeserializeOwned>(request: RequestBuilder) -> Result<A, Completion> {
    let body = send(request).await?.json().await;
    body.map_err(|error| {
        if error.is_decode() {
            Completion::info("UNEXPECTED_ANSWER", format!("{NO_ANSWER}: {error}"))
        } else {
            unanswered(&error)
        }
    })
}

/// Why there is no answer, in words.
fn reason(completion: Completion) -> String {
    match completion.outcome {
        Outcome::Fail(why) | Outcome::Info(why) => why.0,
        Outcome::Ok(_) => String::new(),
    }
}

/// The node answered with an error: it says itself whether that is definite.
async fn refused(response: Response) -> Completion {
    let status = response.status();
    let Ok(body) = response.json::<ErrorBody>().await else {
        return Completion::info(
            "UNEXPECTED_ANSWER",
            format!("{status} without an error body"),
        );
    };
    let code = json!(body.error.code)
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let completion = if body.error.definite {
        Completion::fail(&code, body.error.message)
    } else {
        Completion::info(&code, body.error.message)
    };
    Completion {
        term: Some(body.error.term),
        ..completion
    }
}

/// How far a clock was ahead that said this at some time between question and answer.
fn ahead(told_ns: u64, asked: SystemTime, answered: SystemTime) -> Option<ClockOffset> {
    let nanos = |time: SystemTime| {
        let since = time.duration_since(UNIX_EPOCH).ok()?;
        i64::try_from(since.as_nanos()).ok()
    };
    let told_ns = i64::try_from(told_ns).ok().filter(|told_ns| *told_ns > 0)?;
    let (asked, answered) = (nanos(asked)?, nanos(answered)?);
    // None where this machine's own clock was set back meanwhile.
    let took = u64::try_from(answered - asked).ok()?;
    Some(ClockOffset {
        ns: told_ns - asked - (answered - asked) / 2,
        within_ns: took.div_ceil(2),
    })
}

struct RaftProbe {
    http: reqwest::Client,
    url: String,
    promote_url: String,
    deadline: Duration,
}

impl Probe for RaftProbe {
    fn look(&mut self) -> Boxed<'_, Option<View>> {
        Box::pin(async move {
            let request = self.http.get(&self.url).timeout(self.deadline);
            let asked = SystemTime::now();
            let status: Status = answer(request).await.ok()?;
            let role = json!(status.role).as_str().unwrap_or_default().to_owned();
            Some(View {
                role,
                // Where nobody leads, everybody takes writes.
                leads: matches!(status.role, Role::Leader | Role::Replica),
                term: status.term,
                pid: Some(status.pid),
                defects: status.defects,
                silent_ms: status.silent_ms,
                last: status.last,
                applied: Some(status.applied),
                ahead: ahead(status.wall_ns, asked, SystemTime::now()),
                installed: Some(status.installed),
            })
        })
    }

    fn promote(&mut self) -> Boxed<'_, Result<u64, String>> {
        Box::pin(async move {
            let request = self.http.post(&self.promote_url).timeout(self.deadline);
            let request = request.json(&PromoteRequest::default());
            let promoted: PromoteResponse = answer(request).await.map_err(reason)?;
            Ok(promoted.epoch)
        })
    }
}

/// A read of that key, as consistent as the node is set to be.
fn get(key: impl Into<String>) -> GetRequest {
    GetRequest {
        key: key.into(),
        consistency: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Draft;
    use crate::target::Targets;
    use std::path::Path;

    #[test]
    fn a_node_is_told_who_it_is_and_who_the_others_are() {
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
        assert!(
            args.contains("--peer=1=10.77.0.1:7000 --peer=2=10.77.0.2:7000"),
            "{args}"
        );
        assert!(
            args.ends_with("--defect=ack_on_append --pre-vote=off"),
            "{args}"
        );
    }

    #[test]
    fn a_workload_that_a_mode_cannot_serve_is_refused_before_anything_starts() {
        let why = |flags: &[&str], workload: &str| {
            let draft = Draft {
                node_flags: Some(flags.iter().map(ToString::to_string).collect()),
                workload: Some(workload.to_owned()),
                ..Draft::default()
            };
            let plan = draft.validate(&Targets::default(), || 7);
            plan.err().map(|error| error.to_string())
        };
        let quorum = ["--replication=quorum"];
        let refused = why(&quorum, "mixed").expect("there is no order of transactions");
        assert!(
            refused
                .starts_with("target raft with --replication=quorum cannot serve workload mixed"),
            "{refused}"
        );
        assert_eq!(why(&quorum, "register"), None);
        let or_so = ["--replication", "quorum", "--conditional=unsafe"];
        assert_eq!(why(&or_so, "set"), None);
        assert!(why(&or_so, "queue").is_some());
        assert_eq!(why(&["--replication=sync"], "mixed"), None);
    }

    #[tokio::test]
    async fn a_refused_connection_is_definite() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let nobody = listener.local_addr().unwrap();
        drop(listener);
        let mut client = Raft.client(nobody, Duration::from_secs(1)).unwrap();
        let completion = client.invoke(&Op::Add { element: 1 }).await;
        assert_eq!(completion.code, "NOT_CONNECTED");
        assert!(matches!(completion.outcome, Outcome::Fail(_)));
    }

    #[tokio::test]
    async fn a_connection_that_breaks_after_the_request_proves_nothing() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let breaker = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || drop(listener.accept().unwrap()));
        let mut client = Raft.client(breaker, Duration::from_secs(1)).unwrap();
        let completion = client.invoke(&Op::Add { element: 1 }).await;
        server.join().unwrap();
        assert!(completion.outcome.is_info(), "{completion:?}");
    }
}
