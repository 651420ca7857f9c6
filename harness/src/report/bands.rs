//! The timeline rows of the faults. Each fault is drawn as a horizontal *band*, and bands that
//! overlap in time are stacked on different *levels* of their row.

use super::fault_view::FaultView;
use super::figure::{at, millis};
use super::row::row;
use crate::timeline::Interval;
use maud::{Markup, html};
use ordeal_checker::history::Time;
use std::collections::BTreeMap;

/// The height of a band, in pixels.
pub(super) const BAND: usize = 20;

/// Returns the CSS variables that position an interval on the time axis: `--a` is its start and
/// `--b` its end, in milliseconds.
pub(super) fn interval_style(interval: Interval) -> String {
    format!(
        "--a:{};--b:{}",
        millis(interval.start),
        millis(interval.last())
    )
}

/// Puts an interval on the first level that is free at its start, and returns that level. `ends`
/// has the end of the last interval on each level.
pub(super) fn stack(ends: &mut Vec<Time>, interval: Interval) -> usize {
    let (from, to) = (interval.start, interval.last());
    if let Some(level) = ends.iter().position(|end| *end <= from) {
        ends[level] = to;
        return level;
    }
    ends.push(to);
    ends.len() - 1
}

/// The row of one fault class.
#[derive(Default)]
struct ClassRow {
    /// The end of the last band on each level.
    ends: Vec<Time>,
    bands: Vec<Markup>,
}

/// Renders one row per fault class, tall enough for its overlapping faults. The page's script
/// stacks them again to make room for their labels.
pub(super) fn fault_rows(faults: &[FaultView], end: Time) -> Markup {
    let mut windows = Vec::from_iter(
        faults
            .iter()
            .filter_map(|fault| Some((fault.window(end)?, fault))),
    );
    windows.sort_by_key(|(window, _)| (window.start, window.end));

    let mut classes: BTreeMap<String, ClassRow> = BTreeMap::new();
    for (window, fault) in windows {
        let ClassRow { ends, bands } = classes.entry(fault.class.to_string()).or_default();
        let level = stack(ends, window);
        bands.push(html! {
            div class={ "band " (fault.class) " " (fault.status()) }
                style={ (interval_style(window)) ";--level:" (level) }
                title=(tooltip(fault, window)) tabindex="0" { (fault.label()) }
        });
    }
    html! {
        @for (class, class_row) in classes {
            @let track = html! { @for band in &class_row.bands { (band) } };
            (row("fault", &class, class_row.ends.len() * BAND, &track))
        }
    }
}

pub(super) fn tooltip(fault: &FaultView, window: Interval) -> String {
    let (from, to) = (window.start, window.last());
    let label = fault.label();
    let status = fault.status();
    let evidence = &fault.evidence;
    format!("{label}\n{} – {}\n{status}: {evidence}", at(from), at(to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::Fault;

    #[test]
    fn bands_of_one_class_do_not_overlap() {
        let kill = |(from, to)| Fault::sample("kill n1", "n1", Time(from), Time(to));
        let faults = [(0, 10), (5, 15), (10, 20)].map(kill);
        let views = FaultView::all(&faults, Time(0), &Default::default());
        let rows = fault_rows(&views, Time(25)).0;
        let levels = rows.split("--level:").skip(1).map(|rest| &rest[..1]);
        assert_eq!(levels.collect::<String>(), "010");
    }
}
