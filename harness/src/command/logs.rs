//! `ordeal logs`: prints the merged logs of a run.

use super::run_report::with_report;
use crate::args::LogsArgs;
use crate::evaluate::open_with_verdict;
use crate::evidence::{is_finished, resolve_run};
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::output::node_names::NodeNames;
use crate::output::printable;
use crate::report::{Entry, events_of, merged};
use crate::store::NodeLogs;
use crate::time::clock::nanos;
use crate::verdict::Exit;
use ordeal_checker::history::Time;
use std::io;
use std::ops::Range;
use std::path::Path;

/// The length of the intervals that are read and printed at a time, in nanoseconds.
const SLICE_NS: u64 = 1_000_000_000;

/// Prints the lines of all nodes in order of time, between the run's events, such as its faults. A
/// run that has not finished has no such events yet.
pub(crate) fn logs(args: &LogsArgs) -> Result<Exit, Failure> {
    let shown = printable::path(&args.run);
    let no_run = || {
        Failure::usage(format!(
            "{shown} is not a run directory: it has no plan.toml"
        ))
    };
    let path = resolve_run(&args.run).ok_or_else(no_run)?;

    let logs = NodeLogs::open(&path);
    let (events, names) = events(&path);
    let known = Vec::from_iter(logs.nodes().map(|node| names.of(node)));
    let nodes = args.nodes.iter().map(|wanted| find_node(wanted, &known));
    let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
    let is_wanted = |node: &str| nodes.is_empty() || nodes.contains(&node);

    if known.is_empty() {
        print_error_line(format_args!("ordeal: {shown} has no logs of nodes"));
    } else if !logs.has_times() {
        let problem = format!("{shown} has no times for its logs, which older runs did not record");
        if args.around.is_some() {
            return Err(Failure::usage(format!(
                "{problem}; omit --around, or repeat the run"
            )));
        }
        print_error_line(format_args!("ordeal: {problem}, so they are not merged"));
    }

    let during = args.around.map_or(Time(0)..Time(u64::MAX), |time| {
        let time = nanos(time);
        let within = nanos(args.within);
        // The added nanosecond includes the end of the interval.
        Time(time.saturating_sub(within))..Time(time.saturating_add(within).saturating_add(1))
    });

    let is_shown = |entry: &&Entry| entry.node().is_none_or(is_wanted);
    let print_slice = |slice: Range<Time>| {
        let lines = logs.lines(&slice);
        let events = events.iter().filter(|event| slice.contains(&event.time));
        let entries = merged(lines, &names, events.cloned());
        let lines = entries
            .iter()
            .filter(is_shown)
            .map(|entry| format!("{entry}\n"));
        print(&lines.collect::<String>())
    };
    if logs.has_times() {
        let printed = in_slices(&logs, during, print_slice);
        return Ok(exit_after_printing(printed, Exit::Valid));
    }

    // Without times, the logs are printed one after another.
    let mut printed = Ok(());
    for node in logs.nodes() {
        let name = names.of(node);
        if is_wanted(&name) {
            logs.read(node, &during, |line| {
                printed = print(&format!("{name:<3} {}\n", line.text));
                printed.is_ok()
            });
        }
    }
    Ok(exit_after_printing(printed, Exit::Valid))
}

/// Returns the `known` node that the user means by `wanted`, which may omit the leading `n`.
fn find_node<'a>(wanted: &str, known: &'a [String]) -> Result<&'a str, Failure> {
    let mut names = known.iter().map(String::as_str);
    let found = names.find(|name| *name == wanted || name.strip_prefix('n') == Some(wanted));
    found.ok_or_else(|| {
        let wanted = printable::line(wanted);
        let known = known.join(" ");
        Failure::usage(format!(
            "--node {wanted}: the nodes with a log are [{known}]"
        ))
    })
}

/// Returns the events of the run at `path` and the names of its nodes. An error is only reported,
/// because the logs of a damaged run are still worth reading.
fn events(path: &Path) -> (Vec<Entry>, NodeNames) {
    let read = || -> Result<_, Failure> {
        let (run, verdict) = open_with_verdict(path)?;
        let events = with_report(&run.directory, &run.evidence, &verdict, events_of)?;
        Ok((events, run.evidence.plan.node_names()))
    };
    if !is_finished(path) {
        return Default::default();
    }
    read().unwrap_or_else(|failure| {
        failure.report();
        Default::default()
    })
}

/// Calls `visit` with consecutive parts of the interval `rest`, so that only one part's lines are
/// in memory at a time. Each part ends [`SLICE_NS`] after its first output, which skips idle time.
fn in_slices(
    logs: &NodeLogs,
    mut rest: Range<Time>,
    visit: impl Fn(Range<Time>) -> io::Result<()>,
) -> io::Result<()> {
    while !rest.is_empty() {
        let next = logs.next_arrival(rest.start).unwrap_or(rest.end);
        let end = Time(next.0.saturating_add(SLICE_NS)).min(rest.end);
        visit(rest.start..end)?;
        rest.start = end;
    }
    Ok(())
}
