//! The page that follows the findings of a campaign over all the times that it ran.
//!
//! Each column is one execution of the campaign, and each row is one finding. A cell compares its
//! column with a *baseline*, which is the latest earlier execution whose results are usable.

use super::{encode_path, wrap_page};
use crate::campaign::{Absence, StoredCampaign, Summary, Trend};
use crate::finding::signature::Signature;
use crate::report::sentence::status_class;
use crate::report::sentence::title;
use maud::{Markup, html};
use ordeal_checker::render::counted;
use std::collections::BTreeSet;

/// The maximum number of campaigns on the page.
const COLUMNS_MAX: usize = 30;

/// Renders the page for the campaign `name`. `all` has each of its results, oldest first, with its
/// path below the results directory.
pub(crate) fn history_page(name: &str, all: &[(String, StoredCampaign)]) -> String {
    let summaries = Vec::from_iter(all.iter().map(|(_, campaign)| campaign.summary()));
    let shown = Vec::from_iter((0..all.len()).rev().take(COLUMNS_MAX));
    let findings = shown.iter().flat_map(|index| summaries[*index].findings());
    let rows = BTreeSet::from_iter(findings.map(|group| (&group.target, &group.symptom)));
    let baseline = |index: usize| {
        let earlier = all[..index].iter().map(|(_, campaign)| campaign);
        StoredCampaign::latest_usable(earlier).map(|position| &summaries[position])
    };
    let body = html! {
        header {
            p.run { a href="/" { strong { "ordeal" } " · all runs" } }
            h1 { span.sentence { (name) ": " (counted(all.len(), "campaign")) ", newest first" } }
        }
        main {
            div.scroll { table.history {
                thead { tr {
                    th { "finding" }
                    @for index in &shown { th { (heading(&all[*index], &summaries[*index])) } }
                } }
                tbody { @for (target, symptom) in &rows { tr {
                    th { (target) ": " (symptom) }
                    @for index in &shown {
                        td { (cell(target, symptom, &summaries[*index], baseline(*index))) }
                    }
                } } }
            } }
            @if rows.is_empty() { p { "No campaign has a finding." } }
        }
    };
    wrap_page(&format!("{name} over time"), &body)
}

fn heading((path, campaign): &(String, StoredCampaign), summary: &Summary) -> Markup {
    let started = campaign.state.started.as_deref().unwrap_or("undated");
    html! {
        a href={ "/results/" (encode_path(path)) "/index.html" } { (started) } br;
        span.answer.(status_class(summary.exit())) { (title(summary.exit())) }
        @for build in campaign.state.builds.values() { br; span.note { (build) } }
    }
}

/// Describes whether the campaign `summary` had the finding `symptom` on `target`: in how many
/// runs, and whether it is new, recurring or absent compared with the `baseline`.
fn cell(
    target: &str,
    symptom: &Signature,
    summary: &Summary,
    baseline: Option<&Summary>,
) -> Markup {
    let met = summary.findings().filter(|group| group.is(target, symptom));
    let mut absences = baseline.into_iter().flat_map(|old| summary.absences(old));
    let absence = absences.find(|(group, _)| group.is(target, symptom));
    html! {
        @for group in met {
            p {
                span.answer.(status_class(group.exit)) {
                    (baseline.map_or(Trend::New, |baseline| group.trend(baseline)))
                }
                ", " (group.runs.len()) " of " (counted(summary.runs.len(), "run"))
                @if group.known.is_some() { ", known" }
            }
        }
        @if let Some((_, absence)) = absence {
            span.answer.valid[absence == Absence::NoLongerSeen] { (absence.label()) }
        }
    }
}
