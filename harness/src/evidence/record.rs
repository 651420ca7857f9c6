//! `course.json`: the facts about a run that are not in its line-by-line logs.
//!
//! Several fields concern the *recovery probe*: a write and a read that each node must serve after
//! the last heal, within a time limit called the *recovery bound*. That limit is measured on the
//! *clock for deadlines*, which runs slower than real time while the machine is busy.

use super::MachineLoad;
use crate::config::span::Span;
use crate::failure::Failure;
use crate::finding::facts::{
    ActiveFaults, Closing, Convergence, DiskUse, LiveViolation, LostFiles, MemberDoubt, Overload,
    OwnCommands, StalledGroup, Unhealed,
};
use crate::finding::known::KnownEntry;
use crate::target::build::Build;
use crate::time::clock::nanos;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::EpisodeRecord;
use ordeal_nemesis::internal::{CrashPoint, Denial, FaultReport, Halt};
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::{Ending, Irregularity};
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The name of the file in a run directory.
pub(crate) const RECORD_FILE: &str = "course.json";

/// The format version that is written and read.
const FORMAT: u32 = 1;

/// The contents of `course.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    /// The format version.
    pub(crate) format: u32,
    /// The number of events in `history.jsonl`.
    pub(crate) events: u64,
    pub(crate) phases: Milestones,
    /// The outcome of each planned fault.
    pub(crate) faults: Vec<FaultReport>,
    /// The episodes that began, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) episodes: Vec<EpisodeRecord>,
    /// The ids of the faults for which no time was left after waiting for the system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unstarted: Vec<u32>,
    /// Set if a node failed the recovery probe and a membership fault may be the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) member_doubt: Option<MemberDoubt>,
    /// The groups that did not work at the end of the recovery probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) stalled_groups: Vec<StalledGroup>,
    /// The shards that got no probe, and whose recovery the workers' writes have not shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unproven_groups: Vec<String>,
    /// The keys that each shard held last, as far as the clients' responses named it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) keys_of_groups: BTreeMap<String, Vec<u64>>,
    /// The number of state digests that were compared with another node's.
    #[serde(default)]
    pub(crate) digests_compared: u64,
    /// Whether a node has shown that it received a snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_snapshot_transfer: bool,
    /// The node processes that exited without being stopped by the harness.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) deaths: Vec<NodeExit>,
    /// The start of a final recovery that succeeded only after the harness had restarted the nodes
    /// whose clock was stepped back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stalled_until_restart: Option<Time>,
    /// The time at which each node, starting with n1, served the recovery probe.
    pub(crate) served: Vec<Option<Time>>,
    /// The start of the recovery probe, if it was extended because the machine was overloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) extended_probe_start: Option<Time>,
    /// The real time that the recovery bound lasted on the clock for deadlines. It is missing in
    /// the runs of releases whose probe followed real time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) real_bound_ms: Option<u64>,
    /// A description of the faults that remained after healing. If it is set, recovery was not
    /// probed. Use [`RunRecord::unhealed`] for the typed form.
    #[serde(rename = "not_asked")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) probe_skip_reason: Option<String>,
    /// The faults that the backends reported as active after healing.
    #[serde(default, skip_serializing_if = "ActiveFaults::is_empty")]
    pub(crate) still_active: ActiveFaults,
    /// The state of each node at the end of the recovery probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) statuses: Vec<NodeStatus>,
    /// The reason that the main phase ended early, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupted: Option<String>,
    /// The violation that ended it, if one did. Older versions only described it in `interrupted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) live_violation: Option<LiveViolation>,
    /// The number of the signal that interrupted the run, in any phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signal: Option<u8>,
    /// The result of checking the nodes' protocol events, or that of the target's own auditor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<Finding>,
    /// Whether the target's own auditor found a violation in a run whose plan can destroy data. The
    /// lost data may explain it, so it does not count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_void_audit: bool,
    /// That finding, so that a later version can reconsider it. Older versions did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) void_audit: Option<Finding>,
    /// The stops and kills at which a node ended in an irregular way, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) requested_exits: Vec<RequestedExit>,
    /// Measurements of whether the harness and the nodes got enough CPU time.
    #[serde(rename = "burden")]
    pub(crate) machine_load: MachineLoad,
    /// Names and values that describe the environment in reports: versions, kernel and fault
    /// backends.
    pub(crate) facts: Vec<(String, String)>,
    /// The commit of `build`. Older runs recorded only this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// The build under test. Use [`RunRecord::tested_build`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) build: Option<Build>,
    /// The absolute path of the `target.toml`, if the user named one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target_file: Option<String>,
    /// The entries of the known findings that applied to the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) known: Vec<KnownEntry>,
    /// The limit on the whole run, if it left no time for a part of the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) limit: Option<Span>,
    /// Whether the main phase lasted until its time was up. Older versions did not store it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_time_up: bool,
    /// Whether `limit` or an outage ended the recovery probe before its bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_probe_cut_short: bool,
    pub(crate) rerun: Rerun,
    /// The files that power losses changed, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lost_files: Vec<LostFiles>,
    /// Whether sync(2) and syncfs(2) had no effect on the simulated disks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sync_ignored: bool,
    /// The nodes that changed their data directories while clients wrote, and the others. Older
    /// runs and those of external clusters did not measure it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) disk_use: Option<DiskUse>,
    /// The socket calls that the sandbox without namespaces refused, although Linux allows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) denials: Vec<Denial>,
    /// The workloads that the target supports. Older runs did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) declared_workloads: Vec<WorkloadName>,
    /// Whether clients named the answering node of every successful operation. Older runs did not
    /// record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) responders_known: Option<bool>,
    /// Set if the user ran programs from an interactive prompt, which may have disturbed the
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) own_commands: Option<OwnCommands>,
    /// The crash points that the nodes passed and how often, if a fault waited for one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) crash_points: Vec<(CrashPoint, u64)>,
    /// The outcome of the leader changes and restarts before the final reads, if the run had any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) closing: Option<Closing>,
    /// Whether the run ended early because too many nodes had crashed for the rest to serve.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_died_out: bool,
    /// Whether each process used one client throughout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_sessions: bool,
    /// The outcome of waiting for the nodes to agree, if the run did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) convergence: Option<Convergence>,
}

/// The times at which the phases of a run started and ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Milestones {
    /// The first write was acknowledged.
    pub(crate) first_write: Time,
    /// The main phase started, so faults could be injected.
    pub(crate) main: Time,
    /// The last fault was healed and stopped having an effect.
    pub(crate) last_heal: Time,
    /// The workers were signaled to stop.
    pub(crate) stopped: Time,
    /// The workers had stopped, and all faults that could be healed were healed.
    pub(crate) healed: Time,
    /// The recovery probe finished.
    pub(crate) recovered: Time,
}

/// A node process that exited without being stopped by the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeExit {
    /// The time at which the exit was noticed.
    pub(crate) time: Time,
    /// The node, its exit status and the end of its log.
    #[serde(flatten)]
    pub(crate) process: UnexpectedExit,
    /// The membership change in which the node was, if the target has a `join` command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transition: Option<Transition>,
    /// Whether the process had printed a line that matches `logs.restart`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_requested_restart: bool,
}

impl NodeExit {
    /// Returns the record of an ordinary member's exit.
    pub(crate) fn new(time: Time, process: UnexpectedExit) -> Self {
        NodeExit {
            time,
            process,
            transition: None,
            has_requested_restart: false,
        }
    }
}

/// The situation of a node that is not an ordinary member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Transition {
    /// It may have been removed.
    Leaving,
    /// Its removal was requested, but it is still a member.
    Kept,
    /// It was added, and has not responded since.
    Joining,
}

impl Transition {
    /// Returns true if a correct server may end with `exit` in this situation.
    pub(crate) fn explains(self, exit: &UnexpectedExit) -> bool {
        let ending = Ending::of(exit);
        let is_orderly = match self {
            Self::Leaving | Self::Joining => ending.is_exit(),
            Self::Kept => ending == Ending::Code(0),
        };
        is_orderly && exit.panic.is_none()
    }
}

/// An exit that the harness requested, and that was irregular without being a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestedExit {
    pub(crate) time: Time,
    pub(crate) node: ordeal_nemesis::Node,
    pub(crate) irregularity: Irregularity,
    /// The line of the node's output that shows it, or else its exit status.
    pub(crate) detail: String,
}

/// A node's last status report and the end of its log, which describe a node that did not recover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeStatus {
    pub(crate) node: String,
    /// The node's role, or `None` if it did not respond.
    pub(crate) role: Option<String>,
    /// The node's term, if the target has terms.
    pub(crate) term: Option<u64>,
    /// The highest log index that the node has applied, if the target reports it.
    pub(crate) applied: Option<u64>,
    /// The highest log index that the node stores, if the target reports it.
    pub(crate) last: Option<u64>,
    /// The last lines of the node's log, without stack traces.
    #[serde(default)]
    pub(crate) log_tail: String,
    /// Whether the node's process had exited unexpectedly. Older runs did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) has_exited: Option<bool>,
    /// The panic message, if the node exited with one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) panic: Option<String>,
}

/// The parts of the command line, other than the plan, that are needed to repeat a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rerun {
    /// The executable, as it was invoked.
    pub(crate) program: String,
    /// The flags that a plan does not record.
    pub(crate) flags: Vec<String>,
    /// The number of clusters, if this one has decided the verdict of several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) clusters: Option<u16>,
}

impl RunRecord {
    /// Returns the real time after the last heal within which the nodes had to recover, if the
    /// plan's bound is `planned`.
    pub(crate) fn recovery_bound(&self, planned: Duration) -> Duration {
        self.real_bound_ms.map_or(planned, Duration::from_millis)
    }

    /// Returns the reason why the episodes ended early, if they did.
    pub(crate) fn last_halt(&self) -> Option<Halt> {
        self.episodes.last()?.halt
    }

    /// Returns the overload that kept the nodes from having their recovery `bound`, although the
    /// run extended its wait.
    pub(crate) fn starvation_in_recovery(&self, bound: Duration) -> Option<Overload> {
        // Older releases did not record `real_bound_ms`, because their probe waited in real time.
        if self.real_bound_ms.is_none() && self.last_halt() != Some(Halt::Unrecovered) {
            return self.overload_in_unextended_recovery(bound);
        }

        let start = self.phases.last_heal;
        let end = Time(start.0.saturating_add(nanos(self.recovery_bound(bound))));
        self.machine_load.starvation(start, end)
    }

    /// Returns the overload during the recovery of a run by a release that waited in real time.
    fn overload_in_unextended_recovery(&self, bound: Duration) -> Option<Overload> {
        let (load, phases) = (&self.machine_load, &self.phases);
        let Some(start) = self.extended_probe_start else {
            return load.overload(phases.last_heal, phases.recovered);
        };

        // If no node served although the extended probe gave them the whole bound, the load is no
        // excuse.
        let has_none_served = self.served.iter().all(Option::is_none);
        if has_none_served && load.worked(start, phases.recovered) >= bound {
            return None;
        }
        let bound_end = Time(start.0.saturating_add(nanos(bound)));
        load.overload(phases.last_heal, bound_end)
    }

    /// Returns the overload under which the nodes failed to converge, if they did.
    pub(crate) fn starvation_in_convergence(&self) -> Option<Overload> {
        let wait = self.convergence.filter(|wait| wait.differing_reads > 0)?;
        let elapsed = nanos(Duration::from_millis(wait.elapsed_ms));
        let end = Time(self.phases.healed.0.saturating_add(elapsed));
        self.machine_load.starvation(self.phases.recovered, end)
    }

    /// Returns the machine's load from the start of the main phase to the end of recovery, scaled
    /// so that 1.0 is the threshold of overload.
    pub(crate) fn load_ratio(&self) -> f64 {
        self.machine_load
            .load_ratio(self.phases.main, self.phases.recovered)
    }

    /// Returns the faults that remained after healing, if they prevented the recovery probe.
    pub(crate) fn unhealed(&self) -> Option<Unhealed> {
        self.probe_skip_reason.as_ref()?;
        Some(Unhealed::new(&self.faults, self.still_active.clone()))
    }

    /// Creates a record that holds only the format version.
    pub(crate) fn new() -> Self {
        RunRecord {
            format: FORMAT,
            ..RunRecord::default()
        }
    }

    /// Returns the build under test. That of an older run has no digest.
    pub(crate) fn tested_build(&self) -> Build {
        self.build.clone().unwrap_or_else(|| {
            let version = self.facts.iter().find(|(name, _)| name == "version");
            Build {
                version: version.map(|(_, version)| version.clone()),
                commit: self.commit.clone(),
                ..Build::default()
            }
        })
    }

    /// Serializes the record as the contents of `course.json`.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a run record can be represented as JSON")
    }

    /// Returns the record, or an error if it has an unsupported format version.
    pub(super) fn check_format(self, run: &Path) -> Result<Self, Failure> {
        match self.format {
            FORMAT => Ok(self),
            other => {
                let reason = format!(
                    "unsupported format {other}; this version of ordeal reads format {FORMAT}"
                );
                Err(Failure::in_file(&run.join(RECORD_FILE), reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::CpuTime;
    use super::*;

    #[test]
    fn stretched_bound_is_excused_only_by_starvation() {
        for (waits_per_run, is_excused) in [(0, false), (12, false), (99, true)] {
            let mut record = RunRecord {
                real_bound_ms: Some(150_000),
                ..RunRecord::default()
            };
            let ran = Duration::from_secs(1);
            let waited = ran * waits_per_run;
            record
                .machine_load
                .record_cpu_time(Time(1), CpuTime { ran, waited });
            let overload = record.starvation_in_recovery(Duration::from_secs(15));
            assert_eq!(overload.is_some(), is_excused, "{waits_per_run}");
        }
    }

    #[test]
    fn overload_excuses_an_outage_until_the_extended_probe_outlasts_it() {
        let at = |seconds: u64| Time(seconds * 1_000_000_000);
        for (end, served, is_excused) in [
            (18, None, true),
            (18, Some(at(18)), true),
            (30, Some(at(30)), true),
            (30, None, false),
        ] {
            let mut record = RunRecord {
                served: vec![served],
                extended_probe_start: Some(at(0)),
                ..RunRecord::default()
            };
            record.phases.recovered = at(end);
            let late = Duration::from_millis(3500);
            record.machine_load.record_delay(at(1), late);
            let overload = record.starvation_in_recovery(Duration::from_secs(15));
            assert_eq!(overload.is_some(), is_excused, "{end} s, {served:?}");
        }
    }
}
