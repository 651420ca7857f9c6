//! What can be put on trial: how a node is started, asked, and looked at.
//!
//! Everything that knows a particular system is behind these three traits. An answer is classified
//! here and nowhere else: `Fail` only where it is proven that the operation never took effect.

pub mod http;
mod raft;
mod reply;
pub(crate) mod system;

/// As the first release calls them.
#[doc(no_inline)]
pub use self::{ClockOffset as Ahead, OrderFailure as Disobedience};
pub use raft::Raft;
pub use reply::Reply;
pub use system::{System, SystemError};

pub use ordeal_checker::history::{Outcome, Reason};
pub use ordeal_checker::verdict::{Anomaly, Finding, Validity};
pub use ordeal_nemesis::FaultClass;
pub use ordeal_workloads::{Key, Kind, Name, Op, Request, Ret, WorkloadName};

use ordeal_checker::history::EventError;
use ordeal_nemesis::lever::{Order, OrderKind, Standing};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// A future behind a trait object.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A system that can be put on trial.
pub trait Target: Send + Sync {
    /// Its name on the command line and in a plan.
    fn name(&self) -> &str;

    /// What it is, in one line.
    fn summary(&self) -> &str;

    /// Whether it can serve registers, and a set.
    fn workloads(&self) -> &[Name];

    /// All that it can serve. Beyond registers and a set its clients answer
    /// [`Client::invoke_request`].
    fn serves(&self) -> Vec<WorkloadName> {
        let names = self.workloads().iter();
        names.copied().map(WorkloadName::from).collect()
    }

    /// The same of nodes that are started with these flags.
    fn serves_with(&self, _flags: &[String]) -> Vec<WorkloadName> {
        self.serves()
    }

    /// Defects that can be switched on in it, each with what it does wrong.
    fn defects(&self) -> Vec<(&'static str, &'static str)>;

    /// What else is known of one of them.
    fn defect_notes(&self, _defect: &str) -> DefectNotes {
        DefectNotes::default()
    }

    /// Whether it checksums all that it stores and syncs the directories of new files. Ordinary
    /// runs then flip bits on a minority of its disks, and lose names that were not synced.
    fn distrusts_disks(&self) -> bool {
        false
    }

    /// Whether a node with this one of its variations starts within any limit of its memory. Such a
    /// flag is not drawn where that limit is to be met.
    fn saves_memory(&self, _flag: &str) -> bool {
        false
    }

    /// How to start one node.
    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram;

    /// Where clients reach a node.
    fn client_address(&self, node: Ipv4Addr) -> SocketAddr;

    /// A client of one node, for one process.
    ///
    /// # Errors
    /// If no client can be made at all.
    fn client(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Client>, ClientError>;

    /// The same, where that takes its time, as a program has to be started: it is part of no
    /// operation.
    ///
    /// # Errors
    /// If no client can be made at all. That ends the run: it says nothing about the target.
    fn connect(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Boxed<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move { self.client(node, deadline) })
    }

    /// Looks at one node from the outside, on a path that no fault is on.
    ///
    /// # Errors
    /// If no client can be made at all.
    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError>;

    /// Flags that a run draws for all of its nodes: one of each list, where an empty text is none.
    /// It must keep its promises with any of them.
    fn variations(&self) -> Vec<Vec<String>> {
        Vec::new()
    }

    /// Which orders of an administrator its nodes take when they are started with these flags.
    fn orders(&self, _flags: &[String]) -> BTreeSet<OrderKind> {
        BTreeSet::new()
    }

    /// An administrator of one node, used from inside the node's own namespace, where no fault is
    /// in the way; none where it takes no orders.
    ///
    /// # Errors
    /// If no client can be made at all.
    fn administrator(
        &self,
        _node: Ipv4Addr,
        _deadline: Duration,
    ) -> Result<Option<Box<dyn Administrator>>, ClientError> {
        Ok(None)
    }

    /// Whether its nodes say who leads. Where nobody does, the first write is tried at every node,
    /// and another node stands for the leader in faults that are about it.
    fn tells_leader(&self) -> bool {
        true
    }

    /// Why it cannot be tried on this machine, where that is known before anything is started.
    fn unavailable(&self) -> Option<String> {
        None
    }

    /// Its version, for the report.
    fn version(&self) -> Option<String> {
        None
    }

    /// A run begins, whose evidence is in this folder, and whose nodes have these addresses.
    ///
    /// # Errors
    /// If it cannot be tried.
    fn begin(&self, _folder: &Path, _addresses: &[Ipv4Addr]) -> Result<(), ClientError> {
        Ok(())
    }

    /// All that clients were to ask is over, and nobody holds one any more.
    ///
    /// # Errors
    /// If one has done what no client does: that ends the run, and must not become a verdict.
    fn finish(&self) -> Boxed<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    /// Who audits what the nodes write down in the folder of a run, which begins now; nobody where
    /// they write down nothing.
    fn auditor(&self, _folder: &Path) -> Option<Box<dyn Auditor>> {
        None
    }

    /// Sets the cluster up by way of this node, once its nodes run; asked again until it is done.
    fn set_up(&self, _node: SocketAddr, _deadline: Duration) -> Boxed<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Classes of faults that make no sense for it, each with the reason.
    fn without(&self) -> BTreeMap<FaultClass, String> {
        BTreeMap::new()
    }

    /// How long it may need for what.
    fn times(&self) -> Times {
        Times::default()
    }
}

/// What is known of a seeded defect, for the table of `ordeal mutants`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DefectNotes {
    /// Whether common faults, or a short script, bring such a mistake to light.
    pub is_tier_1: bool,
    /// A system that had it.
    pub origin: Option<&'static str>,
    /// Why a run may miss it.
    pub hides: Option<&'static str>,
}

/// How long a target may need for what. Who needs longer has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Times {
    /// From the start of the nodes to the first acknowledged write.
    pub start: Duration,
    /// From the restart of a node until it answers.
    pub serve: Duration,
    /// For an answer to [`Probe::look`].
    pub look: Duration,
    /// Between two looks.
    pub every: Duration,
    /// To find a new leader.
    pub elect: Duration,
    /// From the last heal until all nodes tell the same.
    pub settle: Duration,
}

impl Default for Times {
    fn default() -> Self {
        Times {
            start: Duration::from_secs(20),
            serve: Duration::from_secs(10),
            look: Duration::from_millis(250),
            every: Duration::from_millis(50),
            elect: Duration::from_secs(3),
            settle: Duration::ZERO,
        }
    }
}

/// What a node must know to start.
#[derive(Clone, Copy, Debug)]
pub struct NodeSpec<'a> {
    /// Its number, from 1.
    pub id: u16,
    /// The addresses of all nodes; node 1 first.
    pub addresses: &'a [Ipv4Addr],
    /// How many of them are members at first; the others wait to be taken in.
    pub members: u16,
    /// Names the cluster, so that nodes of two runs never talk to each other.
    pub cluster: &'a str,
    /// Where it keeps its data.
    pub data_dir: &'a Path,
    /// Derived from the run's seed.
    pub seed: u64,
    /// Defects to switch on.
    pub defects: &'a [String],
    /// Further flags, as the target's own command line spells them.
    pub flags: &'a [String],
    /// The program to run instead of the bundled one.
    pub binary: Option<&'a Path>,
}

/// A program with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProgram {
    /// The program.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<String>,
}

/// One logical process's connection to one node.
pub trait Client: Send {
    /// Does `op` once; never retries.
    fn invoke<'a>(&'a mut self, op: &'a Op) -> Boxed<'a, Completion>;

    /// Does what is asked once, of whatever workload; never retries.
    ///
    /// It has a name that clients do not have for a method of their own: within `invoke` this one
    /// would win.
    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> Boxed<'a, Reply> {
        Box::pin(async move {
            match request.op() {
                Some(op) => self.invoke(&op).await.into(),
                None => Reply::fail("UNSERVED", format!("this client has no {}", request.f)),
            }
        })
    }
}

/// Holds what the nodes of a cluster write down against them.
pub trait Auditor: Send {
    /// Reads what they have written since, so that it need not be kept.
    fn read_on(&mut self);

    /// What they have written proves already, at first sight: a run that is to stop on a violation
    /// stops then.
    fn first_violation(&mut self) -> Option<String> {
        None
    }

    /// What all of it proves, once every node has ended; nothing where they have written nothing.
    /// It must be certain: who is found guilty here is convicted.
    fn conclude(self: Box<Self>) -> Option<Finding>;

    /// Returns the result of [`conclude`](Auditor::conclude) as a typed finding. The harness calls
    /// only this method. Override it to store typed details in `verdict.json`.
    fn into_finding(self: Box<Self>) -> Option<ordeal_checker::finding::Finding> {
        self.conclude().map(Into::into)
    }
}

/// A look at one node.
pub trait Probe: Send {
    /// What the node says of itself; `None` where it does not answer.
    fn look(&mut self) -> Boxed<'_, Option<View>>;

    /// Makes the node the one that leads, where nobody else decides that: the epoch it leads now,
    /// or why not. Targets that elect their leaders leave it as it is.
    fn promote(&mut self) -> Boxed<'_, Result<u64, String>> {
        Box::pin(async { Err("this target elects its leaders".to_owned()) })
    }
}

/// Whoever may give orders to one node.
pub trait Administrator: Send {
    /// Gives one order, once.
    fn order<'a>(&'a mut self, order: &'a Order) -> Boxed<'a, Result<(), OrderFailure>>;

    /// Where the node stands, or why it does not say.
    fn standing(&mut self) -> Boxed<'_, Result<Standing, String>>;
}

/// Why an order is not known to be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderFailure {
    /// The node said no, and nothing has changed.
    Refused(String),
    /// No answer, or none that says.
    Unclear(String),
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// `leader`, `follower`, … in the target's words.
    pub role: String,
    /// True where it believes that it leads.
    pub leads: bool,
    /// Its term, where it has such a thing.
    pub term: u64,
    /// Its process id, where it tells: a restarted node is another process.
    pub pid: Option<u32>,
    /// Defects that it says are switched on in it.
    pub defects: Vec<String>,
    /// For how many milliseconds it has heard nothing from the node that leads it; none where it
    /// leads itself, or elects its leaders.
    pub silent_ms: Option<u64>,
    /// How far its log reaches.
    pub last: u64,
    /// The highest index that it has applied, where it tells.
    pub applied: Option<u64>,
    /// How far its wall clock is ahead of this machine's, where it tells the time.
    pub ahead: Option<ClockOffset>,
    /// How many snapshots it has taken from others in the place of its log since it started, where
    /// it tells.
    pub installed: Option<u64>,
}

/// How far a wall clock is ahead, by the words of whoever has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    /// In nanoseconds, seen from the middle of question and answer.
    pub ns: i64,
    /// By how much that may be wrong: half of the time between the two.
    pub within_ns: u64,
}

/// How an operation ended, with what the target says about where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// How it ended.
    pub outcome: Outcome<Ret>,
    /// The code of a failure: `TIMEOUT`, `REFUSED`, or the target's own.
    pub code: String,
    /// The term in which it happened.
    pub term: Option<u64>,
    /// The log index at which it happened.
    pub log_index: Option<u64>,
}

impl Completion {
    /// It happened.
    pub fn ok(ret: Ret) -> Self {
        Completion {
            outcome: Outcome::Ok(ret),
            code: String::new(),
            term: None,
            log_index: None,
        }
    }

    /// It did not happen, and never will.
    pub fn fail(code: &str, why: impl Into<String>) -> Self {
        Completion {
            outcome: Outcome::Fail(Reason(why.into())),
            code: code.to_owned(),
            term: None,
            log_index: None,
        }
    }

    /// Nobody knows.
    pub fn info(code: &str, why: impl Into<String>) -> Self {
        Completion {
            outcome: Outcome::Info(Reason(why.into())),
            ..Self::fail(code, "")
        }
    }

    /// A read that failed did no harm, however it failed: it is known not to have happened.
    pub fn harmless_if(self, read: bool) -> Self {
        match self.outcome {
            Outcome::Info(reason) if read => Completion {
                outcome: Outcome::Fail(reason),
                ..self
            },
            _ => self,
        }
    }

    /// The failure as it stands in a history; of a success what else there is to know.
    pub fn error(&self) -> Option<EventError> {
        Reply::from(self.clone()).error()
    }
}

/// No client can be made.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ClientError(Box<dyn Error + Send + Sync>);

impl ClientError {
    /// For this reason, which may be another error.
    pub fn new(why: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        ClientError(why.into())
    }
}

impl From<reqwest::Error> for ClientError {
    fn from(error: reqwest::Error) -> Self {
        ClientError::new(format!(
            "cannot make an HTTP client: {}",
            http::innermost(&error)
        ))
    }
}

impl From<std::io::Error> for ClientError {
    fn from(error: std::io::Error) -> Self {
        ClientError::new(error)
    }
}

/// The targets that a binary offers.
pub struct Targets(Vec<Arc<dyn Target>>);

impl Default for Targets {
    fn default() -> Self {
        Targets(vec![Arc::new(Raft)])
    }
}

impl Targets {
    /// The bundled targets and one more.
    #[must_use]
    pub fn with(mut self, target: Arc<dyn Target>) -> Self {
        self.0.push(target);
        self
    }

    /// The target of that name.
    pub fn get(&self, name: &str) -> Option<&Arc<dyn Target>> {
        self.iter().find(|target| target.name() == name)
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<dyn Target>> {
        self.0.iter()
    }

    /// What they are called, and behind them the systems that are described already.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let ready_made: Vec<&str> = system::ready_made_names().collect();
        let own = self.iter().map(|target| target.name());
        own.chain(ready_made)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_read_is_a_failed_one_and_an_unknown_write_stays_unknown() {
        let timeout = || Completion::info("TIMEOUT", "no answer within 1s");
        assert!(matches!(
            timeout().harmless_if(true).outcome,
            Outcome::Fail(_)
        ));
        assert!(timeout().harmless_if(false).outcome.is_info());
        assert_eq!(timeout().harmless_if(true).error().unwrap().code, "TIMEOUT");
    }

    #[test]
    fn the_bundled_target_is_found_by_name() {
        let targets = Targets::default();
        assert!(targets.get("raft").is_some());
        assert!(targets.get("paxos").is_none());
    }
}
