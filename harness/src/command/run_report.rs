//! Tells what a run found: the files for people and machines, and the last words on the terminal.

use crate::args::{RESULTS, RunArgs};
use crate::console::{print, say};
use crate::evidence::{Evidence, Rerun, RunRecord};
use crate::failure::Failure;
use crate::printable;
use crate::report::{self, FaultView, HistoryView, NodeView, RunView};
use crate::store::{HistoryError, RunFolder, StoreError, last_lines};
use crate::verdict::{Exit, Verdict};
use ordeal_nemesis::process::Death;
use ordeal_nemesis::{Effect, Node};
use std::path::Path;

/// How many lines of a node's log a report shows.
const LOG_LINES: usize = 40;

/// Writes verdict and reports into the run's folder, and the summary to the terminal; removes what
/// is of no use any more, unless it is to be kept.
///
/// # Errors
/// If a file cannot be written, or the history not be read.
pub(crate) fn publish(
    folder: &RunFolder,
    evidence: &Evidence,
    verdict: &Verdict,
    keep_data: bool,
) -> Result<(), Failure> {
    with_view(folder, evidence, verdict, |view| {
        // Before anything is written: it may make the room for that.
        folder.pack_node_data();
        let stored = store(folder, view);
        if stored.is_ok() && verdict.exit() == Exit::Valid && !keep_data {
            folder.drop_node_data()?;
        }
        // Told whatever became of the files.
        if let Err(error) = print(&report::text(view)) {
            say(format_args!(
                "ordeal: cannot write to stdout: {error}; {} has all of it",
                view.folder
            ));
        }
        Ok(stored?)
    })?
}

/// Shows a run as every form of the report has it.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn with_view<T>(
    folder: &RunFolder,
    evidence: &Evidence,
    verdict: &Verdict,
    show: impl FnOnce(&RunView<'_>) -> T,
) -> Result<T, HistoryError> {
    let record = &evidence.record;
    let faults = record.faults.iter();
    let faults = faults.map(|fault| FaultView::of(fault, record.phases.main));
    let faults: Vec<FaultView> = faults.collect();
    let nodes: Vec<NodeView> = Node::first(evidence.plan.processes())
        .map(|node| node_view(node, folder, record))
        .collect();
    let path = for_a_person(folder.path());
    let program = quoted(match record.rerun.program.as_str() {
        "" => "ordeal",
        program => program,
    });
    // The very plan, faults included.
    let plan = quoted(&format!("{path}/plan.toml"));
    let flags = record.rerun.flags.iter();
    let flags: String = flags.map(|flag| format!(" {}", quoted(flag))).collect();
    let until = report::last_instant(&faults, &evidence.cluster);
    let clients = HistoryView::of(verdict, until, || evidence.history.events())?;
    Ok(show(&RunView {
        verdict,
        clients: &clients,
        faults: &faults,
        observations: &evidence.cluster,
        clocks: &evidence.clocks,
        nodes: &nodes,
        plan: &evidence.plan.to_toml(),
        facts: &record.facts,
        folder: &path,
        program: &program,
        reproduce: &format!("{program} run {plan}{flags}"),
        steps: &evidence.steps,
    }))
}

/// Writes all that can be written: where the disk is full, a small file may find room that a large
/// one does not.
pub(super) fn store(folder: &RunFolder, view: &RunView<'_>) -> Result<(), StoreError> {
    let json = serde_json::to_vec_pretty(view.verdict).expect("a verdict is plain data");
    let files = [
        folder.write("verdict.json", &json),
        folder.write("junit.xml", report::junit(view).as_bytes()),
        folder.write("summary.md", report::markdown(view).as_bytes()),
        folder.write("report.html", report::html(view).as_bytes()),
    ];
    files.into_iter().collect()
}

/// How to call for another run like the one of this command.
pub(super) fn rerun(args: &RunArgs) -> Rerun {
    let mut flags = Vec::new();
    if args.results != Path::new(RESULTS) {
        flags.extend(["--results".to_owned(), args.results.display().to_string()]);
    }
    if args.keep_data {
        flags.push("--keep-data".to_owned());
    }
    Rerun {
        program: std::env::args().next().unwrap_or_default(),
        flags,
    }
}

/// A word as a shell takes it for one, and a terminal for text.
pub(super) fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=:,+@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    if word.contains('\n') || !printable::is_fit(word) {
        let signs = word.chars().map(|sign| match sign {
            '\'' | '\\' => format!("\\{sign}"),
            sign if sign.is_control() || !printable::is_fit(sign.encode_utf8(&mut [0; 4])) => {
                format!("\\u{:04x}", u32::from(sign))
            }
            sign => sign.to_string(),
        });
        return format!("$'{}'", signs.collect::<String>());
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Relative to where the person is, if it is below.
fn for_a_person(path: &Path) -> String {
    let here = std::env::current_dir().ok();
    let below = here.and_then(|here| path.strip_prefix(here).ok().map(Path::to_owned));
    below.as_deref().unwrap_or(path).display().to_string()
}

fn node_view(node: Node, folder: &RunFolder, record: &RunRecord) -> NodeView {
    let deaths = record.deaths.iter();
    NodeView {
        restarts: restarts(node, record),
        unplanned_deaths: deaths
            .filter(|ended| ended.death.node == node)
            .map(|ended| (ended.time, how(&ended.death)))
            .collect(),
        log_tail: last_lines(&folder.node_log(node), LOG_LINES),
        name: node.to_string(),
    }
}

/// How a node ended unasked: its status, and what it panicked with.
fn how(death: &Death) -> String {
    match &death.panic {
        Some(words) => format!("{}: {words}", death.status),
        None => death.status.clone(),
    }
}

/// How often a fault ended the node and another process took its place.
fn restarts(node: Node, record: &RunRecord) -> u64 {
    let restarted = record.faults.iter().flat_map(|fault| match &fault.effect {
        Effect::Installed(proof) => proof.restarted(),
        _ => Vec::new(),
    });
    restarted.filter(|restarted| *restarted == node).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_survives_a_shell() {
        assert_eq!(
            quoted("results/runs/x-1/plan.toml"),
            "results/runs/x-1/plan.toml"
        );
        assert_eq!(quoted("my results/ünï"), "'my results/ünï'");
        assert_eq!(quoted("it's"), r"'it'\''s'");
        assert_eq!(quoted("a\u{1b}'\n"), r"$'a\u001b\'\u000a'");
    }
}
