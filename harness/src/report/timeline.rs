//! The timeline of a run: faults, node roles and operations on one time axis.
//!
//! ```text
//!               0 s        5 s        10 s
//!   anomalies                  1
//!   kill              ▆▆▆▆▆▆                     one band per fault, with evidence in its tooltip
//!   n1          ━━ leader ━━━┅┅┅┅┅┅──────────    the node's role, and the faults that affected it
//!   client 1    ▪▪ ▪▪▪ ▪ ▪▪▪▪▪▪ ▪▪▪▪ ▪▪ ▪▪▪▪▪    one box per operation, colored by outcome
//!   ops/s       ▂▃▅▅▅▂▁▁▃▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅▅
//!   latency     ──────╱‾‾╲─────────────────
//!   clocks      ────────┌───┐──────────────    wall-clock offsets, if there were clock faults
//! ```
//!
//! Boxes are SVG paths in milliseconds, one per lane and outcome, which the browser scales to the
//! visible window. Labels are HTML and keep their size. They are positioned by CSS variables in
//! milliseconds: `--a` is an element's time, and `--t0` and `--w` are the start and the width of
//! the visible window. `span` is the length of the whole timeline in milliseconds.

use super::RunView;
use super::anomaly::ExplainedAnomaly;
use super::bands::{BAND, fault_rows, interval_style, tooltip};
use super::clients::HistoryView;
use super::clock::clock_row;
use super::figure::{at, millis, nice};
use super::lane::client_rows;
use super::operation::with_term;
use super::plot::plot_rows;
use super::record::record;
use super::row::row;
use super::shard_rows::shard_rows;
use crate::timeline::Interval;
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::OperationStatus;
use std::collections::BTreeSet;

/// The heights of rows, in pixels.
const AXIS_HEIGHT: usize = 20;
const NODE_HEIGHT: usize = 26;

/// Renders the timeline with its legend and search form, and a mark for each of `anomalies`.
pub(super) fn timeline_section(run: &RunView<'_>, anomalies: &[ExplainedAnomaly<'_>]) -> Markup {
    let clients = run.clients;
    let end = clients.end;
    let span = clients.span();
    html! {
        section #timeline {
            h2 { "Timeline" }
            @if clients.count == 0 {
                p { "No operations were recorded." }
            } @else {
                (legend(run))
                (search(run))
            }
            @if end > Time(0) {
                div.scroll {
                    div.timeline data-span=(span) style={ "--t0:0;--w:" (span) } {
                        (underlay(run, span))
                        (axis_row(span))
                        (phase_row(clients))
                        (anomaly_row(anomalies))
                        (fault_rows(run.faults, end))
                        (node_rows(run, end))
                        (shard_rows(run.shards, end))
                        (client_rows(&clients.lanes, clients.span()))
                        @if clients.count > 0 { (plot_rows(&clients.series, clients.span())) }
                        (clock_row(run.clocks, span))
                        (axis_row(span))
                    }
                }
                div #found hidden {}
                (record(clients.lanes.iter().map(|lane| &lane.lines), &clients.series))
            }
        }
    }
}

fn legend(run: &RunView<'_>) -> Markup {
    let injected = run.faults.iter().filter(|fault| fault.start().is_some());
    let clients = run.clients;
    let classes = BTreeSet::from_iter(injected.map(|fault| fault.class));
    html! {
        p.legend {
            span.item { span.swatch.ok {} "ok: succeeded" }
            span.item { span.swatch.fail {} "fail: had no effect" }
            span.item { span.swatch.info {} "info: indeterminate" }
            span.item { span.swatch.witness {} "part of an anomaly" }
            @if run.observations.iter().any(|seen| seen.role == "leader") {
                span.item { span.swatch.leads {} "leader" }
                span.item { span.swatch.stands {} "candidate" }
                span.item { span.swatch.follows {} "follower" }
            } @else {
                span.item { span.swatch.follows {} "responding" }
            }
            span.item { span.swatch.silent {} "unreachable" }
            span.item { span.process { "✕" } " crash, " span.note { "✕" } " exit under a fault" }
            @for class in classes { span.item { span class={ "swatch " (class) } {} (class) } }
            span.item { span.swatch.unconfirmed {} "unconfirmed fault" }
            span.zoom hidden {
                button type="button" data-zoom="in" { "zoom in" }
                button type="button" data-zoom="out" { "zoom out" }
                button type="button" data-zoom="left" aria-label="earlier" { "◀" }
                button type="button" data-zoom="right" aria-label="later" { "▶" }
                button type="button" data-zoom="all" { "reset zoom" }
                span.note { "or drag to select a time range" }
            }
        }
        p.note {
            "A client stops after an indeterminate operation, and another continues in its row. "
            "The latency plot has a dot for each operation that the search leaves."
        }
        @if let Some(selected) = clients.selection.omission_note(clients.count) {
            p.note { (selected) " All of them are in " code { "history.jsonl" } "." }
        }
    }
}

/// Renders the search form, which stays hidden until the page's script enables it.
fn search(run: &RunView<'_>) -> Markup {
    let lanes = run.clients.lanes.iter().enumerate();
    let choice = |name: &str, options: Vec<(String, String)>| {
        html! {
            label {
                (name) " "
                select name=(name) {
                    option value="" { "all" }
                    @for (value, label) in options { option value=(value) { (label) } }
                }
            }
        }
    };
    let plain_option = |name: &str| (name.to_owned(), name.to_owned());
    let lanes = lanes.map(|(index, lane)| (index.to_string(), lane.label()));
    let types = run.clients.latencies.keys().map(|f| plain_option(f));
    let nodes = run.nodes.iter().map(|node| plain_option(&node.name));
    let statuses = OperationStatus::ALL.map(|status| plain_option(status.as_str()));
    html! {
        form #search hidden {
            label { "find " input type="search" name="text" placeholder="write 17003" size="14"; }
            label { "key " input type="search" name="key" placeholder="k3" size="6"; }
            (choice("type", types.collect()))
            (choice("client", lanes.collect()))
            (choice("node", nodes.collect()))
            (choice("outcome", statuses.to_vec()))
            button type="reset" { "clear" }
        }
    }
}

/// Renders the background: grid lines, and a tint for each interval in which a fault was active.
fn underlay(run: &RunView<'_>, span: f64) -> Markup {
    let windows = run
        .faults
        .iter()
        .filter_map(|fault| Some((fault, fault.window(run.clients.end)?)));
    html! {
        div.under aria-hidden="true" {
            @for (fault, window) in windows {
                i class={ "tint " (fault.class) } style=(interval_style(window)) {}
            }
            div.ticks { @for tick in ticks(span) { i.line style={ "--a:" (tick) } {} } }
        }
    }
}

/// Returns about ten tick positions for `span`, in milliseconds.
fn ticks(span: f64) -> Vec<f64> {
    let step = nice(span / 12.0);
    let steps = std::iter::successors(Some(0.0), |tick| Some(tick + step));
    steps.take_while(|tick| *tick <= span).collect()
}

fn axis_row(span: f64) -> Markup {
    let ticks = html! {
        div.ticks {
            // The label of a tick at the right edge would be clipped.
            @for tick in ticks(span).into_iter().filter(|tick| *tick < span * 0.97) {
                span.tick style={ "--a:" (tick) } { (tick / 1000.0) " s" }
            }
        }
    };
    row("axis", "", AXIS_HEIGHT, &ticks)
}

/// Renders the phases. Each lasts from its first operation to the first one of the next phase.
fn phase_row(clients: &HistoryView) -> Markup {
    let phases = &clients.phases;
    let starts = phases.iter().map(|(_, start)| *start);
    let ends = starts.skip(1).chain([clients.end]);
    let track = html! {
        @for ((phase, start), end) in phases.iter().zip(ends) {
            div.phase style=(interval_style(Interval::new(*start, end))) title=(phase) { (phase) }
        }
    };
    row("phases", "phase", BAND, &track)
}

/// Renders a link to each anomaly at its last operation before the final reads.
fn anomaly_row(anomalies: &[ExplainedAnomaly<'_>]) -> Markup {
    let marks = (1_usize..).zip(anomalies).filter_map(|(number, anomaly)| {
        let steps = anomaly.steps.iter().rev().filter(|step| !step.is_final());
        let end = steps.filter_map(|step| step.completed()).max();
        let last = anomaly.text.sequence.last()?;
        Some((number, anomaly, end.unwrap_or(last.time)))
    });
    let marks: Vec<_> = marks.collect();
    if marks.is_empty() {
        return html! {};
    }
    let marks = html! {
        @for (number, anomaly, time) in marks {
            a.mark href={ "#anomaly-" (number) } style={ "--a:" (millis(time)) }
                title=(anomaly.text.sentence) { (number) }
        }
    };
    row("anomalies", "anomalies", BAND, &marks)
}

/// Renders one row per node with its reported roles, its faults and its unplanned exits.
fn node_rows(run: &RunView<'_>, end: Time) -> Markup {
    html! {
        @for node in run.nodes {
            @let all = run.observations.iter();
            @let seen = Vec::from_iter(all.filter(|observed| observed.node == node.name));
            // Each role lasts until the node reports the next one.
            @let ends = seen.iter().skip(1).map(|next| next.time).chain([end]);
            (row("node", &node.label(), NODE_HEIGHT, &html! {
                @for (observed, until) in seen.iter().zip(ends) {
                    @let label = with_term(&observed.role, observed.term);
                    @let window = Interval::new(observed.time, until);
                    div class={ "role " (class_of_role(&observed.role)) }
                        style=(interval_style(window))
                        title={
                            (node.name) ": " (label) "\n" (at(observed.time)) " – " (at(until))
                        }
                        { (label) }
                }
                @for fault in run.faults.iter().filter(|fault| fault.nodes.contains(&node.name)) {
                    @if let Some(window) = fault.window(end) {
                        i class={ "hit " (fault.class) } style=(interval_style(window))
                            title=(tooltip(fault, window)) {}
                    }
                }
                @for exit in &node.exits {
                    i.died.note[exit.is_excused] style={ "--a:" (millis(exit.time)) }
                        title={ (at(exit.time)) ": " (node.name) " " (exit) } { "✕" }
                }
            }))
        }
    }
}

/// Returns the CSS class for a node's reported `role`. `silent` means that it did not answer.
fn class_of_role(role: &str) -> &'static str {
    match role {
        "leader" => "leads",
        "silent" => "silent",
        "candidate" | "pre_candidate" => "stands",
        _ => "follows",
    }
}
