//! Draws the messages of Maelstrom nodes around an anomaly, with time running downward.

use super::figure::at;
use crate::store::{MessageRecord, NodeLogs};
use maud::{Markup, html};
use ordeal_checker::history::Time;
use std::collections::{BTreeMap, BTreeSet};

/// The number of messages in a diagram.
const MESSAGES_MAX: usize = 48;
/// The layout, in pixels.
const MARGIN: usize = 70;
const COLUMN: usize = 130;
const ROW: usize = 15;

/// A message, and the time at which it arrived unless it was lost.
struct Arrow {
    message: MessageRecord,
    arrived: Option<Time>,
}

/// A column of the diagram. The columns are sorted in the order of these variants.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    /// All clients.
    Clients,
    /// A node. Comparing the lengths of the ids first puts n2 before n10.
    Node { id_length: usize, id: String },
    /// One of Maelstrom's services.
    Service(String),
}

impl Party {
    fn of(id: &str, nodes: &BTreeSet<&str>) -> Self {
        if nodes.contains(id) {
            Party::Node {
                id_length: id.len(),
                id: id.to_owned(),
            }
        } else if id.starts_with('c') {
            Party::Clients
        } else {
            Party::Service(id.to_owned())
        }
    }

    fn name(&self) -> &str {
        match self {
            Party::Clients => "clients",
            Party::Node { id, .. } | Party::Service(id) => id,
        }
    }
}

/// Returns the messages that are nearest to `moments`, in order of time.
///
/// Each node records the messages that it sends and receives in a journal. Clients and services
/// have none, so a message from or to one of them has the same time at both ends.
fn nearest(logs: &NodeLogs, nodes: &BTreeSet<&str>, moments: &[Time]) -> Vec<Arrow> {
    let distance =
        |message: &MessageRecord| moments.iter().map(|at| at.0.abs_diff(message.time.0)).min();
    // The map is ordered by distance, so removing its last entry keeps the nearest messages.
    let mut nearest = BTreeMap::new();
    // The first record of a message is its sending, or its receipt if the sender has no journal.
    let first_records = logs
        .messages()
        .filter(|message| message.sent || !nodes.contains(&*message.src));
    for (number, message) in first_records.enumerate() {
        nearest.insert((distance(&message), number), message);
        if nearest.len() > MESSAGES_MAX {
            nearest.pop_last();
        }
    }

    let arrow = |message: MessageRecord| {
        let is_only_record = !message.sent || !nodes.contains(&*message.dest);
        Arrow {
            arrived: is_only_record.then_some(message.time),
            message,
        }
    };
    let mut arrows = Vec::from_iter(nearest.into_values().map(arrow));
    arrows.sort_by_key(|arrow| arrow.message.time);

    add_arrivals(&mut arrows, logs);
    arrows
}

/// Sets the arrival time of the `arrows` between nodes, which must be in order of time. Each
/// recorded receipt completes the earliest arrow with the same text that has not arrived yet.
fn add_arrivals(arrows: &mut [Arrow], logs: &NodeLogs) {
    for receipt in logs.messages().filter(|message| !message.sent) {
        let open = arrows.iter_mut().filter(|arrow| arrow.arrived.is_none());
        let mut sent = open.filter(|arrow| arrow.message.time <= receipt.time);
        if let Some(arrow) = sent.find(|arrow| arrow.message.text == receipt.text) {
            arrow.arrived = Some(receipt.time);
        }
    }
}

/// Renders the messages nearest to `moments`, or nothing if the `nodes` have no journals.
pub(super) fn messages(logs: &NodeLogs, nodes: &BTreeSet<&str>, moments: &[Time]) -> Markup {
    let arrows = nearest(logs, nodes, moments);
    if arrows.is_empty() || moments.is_empty() {
        return html! {};
    }

    // Each party gets a column, and each distinct time gets a row.
    let party = |id: &str| Party::of(id, nodes);
    let ends = arrows
        .iter()
        .flat_map(|arrow| [&arrow.message.src, &arrow.message.dest]);
    let parties = BTreeSet::from_iter(ends.map(|id| party(id)));
    let times = arrows
        .iter()
        .flat_map(|arrow| [Some(arrow.message.time), arrow.arrived]);
    let times = BTreeSet::from_iter(times.flatten());
    let x = |id: &str| MARGIN + COLUMN / 4 + parties.range(..party(id)).count() * COLUMN;
    // The rows start below the names of the parties, which take three rows.
    let y = |time: Time| (3 + times.range(..time).count()) * ROW;
    let width = MARGIN + parties.len() * COLUMN;
    let height = (times.len() + 4) * ROW;

    html! {
        details.messages {
            summary { "The " (arrows.len()) " nearest messages" }
            p.note { "Each arrow ends in a dot where it arrived, or in ✕ if it was lost. "
                "Its tooltip has the message." }
            svg viewBox={ "0 0 " (width) " " (height) } style={ "max-width:" (width) "px" } {
                @for (index, party) in parties.iter().enumerate() {
                    @let x = MARGIN + COLUMN / 4 + index * COLUMN;
                    text.party x=(x) y=(ROW) { (party.name()) }
                    path.life d={ "M" (x) " " (2 * ROW) "V" (height) } {}
                }
                @for Arrow { message, arrived } in &arrows {
                    @let x1 = x(&message.src);
                    @let y1 = y(message.time);
                    @let x2 = x(&message.dest);
                    @let y2 = arrived.map_or(y1 + ROW / 2, y);
                    // The arrow of a lost message ends halfway.
                    @let x2 = if arrived.is_some() { x2 } else { x1.midpoint(x2) };
                    g.lost[arrived.is_none()] {
                        title { (message.text) }
                        text.time x="0" y=(y1) { (at(message.time)) }
                        @let (_, body) = message.text.split_once("\"body\":").unwrap_or_default();
                        text.time x=(width - COLUMN / 2) y=(y1) { (format!("{body:.80}")) }
                        path d={ "M" (x1) " " (y1) "L" (x2) " " (y2) } {}
                        text.back[x2 < x1] x=(x1) y=(y1 - 3) { (format!("{:.20}", message.kind)) }
                        @if arrived.is_some() { circle cx=(x2) cy=(y2) r="3" {} }
                        @else { text.party x=(x2) y=(y2 + 4) { "✕" } }
                    }
                }
            }
        }
    }
}
