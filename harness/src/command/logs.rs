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

/// Prints the logs. Those of a run that has not finished come without its faults.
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
    let find = |wanted: &String| {
        let is_wanted = |name: &&String| *name == wanted || name.strip_prefix('n') == Some(wanted);
        known.iter().find(is_wanted).cloned().ok_or_else(|| {
            let wanted = printable::line(wanted);
            let known = known.join(" ");
            Failure::usage(format!(
                "--node {wanted}: the nodes with a log are [{known}]"
            ))
        })
    };
    let nodes: Vec<String> = args.nodes.iter().map(find).collect::<Result<_, _>>()?;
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
        Time(time.saturating_sub(within))..Time(time.saturating_add(within).saturating_add(1))
    });
    let is_shown = |entry: &&Entry| {
        nodes.is_empty()
            || entry
                .node()
                .is_none_or(|node| nodes.iter().any(|wanted| wanted == node))
    };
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
    let mut printed = Ok(());
    if logs.has_times() {
        printed = in_slices(&logs, during, print_slice);
    } else {
        let all = logs.nodes().map(|node| (node, names.of(node)));
        for (node, name) in all.filter(|(_, name)| nodes.is_empty() || nodes.contains(name)) {
            logs.read(node, &during, |line| {
                printed = print(&format!("{name:<3} {}\n", line.text));
                printed.is_ok()
            });
        }
    }
    Ok(exit_after_printing(printed, Exit::Valid))
}

/// Returns the events of the run at `path` and the names of its nodes. An error is only reported,
/// because the logs of a damaged run are still worth reading.
fn events(path: &Path) -> (Vec<Entry>, NodeNames) {
    let read = || -> Result<_, Failure> {
        let (run, verdict) = open_with_verdict(path)?;
        let events = with_report(&run.directory, &run.evidence, &verdict, events_of)?;
        Ok((events, run.evidence.plan.node_names()))
    };
    let read = is_finished(path).then(read);
    read.and_then(|result| result.map_err(Failure::report).ok())
        .unwrap_or_default()
}

/// Calls `visit` with consecutive parts of the interval `rest`, which bounds the memory.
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
