//! What happened in a run, in the form that the verdict rules read.
//!
//! ```text
//!   course.json  faults.jsonl  cluster.jsonl  groups.jsonl  events.jsonl
//!        └──────────────┬───────────────────────────────────────┘
//!                   Evidence ──▶ Timeline::of ──▶ Timeline ──▶ checks
//! ```
//!
//! The stored files have nanoseconds, nodes and roles as text, and fields that only some releases
//! wrote. All of that ends here. A rule gets [`Node`]s, [`Time`]s and [`Interval`]s, and asks
//! questions such as [`Timeline::faults_during`].

mod audit;
mod episode;
mod fault;
mod interval;
pub(crate) mod operation;
mod recovery;
mod status;
mod step;
mod stored_fault;

pub(crate) use crate::evidence::{MachineLoad, Milestones, NodeExit, RequestedExit};
pub(crate) use audit::Audit;
pub(crate) use episode::{Outage, PlayedEpisode, PlayedRound};
pub(crate) use fault::{Fault, Outcome, Process};
pub(crate) use interval::{Interval, IntervalSet, later};
pub(crate) use recovery::{FinalRecovery, FinalStatus};
pub(crate) use status::{Leadership, POLL_LAG, Role, Statuses};
pub(crate) use step::EndedStep;

use crate::config::span::Span;
use crate::evidence::Evidence;
use crate::finding::facts::{
    Closing, Convergence, DiskUse, LiveViolation, LostFiles, NodeEvent, Overload, OwnCommands,
};
use crate::plan::Plan;
use crate::target::build::Build;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{CrashPoint, Denial, Halt};
use ordeal_workloads::WorkloadName;
use std::collections::BTreeMap;
use std::time::Duration;

/// All that a rule may read besides the history: what was planned, and what happened.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) timeline: &'a Timeline,
}

/// The events of one run, apart from the clients' operations.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    /// The number of nodes, without spares.
    pub(crate) node_count: usize,
    pub(crate) phases: Milestones,
    pub(crate) ending: Ending,

    // What ordeal did.
    /// Every planned fault, in the order of the plan. That includes those that were skipped.
    pub(crate) faults: Vec<Fault>,
    /// The periods in which ordeal injected, held or healed some fault. Unlike `faults`, they
    /// include the leader changes and restarts before the final reads.
    pub(crate) fault_activity: IntervalSet,
    /// The episodes that began, in order of time.
    pub(crate) episodes: Vec<PlayedEpisode>,
    /// The steps of a scenario, and the expectations of episodes.
    pub(crate) steps: Vec<EndedStep>,
    /// The outcome of the leader changes and restarts before the final reads.
    pub(crate) closing: Option<Closing>,
    /// Set if the user ran programs from a prompt, which may have disturbed the cluster.
    pub(crate) own_commands: Option<OwnCommands>,

    // What the nodes did.
    /// The exits of processes that ordeal had not stopped, in order of time.
    pub(crate) exits: Vec<NodeExit>,
    /// The stops and kills at which a node ended in an irregular way, without having crashed.
    pub(crate) requested_exits: Vec<RequestedExit>,
    /// The answers to status polls.
    pub(crate) statuses: Statuses,
    /// The periods in which a node led, in order of their start.
    pub(crate) leaderships: Vec<Leadership>,
    /// What the nodes logged and asserted, and the results of test commands.
    pub(crate) reports: Vec<NodeEvent>,
    /// The result of checking the nodes' protocol events.
    pub(crate) audit: Audit,
    pub(crate) recovery: FinalRecovery,
    /// The outcome of waiting for the nodes to agree, if the run did.
    pub(crate) convergence: Option<Convergence>,
    /// The number of state digests that were compared with another node's.
    pub(crate) digests_compared: u64,
    /// Whether a node has shown that it received a snapshot.
    pub(crate) has_snapshot_transfer: bool,
    /// The keys that each shard held last, as far as responses named it.
    pub(crate) keys_of_shards: BTreeMap<String, Vec<u64>>,

    // The conditions under which they did it.
    pub(crate) load: MachineLoad,
    /// The overload under which the nodes failed to agree, if they did.
    pub(crate) starvation_in_convergence: Option<Overload>,
    /// The socket calls that a run without namespaces refused, although Linux allows them.
    pub(crate) denials: Vec<Denial>,
    pub(crate) disks: Disks,
    pub(crate) clients: Clients,
    pub(crate) build: Option<Build>,
    /// Whether the user named a `target.toml`, to which a setting could be added.
    pub(crate) has_target_file: bool,
}

/// The way in which the main phase ended.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    /// The reason for an early stop, such as a violation or a signal.
    pub(crate) interrupted: Option<String>,
    /// The violation that stopped the run, if one did and the run has recorded it.
    pub(crate) live_violation: Option<LiveViolation>,
    /// The number of the signal that interrupted the run, in any phase.
    pub(crate) signal: Option<u8>,
    /// The value of `--limit`, if it left no time for a part of the plan.
    pub(crate) limit: Option<Span>,
    /// Whether the main phase lasted until its time was up.
    pub(crate) is_time_up: bool,
    /// The time that all planned episodes need, at the pace of those that were played.
    pub(crate) time_for_all_episodes: Duration,
}

/// What happened on the nodes' disks.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    /// The nodes that stored something and those that did not, if that was measured.
    pub(crate) usage: Option<DiskUse>,
    /// The files that power losses changed, in order of time.
    pub(crate) lost_files: Vec<LostFiles>,
    /// Whether sync(2) and syncfs(2) had no effect.
    pub(crate) is_sync_ignored: bool,
    /// The crash points that the nodes passed and how often, if a fault waited for one.
    pub(crate) crash_points: Vec<(CrashPoint, u64)>,
}

/// What is known about the clients that recorded the history.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// The number of events in the history.
    pub(crate) events: u64,
    /// The workloads that the target supports.
    pub(crate) supported_workloads: Vec<WorkloadName>,
    /// Whether they named the node that answered each successful operation, if that is known.
    pub(crate) name_responders: Option<bool>,
    /// Whether each process used one client throughout.
    pub(crate) keep_sessions: bool,
}

impl Timeline {
    /// Decodes the `evidence` of a run of this or any earlier release.
    pub(crate) fn of(evidence: &Evidence) -> Self {
        let Evidence { plan, record, .. } = evidence;
        let statuses = Statuses::of(&evidence.cluster, &evidence.shards);
        // The plan of a target that is written in Rust does not list its workloads.
        let supported_workloads = plan.cluster.declared_workloads();

        Timeline {
            node_count: plan.cluster.nodes.into(),
            phases: record.phases,
            ending: Ending {
                interrupted: record.interrupted.clone(),
                live_violation: record.live_violation.clone(),
                signal: record.signal,
                limit: record.limit,
                is_time_up: record.is_time_up,
                time_for_all_episodes: plan.episode_time(&record.episodes),
            },

            faults: stored_fault::all_of_run(record),
            fault_activity: stored_fault::activity(&evidence.fault_times),
            episodes: record.episodes.iter().map(PlayedEpisode::of).collect(),
            steps: EndedStep::all(&evidence.steps, plan),
            closing: record.closing.clone(),
            own_commands: record.own_commands,

            exits: record.deaths.clone(),
            requested_exits: record.requested_exits.clone(),
            leaderships: statuses.leaderships(&plan.cluster.topology()),
            statuses,
            reports: evidence.events.clone(),
            audit: Audit::of(record),
            recovery: FinalRecovery::of(record, plan.phases.recovery_bound.0),
            convergence: record.convergence,
            digests_compared: record.digests_compared,
            has_snapshot_transfer: record.has_snapshot_transfer,
            keys_of_shards: record.keys_of_groups.clone(),

            load: record.machine_load.clone(),
            starvation_in_convergence: record.starvation_in_convergence(),
            denials: record.denials.clone(),
            disks: Disks {
                usage: record.disk_use.clone(),
                lost_files: record.lost_files.clone(),
                is_sync_ignored: record.sync_ignored,
                crash_points: record.crash_points.clone(),
            },
            clients: Clients {
                events: record.events,
                supported_workloads: supported_workloads
                    .unwrap_or(&record.declared_workloads)
                    .to_vec(),
                name_responders: record.responders_known,
                keep_sessions: record.has_sessions,
            },
            build: record.build.clone(),
            has_target_file: record.target_file.is_some(),
        }
    }

    /// Returns true if a violation, a crash or a signal stopped the run early.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.ending.interrupted.is_some()
    }

    /// Returns the time from the first possible fault until the workers were told to stop.
    pub(crate) fn main_phase(&self) -> Interval {
        Interval::new(self.phases.main, self.phases.stopped)
    }

    pub(crate) fn fault(&self, id: u32) -> Option<&Fault> {
        self.faults.iter().find(|fault| fault.id == id)
    }

    /// Returns the faults that were active at some time in `interval`, confirmed or not.
    pub(crate) fn faults_during(&self, interval: Interval) -> impl Iterator<Item = &Fault> {
        let faults = self.faults.iter();
        faults.filter(move |fault| fault.active().is_some_and(|it| it.overlaps(interval)))
    }

    /// Returns the confirmed faults, each with the period for which it was held. Latency that only
    /// simulates the distance between the nodes is left out, because it need not affect clients.
    pub(crate) fn disruptions(&self) -> impl Iterator<Item = (&Fault, Interval)> {
        let faults = self.faults.iter();
        let disruptive = faults.filter(|it| it.is_confirmed() && !it.spec.is_background_latency());
        disruptive.filter_map(|fault| Some((fault, fault.held?)))
    }

    /// Returns the rounds of all episodes, in order of time.
    pub(crate) fn rounds(&self) -> impl Iterator<Item = &PlayedRound> {
        self.episodes.iter().flat_map(|episode| &episode.rounds)
    }

    /// Returns the episode that was the latest at `time`. The first one also stands for the
    /// warm-up, and the last one for the final reads.
    pub(crate) fn episode_at(&self, time: Time) -> Option<&PlayedEpisode> {
        let begun = self.episodes.iter().rfind(|it| it.during.start <= time);
        begun.or(self.episodes.first())
    }

    /// Returns the episodes that were the latest at some time in `interval`.
    pub(crate) fn episodes_during(&self, interval: Interval) -> &[PlayedEpisode] {
        let begun_by = |time| self.episodes.partition_point(|it| it.during.start <= time);
        let first = begun_by(interval.start).saturating_sub(1);
        let last = begun_by(interval.last()).saturating_sub(1);
        self.episodes.get(first..=last).unwrap_or_default()
    }

    /// Returns the reason why the episodes ended early, if they did.
    pub(crate) fn last_halt(&self) -> Option<Halt> {
        self.episodes.last()?.halt
    }

    /// Returns the period from `exit` until its node answered a status poll again.
    ///
    /// It is empty for an exit during a membership change, because such a node need not return.
    pub(crate) fn downtime(&self, exit: &NodeExit) -> Interval {
        if exit.transition.is_some() {
            return Interval::at(exit.time);
        }
        Interval {
            start: exit.time,
            end: self.statuses.next_answer(exit.process.node, exit.time),
        }
    }

    /// Returns the nodes of the initial cluster.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> {
        (1..).map(Node).take(self.node_count)
    }
}

#[cfg(test)]
impl Timeline {
    /// Returns the timeline of `node_count` nodes that has only these faults and statuses.
    pub(crate) fn sample(
        node_count: usize,
        faults: Vec<Fault>,
        statuses: &[crate::evidence::Observation],
    ) -> Self {
        Timeline {
            node_count,
            faults,
            statuses: Statuses::of(statuses, &[]),
            ..Timeline::default()
        }
    }
}
