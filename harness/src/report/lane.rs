//! Draws client operations as boxes, in one timeline lane per worker.
//!
//! These SVG boxes are the fallback for browsers without scripts. The page's script replaces them
//! with the embedded operations, which it draws individually at a sufficient zoom level.

use super::record::RecordedOperations;
use super::row::row;
use maud::{Markup, html};
use ordeal_checker::history::Process;
use ordeal_workloads::pairing::OperationStatus;
use std::fmt::Write as _;

/// The number of clients that the label of a lane names.
const NAMES_MAX: usize = 2;
/// The height of a lane, in pixels.
const ROW_HEIGHT: usize = 14;

/// Renders one timeline row per lane, and highlights the operations of anomalies.
pub(super) fn client_rows(lanes: &[Lane], span: f64) -> Markup {
    html! {
        @for (number, lane) in lanes.iter().enumerate() {
            (row("client", &lane.label(), ROW_HEIGHT, &lane.render(number, span)))
        }
    }
}

/// The operations of one worker.
#[derive(Debug, Default)]
pub(super) struct Lane {
    /// The boxes of each outcome, in the order of [`OperationStatus::ALL`].
    outcomes: [MergedIntervals; 3],
    /// The boxes of the operations that are part of an anomaly. They are drawn on top of the
    /// others.
    witnesses: MergedIntervals,
    /// The clients in this lane, starting with those that an explained anomaly names.
    clients: Vec<Process>,
    /// The operations that the page embeds individually.
    pub(super) lines: RecordedOperations,
}

impl Lane {
    /// Adds an operation that lasted from `from` to `to` milliseconds. Boxes that are less than
    /// `gap` milliseconds apart are merged.
    pub(super) fn add(
        &mut self,
        from: f64,
        to: f64,
        status: OperationStatus,
        is_witness: bool,
        gap: f64,
    ) {
        self.outcomes[status as usize].add(from, to, gap);
        if is_witness {
            self.witnesses.add(from, to, gap);
        }
    }

    /// Adds `client` to the label. It goes first if `is_named`, which means that an explained
    /// anomaly mentions it. One extra client is kept, so that the label can show that there are
    /// more.
    pub(super) fn name(&mut self, client: Process, is_named: bool) {
        if is_named {
            self.clients.retain(|other| *other != client);
            self.clients.insert(0, client);
        } else if self.clients.len() <= NAMES_MAX && !self.clients.contains(&client) {
            self.clients.push(client);
        }
    }

    /// Returns the names of the first clients: `p6 p46 …`.
    pub(super) fn label(&self) -> String {
        let names = self.clients.iter().take(NAMES_MAX).map(ToString::to_string);
        let more = (self.clients.len() > NAMES_MAX).then(|| "…".to_owned());
        Vec::from_iter(names.chain(more)).join(" ")
    }

    fn render(&self, number: usize, span: f64) -> Markup {
        let outcomes = OperationStatus::ALL.iter().map(|status| status.as_str());
        let paths = outcomes
            .zip(&self.outcomes)
            .chain([("witness", &self.witnesses)]);
        html! {
            svg viewBox={ "0 0 " (span) " 10" } preserveAspectRatio="none" data-lane=(number)
                aria-hidden="true" {
                @for (class, boxes) in paths {
                    @let path = boxes.path();
                    @if !path.is_empty() { path class=(class) d=(path) {} }
                }
            }
        }
    }
}

/// The boxes of one lane and outcome, as intervals in milliseconds.
#[derive(Debug, Default)]
struct MergedIntervals(Vec<(f64, f64)>);

impl MergedIntervals {
    fn add(&mut self, from: f64, to: f64, gap: f64) {
        match self.0.last_mut() {
            Some((_, until)) if gap > 0.0 && from - *until < gap => *until = until.max(to),
            _ => self.0.push((from, to)),
        }
    }

    /// Returns all boxes as one SVG path.
    fn path(&self) -> String {
        let mut path = String::new();
        for (from, to) in &self.0 {
            let width = ((to - from) * 100.0).round() / 100.0;
            // Each box is a rectangle from 1 to 9 in a lane that is 10 units high.
            let _ = write!(path, "M{from} 1v8h{width}v-8z");
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boxes_within_the_gap_are_merged() {
        let path = |gap: f64| {
            let mut boxes = MergedIntervals::default();
            for from in [0.0, 10.0, 100.0] {
                boxes.add(from, from + 9.5, gap);
            }
            boxes.path()
        };
        assert_eq!(path(0.0).matches('M').count(), 3);
        assert_eq!(path(1.0), "M0 1v8h19.5v-8zM100 1v8h9.5v-8z");
    }
}
