//! Tests that a target's description and client fit its system, on one cluster.
//!
//! The client's tests come first: each operation once, and then each write over connections that
//! break. The cluster's tests rely on that client. They read at every node, kill the leader, and
//! restart all nodes.

// The tests.
mod broken;
mod crashes;
mod declared;
mod events;
mod examples;
mod serving;
mod staleness;
mod storage;

// Their tools and results.
mod attempt;
mod contradiction;
mod outlook;
mod relay;
mod requests;
mod result;
mod session;
mod stray_files;
mod subject;

pub(crate) use declared::schedule_declared;
pub(crate) use outlook::Outlook;
pub(crate) use result::{Grade, InspectionResult};

use super::disk_use::DiskUseMeter;
use super::error::RunError;
use super::recording::Recordings;
use super::restart_requests::RestartRequests;
use super::runner::Runner;
use super::setting::RunSetting;
use crate::plan::{Plan, ResolvedPlan};
use crate::target::system::Description;
use broken::Recipient;
use crashes::{Crashes, FAILOVER, Setback};
use examples::Examples;
use ordeal_checker::render::counted;
use ordeal_nemesis::Node;
use outlook::Observations;
use requests::Marker;
use result::Report;
use serving::{Members, Service};
use staleness::{READS, StaleRead};
use std::time::{Duration, SystemTime};
use storage::{Storage, Survival};
use subject::Subject;

/// The longest time for which the test of broken connections lets a node catch up before a read.
const READ_DELAY_MAX: Duration = Duration::from_secs(1);

/// Starts the cluster and tests it, passing each result to `report` as soon as it is known. Returns
/// the coverage of `default_run`, if there is one.
///
/// # Errors
/// If the cluster does not start serving, a node exits, or a client cannot be created.
pub(crate) async fn inspect(
    ResolvedPlan { plan, backends }: ResolvedPlan,
    default_run: Option<&Plan>,
    setting: &RunSetting,
    report: Report<'_>,
) -> Result<Option<Outlook>, RunError> {
    let recordings = Recordings::start(&setting.directory, &plan)?;
    let start = setting.clock.elapsed();
    let mut runner = Runner::start(plan.clone(), setting, &recordings)?;
    if let Err(error) = runner.first_write().await {
        return Err(runner.abandon(error).await);
    }
    let nodes = counted(plan.cluster.nodes, "node");
    let ms = setting.clock.elapsed().saturating_sub(start).as_millis();
    let detail = format!("the first write was acknowledged after {ms} ms, with {nodes}");
    report(InspectionResult::passed("start", detail));

    let subject = Subject::new(&plan, setting, runner.deployed(), runner.deadline_clock());
    let members = Members::examine(&subject).await?;
    runner.check_no_exit()?;

    let mut inspection = Inspection {
        subject: &subject,
        members,
        report: &mut *report,
        seen: Observations::default(),
    };
    let data = inspection.test_all(&runner).await?;
    let Inspection {
        mut members,
        mut seen,
        ..
    } = inspection;
    drop(subject);

    // These faults exercise the commands that the target declares; see `schedule_declared`.
    if data.is_served && !plan.faults.scheduled().is_empty() {
        let election = setting.parts.target.times().elect;
        test_declared(&mut runner, &plan, election, report).await?;
    }

    let subject = Subject::new(&plan, setting, runner.deployed(), runner.deadline_clock());
    let disk = test_disk(&data, &Crashes::new(&subject, &mut members)).await?;
    seen.uses_disks = data.storage.uses_disks() && disk.grade != Grade::Wrong;
    seen.can_lose_power = backends.disk.is_some() && setting.site.has_private_namespaces();
    report(disk);
    drop(subject);

    let (plan, record) = runner.stop().await?;
    for result in record.trace.iter().flat_map(events::results) {
        report(result);
    }
    recordings.finish(plan, record)?;
    Ok(default_run.map(|run| Outlook::of(run, seen)))
}

/// Injects the faults of `plan` into a cluster that has just restarted, and reports each.
///
/// Such a cluster can acknowledge writes while it still elects the leader of its metadata, for
/// example. So the first fault waits until the time for an `election` has passed.
async fn test_declared(
    runner: &mut Runner<'_>,
    plan: &Plan,
    election: Duration,
    report: Report<'_>,
) -> Result<(), RunError> {
    runner.deadline_clock().sleep(election).await;
    runner.await_members().await?;

    for planned in declared::one_at_a_time(plan.faults.scheduled()) {
        let fault = runner.inject_alone(planned).await?;
        runner.deployed().nodes.tasks.error.check()?;
        report(declared::result(&fault));
    }

    // Wait until all nodes serve again, so that the last one to be restarted has written the
    // protocol events of its restart.
    if !plan.reporting_nodes().is_empty() {
        runner.await_members().await?;
    }
    Ok(())
}

/// Tests that the `data` is on the faulty disks. This comes last, because it may erase them.
async fn test_disk(data: &Data, crashes: &Crashes<'_>) -> Result<InspectionResult, RunError> {
    let erased = match &data.marker {
        Some(marker) if data.storage.is_in_doubt(data.survival) => {
            crashes.test_erasure(marker).await?
        }
        _ => Survival::Unknown,
    };
    Ok(data.storage.disk_result(data.survival, erased))
}

/// The state of the cluster's data after the restart of all nodes.
struct Data {
    /// A write from before the restart, and its fate.
    marker: Option<Marker>,
    survival: Survival,
    storage: Storage,
    /// Whether all nodes work.
    is_served: bool,
}

/// The tests of a running cluster, and what they have found so far.
struct Inspection<'a> {
    subject: &'a Subject<'a>,
    members: Members,
    report: Report<'a>,
    seen: Observations,
}

impl<'a> Inspection<'a> {
    /// Runs the tests of the client and of the cluster, up to the restart of all nodes.
    async fn test_all(&mut self, runner: &Runner<'_>) -> Result<Data, RunError> {
        let subject = self.subject;
        let meter = DiskUseMeter::default();
        meter
            .begin(subject.plan, subject.setting, subject.deployed)
            .await;
        let writes_began = SystemTime::now();

        let examples = self.test_operations().await?;
        self.test_status();
        self.test_broken_connections(examples.stale_read).await?;
        let marker = self.test_reads(&examples).await?;
        runner.check_no_exit()?;

        // A restart changes files too, so look for those of the writes first.
        // A node may write only its log to its disk, so those that use theirs are searched too.
        let so_far = meter.measure(subject.deployed).await.unwrap_or_default();
        let measured = [so_far.used, so_far.unused].concat();
        let outside = stray_files::changed_by(subject, &measured, writes_began);
        let restart = self.test_crashes(marker.as_ref()).await;

        let guarantees = &subject.plan.checks.guarantees;
        let system = subject.plan.cluster.system.as_ref();
        let storage = Storage {
            persists_nothing: guarantees.persists_nothing(),
            permits_loss: guarantees.loss_window.is_some(),
            has_images: system.is_some_and(Description::has_images),
            has_literal_commands: system.is_some_and(Description::has_literal_commands),
            // A node that saves its data periodically may have done so only now.
            disk_use: meter.measure(subject.deployed).await,
            outside,
        };

        let has_restarted = restart.is_ok();
        let (restart, survival) = match restart {
            Ok(survival) => (storage.restart_result(survival), survival),
            Err(Setback::NoRestart(result)) => (result, Survival::Unknown),
            Err(Setback::Error(error)) => return Err(error),
        };
        (self.report)(restart);
        Ok(Data {
            marker,
            survival,
            storage,
            is_served: has_restarted && !self.members.are_broken(),
        })
    }

    /// Runs the examples of every workload that the target supports.
    async fn test_operations(&mut self) -> Result<Examples<'a>, RunError> {
        let subject = self.subject;
        let mut examples = Examples::new(subject, self.members.writer(subject));
        for workload in subject.setting.parts.target.serves() {
            let results = examples.run(workload).await?;
            results.into_iter().for_each(&mut self.report);
        }
        self.seen.knows_responders = !examples.has_unknown_responder;
        Ok(examples)
    }

    /// Describes what the nodes report about themselves.
    fn test_status(&mut self) {
        let subject = self.subject;
        let topology = subject.plan.cluster.topology();
        let leader = subject.leader();
        self.seen.has_seen_leader = leader.is_some() || topology.sharding.is_some();

        let mut detail = match (leader, topology.primary) {
            (Some(leader), _) => format!("{leader} is the leader"),
            _ if !topology.has_leader => "the nodes are equals".to_owned(),
            _ if topology.sharding.is_some() => "each group has its own leader".to_owned(),
            (None, Some(primary)) => format!("{primary} is the fixed primary"),
            (None, None) => "the leader is unknown; add a `status` request, or set \
                             `has_leader = false` if there is none"
                .to_owned(),
        };
        let status = subject.view().status(Node(1));
        let fields = status
            .as_ref()
            .map(declared::status_fields)
            .unwrap_or_default();
        if !fields.is_empty() {
            detail = format!("{detail}; n1 reports {}", fields.join(", "));
        }
        (self.report)(InspectionResult::passed("status", detail));
    }

    async fn test_broken_connections(&mut self, stale: Option<StaleRead>) -> Result<(), RunError> {
        let Subject { plan, setting, .. } = self.subject;

        // A built-in client reports every broken connection as indeterminate, whatever its rules.
        let system = plan.cluster.system.as_ref();
        if system.is_some_and(|system| system.client.built_in().is_some()) {
            return Ok(());
        }

        // The proxy that breaks connections takes the nodes' addresses in a namespace of its own.
        if !setting.site.has_private_namespaces() {
            let (name, reason) = if setting.site.has_local_nodes() {
                ("broken connections", "that needs namespaces")
            } else {
                ("broken connections, faults", "the cluster is external")
            };
            (self.report)(InspectionResult::not_tested(name, reason));
            return Ok(());
        }

        let lag = stale.map_or(Duration::ZERO, |stale| stale.delay);
        let recipient = Recipient {
            node: self.subject.address(self.members.writer(self.subject)),
            has_cas: plan.capabilities().has_cas,
            settings: plan.request_settings(),
            timeout: self.subject.timeout(),
            read_delay: READ_DELAY_MAX.min(2 * lag),
        };
        let target = setting.parts.target.clone();
        let network = &*self.subject.deployed.network;
        Ok(broken::inspect(target, recipient, network, self.report).await?)
    }

    /// Tests that reads at every node are fresh. Returns a write that reads have shown.
    async fn test_reads(&mut self, examples: &Examples<'_>) -> Result<Option<Marker>, RunError> {
        if examples.has_wrong_read {
            (self.report)(InspectionResult::not_tested(READS, "a read above is wrong"));
            return Ok(None);
        }

        let reads = self.members.read_everywhere(self.subject).await?;
        let stale = reads.as_ref().and_then(|reads| reads.stale);
        let permits_stale_reads = self.subject.plan.checks.guarantees.needs_convergence();
        (self.report)(match stale.or(examples.stale_read) {
            Some(stale) => stale.result(permits_stale_reads),
            None if reads.is_none() => {
                InspectionResult::not_tested(READS, "no write could be read back at each node")
            }
            None if self.members.are_broken() => {
                InspectionResult::not_tested(READS, "not every node works")
            }
            None => InspectionResult::passed(READS, "no node missed an acknowledged write"),
        });
        Ok(reads.map(|reads| reads.marker))
    }

    /// Tests the failover, which completes the test of the nodes, and then restarts all nodes.
    async fn test_crashes(&mut self, marker: Option<&Marker>) -> Result<Survival, Setback> {
        let subject = self.subject;
        if let Some(requests) = RestartRequests::of(subject.plan, &subject.setting.directory) {
            subject.view().revival.allow(requests);
        }

        let failover = Crashes::new(subject, &mut self.members)
            .test_failover()
            .await;
        (self.report)(self.members.result());
        self.seen.has_unproven_nodes = !self.members.with(Service::is_unproven).is_empty();
        if let Err(Setback::NoRestart(_)) = failover {
            let reason = "a killed node did not return";
            (self.report)(InspectionResult::not_tested(FAILOVER, reason));
        }
        let failover = failover?;
        self.seen.has_failed_over = failover.grade == Grade::Passed;
        (self.report)(failover);

        Crashes::new(subject, &mut self.members)
            .test_restart(marker)
            .await
    }
}
