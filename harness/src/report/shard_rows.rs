//! The timeline rows that show the leaders of each shard.

use super::bands::{BAND, interval_style, stack};
use super::figure::at;
use super::operation::with_term;
use super::row::row;
use crate::evidence::Observation;
use crate::timeline::Interval;
use maud::{Markup, html};
use ordeal_checker::history::Time;
use std::collections::BTreeMap;

/// Renders one row per shard. Leaders that overlap are stacked.
pub(super) fn shard_rows(changes: &[Observation], end: Time) -> Markup {
    let mut by_shard: BTreeMap<&str, Vec<&Observation>> = BTreeMap::new();
    for change in changes {
        by_shard
            .entry(change.group.as_deref().unwrap_or_default())
            .or_default()
            .push(change);
    }
    html! { @for (shard, changes) in by_shard { (shard_row(shard, &changes, end)) } }
}

/// Renders the periods in which each node led `shard`, or nothing if none did. `changes` are the
/// shard's status changes, in order of time.
fn shard_row(shard: &str, changes: &[&Observation], end: Time) -> Markup {
    let mut level_ends = Vec::new();
    let mut bands = Vec::new();
    for (index, change) in changes
        .iter()
        .enumerate()
        .filter(|(_, it)| it.role == "leader")
    {
        // A node leads until its next change of status, or else until the end of the run.
        let next = changes[index + 1..]
            .iter()
            .find(|next| next.node == change.node);
        let window = Interval::new(change.time, next.map_or(end, |next| next.time));
        let top = BAND * stack(&mut level_ends, window);
        let label = with_term(&change.node, change.term);
        bands.push(html! {
            div.role.leads style={ (interval_style(window)) ";top:" (top) "px" }
                title={
                    (label) " leads " (shard) "\n" (at(window.start)) " – " (at(window.last()))
                }
                { (label) }
        });
    }

    if bands.is_empty() {
        return html! {};
    }
    let track = html! { @for band in bands { (band) } };
    row(
        "node",
        &format!("group {shard}"),
        level_ends.len() * BAND,
        &track,
    )
}
