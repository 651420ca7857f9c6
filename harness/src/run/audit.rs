//! Checks the nodes' protocol events while the nodes write them, and runs the auditor of a target
//! in Rust that has one.

mod event_reader;

use super::error::RunError;
use super::events::EventStream;
use super::live_known::LiveKnown;
use super::setting::RunSetting;
use crate::checks::invariants;
use crate::evidence::RunRecord;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::NodeEventKind;
use crate::finding::known::KnownEntry;
use crate::finding::signature::Signature;
use crate::plan::Plan;
use crate::store::RunDirectory;
use crate::target::{Auditor, Raft};
use event_reader::EventReader;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::protocol::Violation;
use ordeal_nemesis::internal::ActionSpec;
use ordeal_nemesis::{Damage, DiskFaultKind, Node};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};

/// The interval between reads of the events, which is the resolution of a violation's time.
const EVENT_INTERVAL: Duration = Duration::from_millis(10);

/// The number of reads after which the result is computed, to look for a new violation.
const READS_PER_REPORT: u64 = 5;

/// The interval between the calls of a target's auditor.
const AUDITOR_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of flipped bits for which traces are still audited, because a node is
/// expected to detect them. Two flips can hit both the last write and the 24 bytes that mark it as
/// durable, which looks like a crash. With this few flips in a log of hundreds of kilobytes, the
/// probability is about one in a million.
const FLIPS_MAX: u16 = 3;

/// A background task that runs until all nodes have exited.
struct Task {
    /// Dropping this sender stops the task.
    stop: Sender<()>,
    finding: JoinHandle<Option<Finding>>,
}

impl Task {
    fn spawn(work: impl FnOnce(Receiver<()>) -> Option<Finding> + Send + 'static) -> Self {
        let (stop, stopped) = mpsc::channel();
        let finding = spawn_blocking(move || work(stopped));
        Task { stop, finding }
    }

    async fn end(task: Option<Task>) -> Result<Option<Finding>, JoinError> {
        let Some(Task { stop, finding }) = task else {
            return Ok(None);
        };
        drop(stop);
        finding.await
    }
}

/// The checks of what the nodes report about their protocol.
pub(super) struct Audit {
    events: Option<Task>,
    auditor: Option<Task>,
    directory: RunDirectory,
}

impl Audit {
    /// Starts the checks. Each publishes its first new violation, if the plan looks for one.
    ///
    /// # Errors
    /// If the nodes' files cannot be opened.
    pub(super) fn start(
        setting: &RunSetting,
        plan: &Plan,
        stream: &EventStream,
    ) -> Result<Self, RunError> {
        let directory = setting.directory.clone();
        let alerts = plan.watches_for_violations().then(|| stream.clone());

        let mut events = None;
        if setting.site.has_local_nodes() {
            let reader = EventReader::open(plan, &directory, setting.clock);
            let reader =
                reader.map_err(directory.error_context("read", &directory.file("nodes")))?;
            let known = LiveKnown::new(&setting.known, directory.path());
            let alerts = alerts.clone();
            events = Some(Task::spawn(move |stopped| {
                check_events(reader, alerts, &known, &stopped)
            }));
        }

        // An auditor describes a violation only in words, which a known finding cannot match.
        let is_invariant = |entry: &KnownEntry| matches!(entry.kind, AnomalyKind::Other(_));
        let may_stop = is_auditable(plan) && !setting.known.iter().any(is_invariant);
        let alerts = alerts.filter(|_| may_stop);
        let auditor = setting.parts.target.auditor(directory.path());
        let auditor =
            auditor.map(|auditor| Task::spawn(move |stopped| audit(auditor, alerts, &stopped)));

        Ok(Audit {
            events,
            auditor,
            directory,
        })
    }

    /// Adds the finding of the `trace` axis to `record`. Call this after every node has exited.
    ///
    /// # Errors
    /// If a task panicked.
    pub(super) async fn end(self, plan: &Plan, record: &mut RunRecord) -> Result<(), JoinError> {
        let mut checked = Task::end(self.events).await?;
        if let Some(finding) = checked.as_mut().filter(|_| plan.cluster.is_bundled()) {
            let nodes = Node::first(plan.processes());
            let rotations = nodes.filter_map(|node| Raft::log_rotations(&self.directory, node));
            let statistics = &mut finding.statistics;
            statistics.insert("log_turns".to_owned(), rotations.sum::<u64>().into());
        }

        // An auditor's result is void if the plan can destroy data.
        let mut audited = Task::end(self.auditor).await?;
        let void = audited.take_if(|_| !is_auditable(plan));
        record.has_void_audit = void.is_some_and(|finding| finding.validity == Validity::Invalid);

        let findings = checked.into_iter().chain(audited);
        record.trace = findings.max_by_key(|finding| finding.validity);
        Ok(())
    }
}

/// Checks events until `stopped` is disconnected. Publishes the first violation that is not `known`
/// to `alerts`.
fn check_events(
    mut reader: EventReader,
    mut alerts: Option<EventStream>,
    known: &LiveKnown,
    stopped: &Receiver<()>,
) -> Option<Finding> {
    let is_new = |violation: &Violation| {
        let signature = Signature::of_kind(AnomalyKind::named(violation.invariant.name()));
        violation.follows.is_none() && !known.covers(&signature)
    };

    let mut has_news = false;
    for read in 1_u64.. {
        if stopped.recv_timeout(EVENT_INTERVAL) != Err(RecvTimeoutError::Timeout) {
            break;
        }
        has_news |= reader.read_more();
        if !has_news || !read.is_multiple_of(READS_PER_REPORT) {
            continue;
        }

        has_news = false;
        if let Some(stream) = &alerts
            && let Some(violation) = reader.report().violations.into_iter().find(is_new)
        {
            let node = violation.step.source.parse().expect("sources are nodes");
            let description = format!("{} {}", violation.member, violation.fact);
            stream.publish(node, NodeEventKind::TraceViolation { description });
            alerts = None;
        }
    }

    let (summary, violations) = reader.finish()?;
    Some(invariants::finding(&summary, &violations))
}

/// Runs `auditor` until `stopped` is disconnected. Publishes its first violation to `alerts`.
fn audit(
    mut auditor: Box<dyn Auditor>,
    mut alerts: Option<EventStream>,
    stopped: &Receiver<()>,
) -> Option<Finding> {
    while stopped.recv_timeout(AUDITOR_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        auditor.read_on();
        if let Some(stream) = &alerts
            && let Some(description) = auditor.first_violation()
        {
            // An auditor does not say which node it was.
            stream.publish(Node(1), NodeEventKind::TraceViolation { description });
            alerts = None;
        }
    }
    auditor.into_finding()
}

/// Returns true if the plan destroys no durable data, so that an auditor, which does not know
/// whom a fault hit, may expect its invariants to hold. Failed fsyncs and a few flipped bits do not
/// count as destruction: a node that writes a trace must rewrite and verify the data that it reads
/// back.
fn is_auditable(plan: &Plan) -> bool {
    let mut schedule = plan.possible_faults().into_owned();
    schedule
        .faults
        .retain(|planned| match &planned.fault.action {
            ActionSpec::Disk(fault) => fault.ailment != DiskFaultKind::FsyncError,
            ActionSpec::Damage(fault) => !matches!(fault.damage, Damage::BitFlip(..=FLIPS_MAX)),
            _ => true,
        });
    schedule.max_destroyed(plan.cluster.nodes) == 0
}
