//! What a conversation needs of a core, and how its output is written down.

use std::collections::BTreeSet;
use std::error::Error;

use target_node::raft::{
    Batch, BatchId, Entry, Event, HardState, Moment, NodeId, Output, Snapshot,
};

use super::command_args::CommandArgs;
use super::inputs::{Boot, Inputs};

/// What a stage needs of a core.
pub(crate) trait Core: Inputs + Sized {
    /// What a command may choose when it begins a cluster.
    type Settings;
    /// Of longer entries only the number is shown.
    const PAYLOAD_SHOWN_MAX: usize = 4;

    fn parse_settings(args: &CommandArgs<'_>) -> Self::Settings;
    fn make(settings: &Self::Settings, ids: &BTreeSet<NodeId>, own: NodeId, from: Boot) -> Self;
    /// A command that only this core has; its refusal.
    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>>;
    fn take(&mut self) -> Vec<CoreOutput<Self::Message>>;
    fn status(&self) -> String;

    /// Changes the settings of nodes that start from now on.
    fn set(_: &mut Self::Settings, _: &CommandArgs<'_>) {
        panic!("this core has no switches");
    }

    /// What its clock says, for cores with leases.
    fn observe(&mut self, _now: Moment) {}

    fn hard_state(HardState { term, vote }: HardState) -> String {
        let primary = vote.map(|vote| format!("/n{vote}")).unwrap_or_default();
        format!(" epoch={term}{primary}")
    }
}

/// An output, with what is of interest beside messages and batches told in lines.
pub(crate) struct CoreOutput<M> {
    pub(crate) before: Vec<String>,
    pub(crate) batch: Option<Batch>,
    pub(crate) send_now: Vec<M>,
    pub(crate) send_durable: Vec<M>,
    pub(crate) barrier: BatchId,
    pub(crate) after: Vec<String>,
}

impl<M> CoreOutput<M> {
    /// That of a core with one log, whose newest snapshot this is.
    pub(crate) fn of_log(
        output: Output<M>,
        snapshot: Option<&Snapshot>,
        describe: fn(&Event) -> String,
    ) -> Self {
        let state = snapshot.map_or("empty".to_owned(), |it| format!("{:?}", it.state));
        let mut after = Vec::from_iter(output.rebuild.then(|| format!("its state is {state}")));
        let (applied, reads) = (output.committed.iter(), output.reads.iter());
        after.extend(applied.map(|entry| format!("applies {entry}")));
        after.extend(reads.map(|read| format!("answers read {}", read.name)));
        Self {
            before: output.events.iter().map(describe).collect(),
            batch: output.batch,
            send_now: output.send_now,
            send_durable: output.send_durable,
            barrier: output.barrier,
            after,
        }
    }
}

pub(crate) fn list(entries: &[Entry]) -> String {
    let entries: Vec<String> = entries.iter().map(Entry::to_string).collect();
    format!("[{}]", entries.join(" "))
}

pub(crate) fn shown<C: Core>(batch: &Batch) -> String {
    let mut text = format!("#{}", batch.id);
    text.extend(batch.hard_state.map(C::hard_state));
    if let Some(first) = batch.truncate_from {
        text += &format!(" cut-from={first}");
    }
    if let Some(snapshot) = &batch.snapshot {
        let place = if batch.drops_log { " for-log" } else { "" };
        text += &format!(" snapshot={}{place}", snapshot.last);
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
        _ => text += &format!(" append={}", list(&batch.append)),
    }
    text
}
