//! The interface between the data-driven tests and a replication core, and output formatting.

use std::collections::BTreeSet;
use std::error::Error;

use target_node::raft::{
    Batch, BatchId, Entry, Event, HardState, Moment, NodeId, Output, Snapshot,
};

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
    fn make(settings: &Self::Settings, ids: &BTreeSet<NodeId>, own: NodeId, from: Boot) -> Self;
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

    fn hard_state(HardState { term, vote }: HardState) -> String {
        let primary = vote.map(|vote| format!("/n{vote}")).unwrap_or_default();
        format!(" epoch={term}{primary}")
    }
}

/// A core's output in a form that is common to all cores.
pub(crate) struct CoreOutput<M> {
    pub(crate) events: Vec<EventLine>,
    pub(crate) batch: Option<Batch>,
    pub(crate) send_now: Vec<M>,
    pub(crate) send_durable: Vec<M>,
    pub(crate) barrier: BatchId,
    /// The lines to print after the messages, such as applied entries and served reads.
    pub(crate) after: Vec<String>,
}

/// A formatted [`Event`].
pub(crate) struct EventLine {
    pub(crate) text: String,
    /// Whether the event concerns leadership or membership, which the `quiet` command shows.
    pub(crate) is_major: bool,
}

fn is_major(event: &Event) -> bool {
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

impl<M> CoreOutput<M> {
    /// Converts the output of a log-based core whose latest snapshot is `snapshot`.
    pub(crate) fn of_log(
        output: Output<M>,
        snapshot: Option<&Snapshot>,
        describe: fn(&Event) -> String,
    ) -> Self {
        let state = snapshot.map_or("empty".to_owned(), |it| format!("{:?}", it.state));
        let mut after = Vec::from_iter(output.rebuild.then(|| format!("restores state {state}")));
        let (applied, reads) = (output.committed.iter(), output.reads.iter());
        after.extend(applied.map(|entry| format!("applies {entry}")));
        after.extend(reads.map(|read| format!("serves read {}", read.name)));
        let events = output.events.iter().map(|event| EventLine {
            text: describe(event),
            is_major: is_major(event),
        });
        Self {
            events: events.collect(),
            batch: output.batch,
            send_now: output.send_now,
            send_durable: output.send_durable,
            barrier: output.barrier,
            after,
        }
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
    match batch.append.len() {
        0 => {}
        count
            if batch
                .append
                .iter()
                .any(|entry| entry.payload.len() > C::PAYLOAD_SHOWN_MAX) =>
        {
            text += &format!(" append={count}");
        }
        _ => text += &format!(" append={}", format_entries(&batch.append)),
    }
    text
}
