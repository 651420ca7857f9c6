//! What the manuals say of each workload: `docs/workloads.md` and the table of requests in
//! `docs/reference/client-protocol.md` have it from here.

use crate::catalogue::{Mistake, WorkloadName};
use crate::check::Axis;
use crate::form::RequestForm;
use crate::samples::{SampleOperation, events};
use crate::spec::{Manual, Share};
use std::fmt::Write;

/// All workloads at a glance.
pub fn overview() -> String {
    let mut out = "| workload | clients | must hold |\n|---|---|---|\n".to_owned();
    for name in WorkloadName::all() {
        let Manual {
            clients, promise, ..
        } = name.spec().manual;
        let usual = if name.is_mix() { ", the usual one" } else { "" };
        _ = writeln!(
            out,
            "| [`{name}`](#{name}){usual} | {clients} | {promise} |"
        );
    }
    out
}

/// Which mistakes of a system each workload finds, and on which axis.
pub fn mistakes() -> String {
    let all = [
        (Mistake::LostWrite, "a write is lost"),
        (Mistake::OldAnswer, "an answer is old"),
        (Mistake::OldLastAnswer, "an answer at the end is old"),
        (Mistake::SecondWrite, "a write happens twice"),
    ];
    let titles = all.iter().map(|(_, words)| format!(" {words} |"));
    let mut out = format!("| workload |{}\n", titles.collect::<String>());
    out += &format!("|---|{}\n", "---|".repeat(all.len()));
    for name in WorkloadName::all().filter(|name| !name.is_mix()) {
        let cells = all.iter().map(|(mistake, _)| match name.finds(*mistake) {
            Some(Axis::Consistency) => " consistency |",
            Some(Axis::Durability) => " durability |",
            None => " – |",
        });
        _ = writeln!(out, "| `{name}` |{}", cells.collect::<String>());
    }
    out
}

/// A section for each workload, with its two histories.
pub fn sections() -> String {
    let sections = WorkloadName::all().map(|name| {
        let manual = &name.spec().manual;
        let parts = if name.is_mix() {
            shares()
        } else {
            String::new()
        };
        let [right, wrong] = [manual.right, manual.wrong].map(|history| json_lines(&history()));
        let (text, fault) = (manual.text, manual.fault);
        format!("## {name}\n\n{parts}{text}\n\n{right}\n{fault}\n\n{wrong}")
    });
    sections.collect::<Vec<_>>().join("\n")
}

/// What `mixed` is made of.
fn shares() -> String {
    let mut out = "| requests of | share |\n|---|---|\n".to_owned();
    for name in WorkloadName::all() {
        _ = match name.spec().share {
            Share::Always(share) => writeln!(out, "| `{name}` | {share} |"),
            Share::WhereServed(share) => {
                writeln!(out, "| `{name}`, where the target serves it | {share} |")
            }
            Share::None => Ok(()),
        };
    }
    out + "\n"
}

fn json_lines(history: &[SampleOperation<'_>]) -> String {
    let events = events(history).into_iter();
    let lines = events.map(|event| serde_json::to_string(&event).expect("text and numbers"));
    format!("```json\n{}\n```\n", lines.collect::<Vec<_>>().join("\n"))
}

/// Every request that a client may hear, with what answers it.
pub fn protocol() -> String {
    let printed = |form: &RequestForm| {
        (
            form.f,
            form.has_key,
            form.argument,
            form.answer,
            form.is_whole_read,
        )
    };
    let mut rows: Vec<(RequestForm, Vec<String>)> = Vec::new();
    for name in WorkloadName::all() {
        for form in name.spec().requests {
            let name = format!("`{name}`");
            let mut known = rows.iter_mut();
            match known.find(|(known, _)| printed(known) == printed(form)) {
                Some((_, names)) => names.push(name),
                None => rows.push((*form, vec![name])),
            }
        }
    }
    let mut out = "| workload | request | result |\n|---|---|---|\n".to_owned();
    for (id, (form, names)) in (1..).zip(rows) {
        let key = if form.has_key { "3" } else { "null" };
        let within = if form.is_whole_read { 10_000 } else { 1_000 };
        let (f, argument, answer) = (form.f, form.argument, form.answer);
        _ = writeln!(
            out,
            "| {} | `{{\"id\":{id},\"f\":\"{f}\",\"key\":{key},\"value\":{argument},\
             \"within_ms\":{within}}}` | {answer} |",
            names.join(", ")
        );
    }
    out
}
