//! `ordeal run --jobs`: plays the episodes of one run on several clusters at the same time.
//!
//! ```text
//!              ┌─▶ ordeal run --cluster 1/3 ─┐ progress ─▶ one display
//!   the plan ──┼─▶ ordeal run --cluster 2/3 ─┤
//!              └─▶ ordeal run --cluster 3/3 ─┘ verdicts ─▶ one verdict, page and exit code
//! ```
//!
//! Each cluster is a child run, as in a campaign. It gets the whole plan and takes its own share,
//! because it may first have to adapt the plan to this machine.

mod display;

use super::super::run_report::{publish, rerun};
use super::super::{approval, report::regenerate};
use crate::args::RunArgs;
use crate::campaign::{
    self, Capacity, ChildOptions, ChildRun, JobResult, Parallelism, RunPool, Shard,
};
use crate::checks::whole::{self, Cluster};
use crate::config::jobs::Jobs;
use crate::evaluate::open_with_findings;
use crate::evidence::{RECORD_FILE, Rerun, StoredRun};
use crate::failure::Failure;
use crate::output::console::{print, print_error_line};
use crate::output::printable;
use crate::plan::{FaultGenerator, Plan};
use crate::report::{self, Report};
use crate::store::{RunDirectory, clusters};
use crate::target::Targets;
use crate::time::clock::RunClock;
use crate::verdict::Exit;
use display::Display;
use ordeal_checker::finding::Validity;
use parking_lot::Mutex;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the number of clusters that `jobs` requests, as far as `plan` has work for them.
///
/// # Errors
/// If the plan cannot run on several clusters.
pub(super) fn count(jobs: Jobs, plan: &Plan, targets: &Targets) -> Result<u16, Failure> {
    let obstacle = if plan.cluster.external().is_some() {
        Some("an external target is only one cluster; remove --jobs")
    } else if plan.faults.episodes().is_empty() {
        Some(
            "this run's faults are not episodes; set --nemesis to `mixed` or to themes, or add \
             --runs N to run several seeds at once",
        )
    } else {
        None
    };
    let wanted = match (jobs, obstacle) {
        (Jobs::Fixed(1), _) | (Jobs::Auto, Some(_)) => return Ok(1),
        (Jobs::Fixed(count), Some(obstacle)) => {
            return Err(Failure::usage(format!(
                "--jobs {count} shares a run's episodes among clusters, but {obstacle}"
            )));
        }
        (Jobs::Fixed(count), None) => count,
        (Jobs::Auto, None) => Capacity::measure().clusters(plan.cluster.nodes),
    };

    let target = plan.resolve_target(targets).target;
    Ok(FaultGenerator::new(&mut plan.clone(), &*target).count_shares(wanted))
}

/// A run on several clusters.
pub(super) struct ClusterRun<'a> {
    pub(super) args: &'a RunArgs,
    pub(super) plan: &'a Plan,
    pub(super) count: u16,
    /// Whether the plan's faults were just generated, and so may be generated again.
    pub(super) is_generated: bool,
    /// Whether the user has approved the plan's commands for later runs too.
    pub(super) is_approved: bool,
    pub(super) clock: RunClock,
}

/// A cluster that has ended without a verdict.
struct FailedCluster {
    number: u16,
    exit: Exit,
}

impl ClusterRun<'_> {
    /// Runs all clusters, and publishes the verdict of the whole.
    pub(super) fn execute(&self) -> Result<Exit, Failure> {
        let directory = RunDirectory::create(&self.args.results, &self.plan.run_name())?;
        directory.write("plan.toml", self.plan.to_toml().as_bytes())?;

        let pool = RunPool::new(None);
        let display = Display::new(&directory, self.count, self.clock);
        let work = || display.while_running(|| self.run_clusters(&pool, &directory));
        let first_failure = pool.listening(work).map_err(campaign::not_started)??;

        let finished = finished_clusters(&directory);
        let is_violated =
            |cluster: &Cluster| cluster.verdict.status().validity() == Validity::Invalid;
        if let Some(failed) = first_failure {
            let failure = report_failure(&failed, &directory, &display);
            // A violation is certain, whatever the missing cluster would have shown.
            if !finished.iter().any(is_violated) {
                if failed.exit == Exit::Usage && finished.is_empty() {
                    let _ = directory.discard();
                }
                return Err(failure);
            }
            failure.report();
        } else if finished.len() < self.count.into() {
            let exit = pool.signal().map_or(Exit::Harness, Exit::Interrupted);
            let message = format!(
                "only {} of {} clusters have a verdict, because the others were stopped too early",
                finished.len(),
                self.count
            );
            let failure = Failure::new(exit, message);
            if !finished.iter().any(is_violated) {
                return Err(failure);
            }
            failure.report();
        }

        let exit = self.conclude(&directory, finished)?;
        Ok(exit.or_interrupted(pool.signal()))
    }

    /// Runs each cluster in a child process. Stops all at the first that fails, and returns it.
    fn run_clusters(
        &self,
        pool: &RunPool,
        directory: &RunDirectory,
    ) -> Result<Option<FailedCluster>, Failure> {
        let plan = self.plan.to_toml();
        let first_failure = Mutex::new(None);

        let run_cluster = |number| {
            let place = directory.file(&clusters::relative(number));
            let is_last = match campaign::run(pool, &plan, &self.options(number), &place)? {
                ChildRun::Interrupted => false,
                ChildRun::Checked(child) => {
                    let is_violated = child.verdict.status().validity() == Validity::Invalid;
                    is_violated && self.plan.phases.stop_on_violation
                }
                ChildRun::Failed { exit_code, .. } => {
                    let exit = self.exit_without_verdict(exit_code);
                    let failed = FailedCluster { number, exit };
                    first_failure.lock().get_or_insert(failed);
                    true
                }
            };
            Ok::<_, Failure>(JobResult {
                is_last,
                ..JobResult::default()
            })
        };

        let numbers = (1..=self.count).collect();
        pool.work(numbers, Parallelism::new(Some(self.count)), run_cluster)?;
        Ok(first_failure.into_inner())
    }

    fn options(&self, number: u16) -> ChildOptions {
        ChildOptions {
            is_generated: self.is_generated,
            target_file: self.plan.cluster.target_file().map(Path::to_owned),
            known: self.args.campaign.known.clone(),
            limit: self.args.campaign.limit,
            cluster: Some(Shard::of(number, self.count)),
            keeps_data: self.args.keep_data,
            is_verbose: self.args.verbose,
        }
    }

    /// Returns the exit status for a cluster that has no verdict, and has exited with `code`.
    fn exit_without_verdict(&self, code: u8) -> Exit {
        let limit = self.args.campaign.limit;
        if limit.is_some_and(|limit| self.clock.elapsed() >= limit.0) {
            return Exit::Undecided;
        }
        // On a full disk, the exit code may be the only record of a violation.
        let kept = [Exit::Usage, Exit::Violated, Exit::NoProgress].into_iter();
        let mut same = kept.filter(|exit| exit.code() == code);
        same.next().unwrap_or(Exit::Harness)
    }

    /// Moves the clusters' files to their final places, and publishes the verdict of the whole.
    fn conclude(&self, directory: &RunDirectory, mut all: Vec<Cluster>) -> Result<Exit, Failure> {
        let deciding = whole::deciding(&all)
            .expect("a cluster has finished")
            .number;
        let position = all.iter().position(|cluster| cluster.number == deciding);
        let own = all.remove(position.expect("it is one of them"));
        let mut rerun = rerun(self.args, self.plan);

        for other in &all {
            let place = directory.file(&clusters::relative(other.number));
            self.settle(&place, &place, &rerun)?;
            regenerate(&place)?;
        }

        rerun.clusters = Some(self.count);
        let place = directory.file(&clusters::relative(deciding));
        let run = self.settle(&place, directory.path(), &rerun)?;
        let own_verdict = serde_json::to_vec_pretty(&own.verdict).expect("it is serializable");
        directory.write(clusters::OWN_VERDICT, &own_verdict)?;

        let mut verdict = whole::combine(&own, &all);
        verdict.run = directory.name();
        let render = if self.args.verbose {
            report::full_text
        } else {
            report::text
        };
        let show = |report: &Report<'_>| print(&render(report));
        let keep_data = self.args.keep_data;
        if let Err(failure) = publish(directory, &run.evidence, &verdict, keep_data, show) {
            return Ok(verdict.exit_status().worse(failure.report()));
        }
        Ok(verdict.exit_status())
    }

    /// Moves the run of the cluster at `place` to `destination`, and opens it there. `rerun`
    /// replaces the command line of the child process.
    fn settle(
        &self,
        place: &Path,
        destination: &Path,
        rerun: &Rerun,
    ) -> Result<StoredRun, Failure> {
        clusters::move_run(place, destination).map_err(Failure::writing(destination))?;
        if self.is_approved {
            approval::approve_stored(destination);
        }

        let (mut run, _) = open_with_findings(destination)?;
        let record = &mut run.evidence.record;
        record.rerun = rerun.clone();
        run.directory.write(RECORD_FILE, &record.to_json())?;
        Ok(run)
    }
}

/// Reads the clusters that have a verdict. That includes those that a signal has stopped.
fn finished_clusters(directory: &RunDirectory) -> Vec<Cluster> {
    let open = |(number, place): (u16, PathBuf)| {
        let (run, verdict) = open_with_findings(&place.join("runs")).ok()?;
        Some(Cluster {
            number,
            plan: run.evidence.plan,
            verdict,
        })
    };
    let places = clusters::below(directory.path()).into_iter();
    places.filter_map(open).collect()
}

/// Prints the error of a `failed` cluster as that cluster has worded it. Returns the run's failure.
fn report_failure(failed: &FailedCluster, directory: &RunDirectory, display: &Display) -> Failure {
    let number = failed.number;
    let place = directory.file(&clusters::relative(number));
    let log = fs::read(place.join(clusters::LOG)).unwrap_or_default();
    let unseen = log.get(display.notes_shown(number)..).unwrap_or_default();
    print_error_line(String::from_utf8_lossy(unseen).trim_end());

    let mut message = format!("cluster {number} has no verdict");
    if failed.exit != Exit::Usage {
        message += &format!("; its files are in {}", printable::path(&place));
    }
    Failure::new(failed.exit, message)
}
