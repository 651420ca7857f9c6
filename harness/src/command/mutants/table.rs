//! Formats the results of `ordeal mutants` as Markdown.
//!
//! A *seeded defect* is a deliberate bug of the target, and is of *tier 1* if common faults should
//! expose it. A *control* run has no defect, so a violation in it is a false alarm. A *black-box*
//! run has the nodes' trace of their protocol steps turned off.

use super::{Mutant, MutantOutcome};
use crate::args::MutantsArgs;
use crate::finding::axis::Axis;
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// The formatted results, and whether they meet `--at-least` without a false alarm.
pub(super) struct Table {
    pub(super) text: String,
    pub(super) is_enough: bool,
}

/// Formats the progress line for a finished run.
pub(super) fn line(outcome: &MutantOutcome) -> String {
    let name = outcome.defect.as_deref().unwrap_or("no defect");
    let mode = if outcome.black_box { ", no trace" } else { "" };
    let name = format!("{name}{mode}");
    let seconds = seconds(outcome.took_ms);
    let MutantOutcome {
        seed, by, summary, ..
    } = outcome;
    // The exit code 0 means valid, and 2 undecided. The others report a violation.
    match outcome.exit {
        0 => format!("{name:<28} seed {seed:<4} valid"),
        2 => format!("{name:<28} seed {seed:<4} undecided: {summary}"),
        _ => format!(
            "{name:<28} seed {seed:<4} {} after {seconds} s: {summary}",
            Vec::from_iter(by.iter().map(|axis| axis.name())).join(", ")
        ),
    }
}

/// Formats the figures of every measurement, followed by their tables. `--at-least` applies to the
/// first measurement.
pub(super) fn table(outcomes: &[MutantOutcome], defects: &[Mutant], args: &MutantsArgs) -> Table {
    let modes = args.black_box_modes();
    let mut figures = Vec::new();
    let mut tables = String::new();
    let mut is_enough = true;
    for &black_box in modes {
        // With `--until-found`, a defect that a black-box run found is not run again with the
        // trace. That outcome therefore counts for both measurements.
        let is_implied = |outcome: &MutantOutcome| {
            args.until_found && outcome.black_box && outcome.defect.is_some() && outcome.has_found()
        };
        let outcomes = outcomes
            .iter()
            .filter(|outcome| outcome.black_box == black_box || is_implied(outcome));
        let part = measurement(&outcomes.collect::<Vec<_>>(), defects, args);
        let title = match (black_box, modes.len()) {
            (true, _) => "**Black box, with the nodes' trace off.**\n",
            (false, 1) => "",
            (false, _) => "**With the nodes' trace.**\n",
        };

        // `--at-least` is a percentage, so both sides of the comparison are scaled by 100.
        let needed = usize::from(args.at_least) * defects.len();
        let is_first = figures.is_empty();
        let has_found_too_few = is_first && part.found * 100 < needed;
        if part.has_false_alarm || has_found_too_few {
            is_enough = false;
        }

        figures.push(format!("{title}{}", part.figures));
        if modes.len() > 1 {
            let _ = write!(tables, "\n{title}");
        }
        tables.push_str(&part.tables);
    }
    let text = figures.join("\n") + &tables;
    Table { text, is_enough }
}

/// The results of the runs with the trace on, or of those with it off.
struct Measurement {
    /// The sentences with the totals.
    figures: String,
    tables: String,
    found: usize,
    has_false_alarm: bool,
}

/// Formats the `outcomes` of one mode, with a row for each of `defects`.
fn measurement(outcomes: &[&MutantOutcome], defects: &[Mutant], args: &MutantsArgs) -> Measurement {
    let runs_with = |defect: Option<&str>| -> Vec<&MutantOutcome> {
        let all = outcomes.iter().copied();
        all.filter(|outcome| outcome.defect.as_deref() == defect)
            .collect()
    };
    let mut rows = String::new();
    let mut missed = String::new();
    let mut found = 0;
    // The median time to detection of each defect of tier 1 that was found.
    let mut tier_1_times_ms = Vec::new();
    for mutant in defects {
        let name = mutant.name;
        let summary = mutant.summary;
        let notes = mutant.notes;
        let tier = if notes.is_tier_1 { 1 } else { 2 };
        let origin = notes.origin.unwrap_or("–");
        let row = format!("| `{name}` | {tier} | {summary} | {origin} |");

        let runs = runs_with(Some(name));
        let detections: Vec<&&MutantOutcome> = runs.iter().filter(|run| run.has_found()).collect();
        let Some(ms) = median(detections.iter().map(|run| run.took_ms).collect()) else {
            let _ = writeln!(missed, "{row} {} |", notes.hides.unwrap_or("not known"));
            continue;
        };

        found += 1;
        if notes.is_tier_1 {
            tier_1_times_ms.push(ms);
        }
        let by = detectors(&detections);
        let hits = detections.len();
        let runs = runs.len();
        let _ = writeln!(rows, "{row} {hits} of {runs} | {by} | {} s |", seconds(ms));
    }

    let all = defects.len();
    let seeds = args.seeds;
    let time = args.time;
    let runs = time.map_or("default runs".to_owned(), |time| format!("runs of {time}"));
    let limit = if args.until_found { "up to " } else { "" };
    let mut text =
        format!("{found} of {all} defects were found, with {limit}{seeds} {runs} per defect.\n");

    let count = tier_1_times_ms.len();
    if let Some(ms) = median(tier_1_times_ms) {
        let all = defects
            .iter()
            .filter(|mutant| mutant.notes.is_tier_1)
            .count();
        let after = seconds(ms);
        let _ = writeln!(text, "Tier 1: {count} of {all}, in a median of {after} s.");
    }

    let controls = runs_with(None);
    let false_alarms = controls.iter().filter(|run| run.has_found()).count();
    let undecided_code = 2;
    let undecided = controls
        .iter()
        .filter(|run| run.exit == undecided_code)
        .count();
    let _ = writeln!(
        text,
        "Control runs without a defect: {}, of which {false_alarms} reported a violation and \
         {undecided} were undecided.",
        controls.len()
    );
    Measurement {
        figures: text,
        tables: tables(&rows, &missed),
        found,
        has_false_alarm: false_alarms > 0,
    }
}

/// Formats the tables of the defects that were `found` and `missed`, given their rows.
fn tables(found: &str, missed: &str) -> String {
    let mut tables = String::new();
    for (head, rows) in [
        (
            "| found | tier | bug | seen in | runs | detected by | median time |",
            found,
        ),
        ("| not found | tier | bug | seen in | reason |", missed),
    ] {
        if !rows.is_empty() {
            let rule = "---|".repeat(head.matches(" |").count());
            let _ = write!(tables, "\n{head}\n|{rule}\n{rows}");
        }
    }
    tables
}

/// Returns `page` with `table` between the markers. Fails if a marker is missing.
pub(super) fn placed(page: &str, table: &str) -> Result<String, String> {
    const BEGIN: &str = "<!-- mutants -->";
    const END: &str = "<!-- /mutants -->";
    let unmarked = || format!("add the marker lines `{BEGIN}` and `{END}`");
    let (before, rest) = page.split_once(BEGIN).ok_or_else(unmarked)?;
    let (_, after) = rest.split_once(END).ok_or_else(unmarked)?;
    Ok(format!("{before}{BEGIN}\n{table}\n{END}{after}"))
}

/// Lists the checks that detected a defect, each with its number of runs.
fn detectors(detections: &[&&MutantOutcome]) -> String {
    let axes: BTreeSet<&Axis> = detections.iter().flat_map(|run| &run.by).collect();
    let counted = axes.into_iter().map(|axis| {
        let count = detections
            .iter()
            .filter(|run| run.by.contains(axis))
            .count();
        format!("{axis} {count}")
    });
    counted.collect::<Vec<_>>().join(", ")
}

fn median(mut took: Vec<u64>) -> Option<u64> {
    took.sort_unstable();
    took.get(took.len() / 2).copied()
}

/// Formats `ms` as seconds with one decimal, rounded down.
fn seconds(ms: u64) -> String {
    format!("{}.{}", ms / 1000, ms % 1000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::mutants::{jobs, remaining};
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: MutantsArgs,
    }

    fn outcome(defect: Option<&str>, exit: u8, by: &[Axis], took_ms: u64) -> MutantOutcome {
        MutantOutcome {
            defect: defect.map(str::to_owned),
            seed: 1,
            black_box: false,
            time_ms: 30_000,
            exit,
            by: by.to_vec(),
            took_ms,
            summary: String::new(),
        }
    }

    fn table_of(outcomes: &[MutantOutcome], flags: &[&str]) -> Table {
        let defects = [("a", "does a"), ("b", "does b")];
        let notes = crate::target::DefectNotes {
            is_tier_1: true,
            origin: Some("x"),
            hides: Some("rare"),
        };
        let defects = defects.map(|(name, summary)| Mutant {
            name,
            summary,
            notes,
        });
        let line = Line::parse_from([&["mutants"], flags].concat());
        table(outcomes, &defects, &line.args)
    }

    #[test]
    fn defect_found_by_several_runs_counts_once() {
        let outcomes = [
            outcome(None, 0, &[], 30_000),
            outcome(Some("a"), 1, &[Axis::Consistency, Axis::Trace], 7_150),
            outcome(Some("a"), 3, &[Axis::Progress], 30_000),
            outcome(Some("b"), 2, &[], 30_000),
        ];
        let table = table_of(&outcomes, &[]);
        insta::assert_snapshot!(table.text);
        assert!(table.is_enough);
        assert!(table_of(&outcomes, &["--at-least", "50"]).is_enough);
        assert!(!table_of(&outcomes, &["--at-least", "51"]).is_enough);
    }

    #[test]
    fn update_replaces_only_the_marked_table() {
        let page = |table| format!("a\n<!-- mutants -->\n{table}\n<!-- /mutants -->\nb\n");
        assert_eq!(placed(&page("old"), "new"), Ok(page("new")));
        assert!(placed("<!-- mutants -->", "new").is_err());
    }

    #[test]
    fn false_alarm_in_a_control_run_fails() {
        let outcomes = [outcome(None, 1, &[Axis::Trace], 5)];
        assert!(!table_of(&outcomes, &[]).is_enough);
    }

    fn black_box(defect: &str, exit: u8) -> MutantOutcome {
        MutantOutcome {
            black_box: true,
            ..outcome(Some(defect), exit, &[Axis::Consistency], 9_000)
        }
    }

    #[test]
    fn black_box_figure_comes_first_and_decides() {
        let traced = outcome(Some("b"), 1, &[Axis::Trace], 2_000);
        let outcomes = [black_box("a", 1), black_box("b", 0), traced];
        let flags = ["--trace=both", "--until-found", "--at-least=51"];
        let table = table_of(&outcomes, &flags);
        insta::assert_snapshot!(table.text);
        assert!(!table.is_enough);
    }

    #[test]
    fn until_found_skips_only_the_runs_that_add_nothing() {
        let args = Line::parse_from(["mutants", "--trace=both", "--until-found", "--seeds=2"]).args;
        let jobs = jobs(&args, &["a"]);
        assert_eq!(jobs.len(), 5, "four control runs and one defect");
        let left = |done: MutantOutcome| -> Vec<(bool, u64)> {
            let runs = remaining(&jobs[4], &[done], 30_000);
            runs.iter().map(|run| (run.black_box, run.seed)).collect()
        };
        assert_eq!(left(black_box("a", 1)), []);
        assert_eq!(left(black_box("a", 0)), [(true, 2), (false, 1), (false, 2)]);
        assert_eq!(
            left(outcome(Some("a"), 1, &[Axis::Trace], 5)),
            [(true, 1), (true, 2)]
        );
    }

    #[test]
    fn every_violated_axis_is_a_detector() {
        let hit = outcome(Some("a"), 1, &[Axis::Trace, Axis::Assertions], 5);
        assert_eq!(detectors(&[&&hit]), "assertions 1, trace 1");
    }
}
