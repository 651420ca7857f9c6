//! The node's reports about itself: log lines, status, state hashes and log entries.

use super::observer::protocol_role;
use super::{Driver, EventLoop, ReplicatedLog};
use crate::primary_backup::PrimaryBackup;
use crate::protocol::{
    ErrorCode, ErrorInfo, FollowerProgress, LogResponse, LoggedEntry, StateHash, Status,
};
use crate::raft::{Entry, Event, Index, Members, Payload, Raft};

/// The maximum number of entries in one `/v1/log` response.
const LOGGED_MAX: u64 = 1000;

impl<C: ReplicatedLog> Driver<C> {
    pub(super) fn handle_event(&mut self, event: Event) {
        match event {
            Event::BecameLeader { .. } => self.start_log_clock(),
            Event::BecameFollower { .. } => self.lose_leadership(),
            Event::Installed { .. } => self.installed += 1,
            _ => {}
        }
        let line = match event {
            Event::PreCampaigned { campaign, last } => {
                format!("started a pre-vote for term {campaign}, last entry {last}")
            }
            Event::LostQuorum { term } => format!("lost contact with a majority in term {term}"),
            Event::Campaigned { term, last } => {
                format!("started an election in term {term}, last entry {last}")
            }
            Event::Voted { term, candidate } => format!("voted for n{candidate} in term {term}"),
            Event::BecameLeader { term, last } => {
                format!("became leader in term {term}, last entry {last}")
            }
            Event::TransferBegan { term, to } => {
                format!("transferring leadership to n{to} in term {term}")
            }
            Event::TransferFailed { term, to } => {
                format!("leadership transfer to n{to} failed; still leader in term {term}")
            }
            Event::BecameFollower { term } => format!("stepped down in term {term}"),
            Event::Follows { term, leader } => format!("following n{leader} in term {term}"),
            Event::Configured { index, members } => {
                format!("switched to configuration {members} at index {index}")
            }
            Event::Compacted { last } => format!("took a snapshot at {last}"),
            Event::Installed { last } => {
                format!("installed the leader's snapshot at {last}")
            }
            Event::WentAlone { term, last } => {
                format!("no backup responded in epoch {term}; going asynchronous at {last}")
            }
            Event::Accompanied { term } => format!("a backup caught up in epoch {term}"),
            Event::Truncated { from, last } => format!("truncated log entries {from} to {last}"),
        };
        self.parts.console.log(format_args!("{line}"));
    }

    pub(super) fn status(&self) -> Status {
        let (core, members, tick_ms) = (&self.core, self.members(), self.parts.tick_ms());
        let (log, raft, primary_backup) = (core.log(), core.raft(), core.primary_backup());
        let silent_ticks = primary_backup.and_then(PrimaryBackup::silent_ticks);
        Status {
            role: protocol_role(core.role()),
            is_alone: primary_backup.is_some_and(PrimaryBackup::is_alone),
            lease_ms: raft.and_then(Raft::lease).map(|left| left * tick_ms / 1000),
            silent_ms: silent_ticks.map(|ticks| ticks * tick_ms),
            term: core.term(),
            vote: raft.and_then(Raft::vote),
            leader: core.leader(),
            commit: log.commit,
            applied: log.applied,
            hash: self.machine.hash(),
            last: log.last().index,
            first: log.base().index + 1,
            snapshot: log.snapshot_index(),
            installed: self.installed,
            voters: Vec::from_iter(members.voters),
            outgoing: Vec::from_iter(members.outgoing),
            learners: Vec::from_iter(members.learners),
            members_index: raft.map_or(0, Raft::members_index),
            progress: self.progress(),
            ..self.parts.status()
        }
    }

    /// Returns the current configuration. In modes without membership changes, it contains all
    /// peers.
    pub(super) fn members(&self) -> Members {
        let members = self.core.raft().map(Raft::members).cloned();
        members.unwrap_or_else(|| Members::of(self.parts.settings.nodes()))
    }

    fn progress(&self) -> Vec<FollowerProgress> {
        let known = self.parts.settings.membership.addresses.keys();
        let progress = known.filter_map(|&id| {
            let (matched, next, state) = self.core.raft()?.progress(id)?;
            Some(FollowerProgress {
                id,
                matched,
                next,
                state: state.to_owned(),
            })
        });
        progress.collect()
    }

    pub(super) fn hash_at(&self, index: Option<Index>) -> Result<StateHash, ErrorInfo> {
        let applied = self.machine.index();
        let index = index.unwrap_or(applied);
        self.machine.hash_at(index).ok_or_else(|| {
            let message = format!(
                "no hash is available for index {index}: the applied index is {applied}, and \
                 only the last few thousand hashes are kept"
            );
            self.definite_error(ErrorCode::Invalid, message)
        })
    }

    pub(super) fn log(&self, from: Index, to: Index) -> LogResponse {
        let to = to.min(from.saturating_add(LOGGED_MAX - 1));
        let log = self.core.log();
        let entries = log.range(from.max(log.base().index + 1), to);
        let describe = |entry: &Entry| {
            let (kind, command) = match &entry.payload {
                Payload::Noop => ("noop", None),
                Payload::Members(members) => ("members", serde_json::to_value(members).ok()),
                Payload::Command(bytes) => {
                    ("command", serde_json::from_slice(bytes.as_bytes()).ok())
                }
            };
            LoggedEntry {
                index: entry.id.index,
                term: entry.id.term,
                kind: kind.to_owned(),
                command,
                applied: entry.id.index <= log.applied,
                chain: self.machine.hash_at(entry.id.index).map(|hash| hash.chain),
            }
        };
        LogResponse {
            entries: entries.iter().map(describe).collect(),
        }
    }
}
