//! Renders the first screen of `report.html`.
//!
//! After a failure, it has one sentence, the picture that proves it, the command that reproduces
//! it, and the configuration. That suffices for a maintainer who has received only this file.

use super::anomaly_box::proof;
use super::next_step::next_step;
use super::sentence::{status_class, title};
use super::summary::Topic;
use super::{Report, RunView};
use maud::{Markup, html};
use std::fmt::Write as _;

/// The entries of a run's facts that describe the target, and not the machine.
const TARGET_FACTS: [&str; 2] = ["version", "node flags"];

/// Renders the header of the page.
pub(super) fn opening(report: &Report<'_>) -> Markup {
    let summary = &report.summary;
    let lead = summary.lead().and(report.anomalies.first());
    let sentence = lead.map_or(&summary.headline, |lead| &lead.text.example);

    html! {
        header class=(status_class(summary.exit)) {
            h1 {
                span.word { (title(summary.exit)) } " " (report.run.verdict.target) " · "
                span.sentence { (sentence) }
            }
            @if let Some(lead) = lead {
                figure.proof-of-lead {
                    (proof(&report.run, lead))
                    @if !lead.witnesses.is_empty() {
                        p.note { "Bars show the order of events, and are not to scale." }
                    }
                    @if !lead.text.cause.is_empty() { figcaption { (lead.text.cause) } }
                }
            }
            (reproduction(report))
            (configuration(&report.run))
            (notes(report, |topic| matches!(topic, Topic::Advice)))
        }
    }
}

/// Renders the notes of the verdict whose topic `is_wanted`.
pub(super) fn notes(report: &Report<'_>, is_wanted: impl Fn(Topic) -> bool) -> Markup {
    let notes = Vec::from_iter(report.summary.notes.iter().filter(|it| is_wanted(it.topic)));
    html! {
        @if !notes.is_empty() {
            p.defects { @for note in notes { strong { (note.label) } " " (note.text) br; } }
        }
    }
}

/// Renders the command that repeats the run, also for a reader who lacks its directory.
fn reproduction(report: &Report<'_>) -> Markup {
    let run = &report.run;
    let needs_consent = run
        .reproduce
        .split(' ')
        .any(|word| word == "--allow-faults");
    html! {
        dl.reproduce {
            @if !run.plan.is_empty() {
                dt { "Reproduce" }
                dd {
                    "Save " a download="plan.toml" href=(data_url(run.plan)) { "plan.toml" }
                    " from this page. On Linux, with the build below, run "
                    code #portable {
                        "ordeal run plan.toml" @if needs_consent { " --allow-faults" }
                    }
                    " " button type="button" hidden data-copy="portable" { "copy" }
                }
            }
            dt { "Where it ran" }
            dd {
                code #command { (run.reproduce) } " "
                button type="button" hidden data-copy="command" { "copy" }
            }
            @if let Some(step) = next_step(report) {
                dt { "Next" }
                dd {
                    @if let Some(command) = &step.command { code { (command) } " " }
                    (step.purpose)
                }
            }
        }
    }
}

/// Returns a URL that contains `text`.
fn data_url(text: &str) -> String {
    let mut url = "data:text/plain;charset=utf-8,".to_owned();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte) {
            url.push(char::from(byte));
        } else {
            let _ = write!(url, "%{byte:02X}");
        }
    }
    url
}

/// Renders what was tested, and how.
fn configuration(run: &RunView<'_>) -> Markup {
    let verdict = run.verdict;
    let mut settings = vec![("target", verdict.target.clone())];
    settings.extend(
        verdict
            .build
            .as_ref()
            .map(|build| ("build", build.to_string())),
    );
    for (name, value) in run.facts {
        // The build already has the version.
        let is_repeated = name == "version" && verdict.build.is_some();
        if TARGET_FACTS.contains(&name.as_str()) && !is_repeated {
            settings.push((name, value.clone()));
        }
    }
    if !run.options.is_empty() {
        settings.push(("options", run.options.join(", ")));
    }
    if !verdict.defects.is_empty() {
        settings.push(("bugs enabled on purpose", verdict.defects.join(", ")));
    }
    settings.extend([
        ("nodes", run.node_count.to_string()),
        ("workload", verdict.workload.clone()),
        ("nemesis", verdict.nemesis.clone()),
        ("seed", verdict.seed.to_string()),
        ("ordeal", verdict.ordeal.clone()),
    ]);

    html! {
        dl.configuration {
            @for (name, value) in settings { div { dt { (name) } dd { (value) } } }
        }
    }
}
