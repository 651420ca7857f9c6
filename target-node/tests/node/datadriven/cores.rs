//! The interface between the data-driven tests and a replication core, and output formatting.

use std::error::Error;

use target_node::raft::{Batch, Entry, Event, HardState, Moment, NodeId, Output, Snapshot};

use super::command_args::CommandArgs;
use crate::inputs::{Boot, Inputs};

/// A replication core that a test script can drive.
pub(crate) trait Core: Inputs + Sized {
    /// The options of the `cluster` command.
    type Settings;
    /// The largest payload to print, in bytes. A batch with a larger one is shown as an entry
    /// count.
    const PAYLOAD_SHOWN_MAX: usize = 4;

    fn parse_settings(args: &CommandArgs<'_>) -> Self::Settings;
    fn make(settings: &Self::Settings, own: NodeId, from: Boot) -> Self;
    /// Executes a command that is specific to this core. Returns an error if the core rejects it.
    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>>;
    fn take(&mut self) -> Vec<CoreOutput<Self::Message>>;
    fn status(&self) -> String;

    /// Changes the settings for nodes that start after this call.
    fn set(_: &mut Self::Settings, _: &CommandArgs<'_>) {
        panic!("this core does not support the `set` command");
    }

    /// Passes a clock reading to a core that uses leases.
    fn observe(&mut self, _now: Moment) {}

    fn describe(event: &Event) -> String {
        describe(event)
    }

    fn hard_state(HardState { term, vote }: HardState) -> String {
        let primary = vote.map(|vote| format!("/n{vote}")).unwrap_or_default();
        format!(" epoch={term}{primary}")
    }
}

/// A core's output, and the lines to print after its messages, such as applied entries and served
/// reads.
pub(crate) type CoreOutput<M> = (Output<M>, Vec<String>);

/// Returns true if `event` concerns leadership or membership, which the `quiet` command shows.
pub(crate) fn is_major(event: &Event) -> bool {
    matches!(
        event,
        Event::PreCampaigned { .. }
            | Event::Campaigned { .. }
            | Event::BecameLeader { .. }
            | Event::BecameFollower { .. }
            | Event::LostQuorum { .. }
            | Event::TransferBegan { .. }
            | Event::TransferFailed { .. }
            | Event::Configured { .. }
    )
}

/// Converts the output of a log-based core whose latest snapshot is `snapshot`.
pub(crate) fn of_log<M>(output: Output<M>, snapshot: Option<&Snapshot>) -> CoreOutput<M> {
    let state = snapshot.map_or("empty".to_owned(), |it| format!("{:?}", it.state));
    let mut after = Vec::from_iter(output.rebuild.then(|| format!("restores state {state}")));
    let (applied, reads) = (output.committed.iter(), output.reads.iter());
    after.extend(applied.map(|entry| format!("applies {entry}")));
    after.extend(reads.map(|read| format!("serves read {}", read.name)));
    (output, after)
}

pub(crate) fn describe(event: &Event) -> String {
    match event {
        Event::Campaigned { term, last } => format!("campaigns in term {term}, log ends at {last}"),
        Event::PreCampaigned { campaign, last } => {
            format!("starts a pre-vote for term {campaign}, log ends at {last}")
        }
        Event::LostQuorum { term } => format!("loses its quorum in term {term}"),
        Event::TransferBegan { term, to } => format!("starts a transfer to n{to} in term {term}"),
        Event::TransferFailed { term, to } => {
            format!("aborts the transfer to n{to} in term {term}")
        }
        Event::Voted { term, candidate } => format!("votes for n{candidate} in term {term}"),
        Event::BecameLeader { term, .. } => format!("becomes leader in term {term}"),
        Event::BecameFollower { term } => format!("steps down in term {term}"),
        Event::Follows { term, leader } => format!("follows n{leader} in term {term}"),
        Event::Configured { index, members } => {
            format!("switches to configuration {members} at index {index}")
        }
        Event::Compacted { last } => format!("takes a snapshot at {last}"),
        Event::Installed { last } => format!("installs the snapshot at {last}"),
        Event::WentAlone { last, .. } => format!("falls back to async, log ends at {last}"),
        Event::Accompanied { .. } => "returns to semisync".to_owned(),
        Event::Truncated { from, last } => format!("truncates {from} to {last}"),
    }
}

pub(crate) fn format_entries(entries: &[Entry]) -> String {
    let entries: Vec<String> = entries.iter().map(Entry::to_string).collect();
    format!("[{}]", entries.join(" "))
}

pub(crate) fn format_batch<C: Core>(batch: &Batch) -> String {
    let mut text = format!("#{}", batch.id);
    text.extend(batch.hard_state.map(C::hard_state));
    if let Some(first) = batch.truncate_from {
        text += &format!(" truncate-from={first}");
    }
    if let Some(snapshot) = &batch.snapshot {
        let suffix = if batch.drops_log { " replaces-log" } else { "" };
        text += &format!(" snapshot={}{suffix}", snapshot.last);
    }
    let is_large = |entry: &Entry| entry.payload.len() > C::PAYLOAD_SHOWN_MAX;
    if batch.append.iter().any(is_large) {
        text += &format!(" append={}", batch.append.len());
    } else if !batch.append.is_empty() {
        text += &format!(" append={}", format_entries(&batch.append));
    }
    text
}
