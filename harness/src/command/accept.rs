//! `ordeal accept`: adds the findings of runs to a file of known findings.
//!
//! A *finding* is a distinct violation in a run, and its *signature* identifies it across runs. An
//! *entry* of the file *covers* the findings that it matches, which then no longer fail a run.

use crate::args::AcceptArgs;
use crate::campaign::StoredCampaign;
use crate::config::schema::KNOWN_SCHEMA;
use crate::evaluate::{identify_findings, new_occurrences, open_with_findings};
use crate::evidence::{Evidence, resolve_run};
use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::known::{Date, KNOWN_FILE, KnownEntry, KnownFile, Observed, propose};
use crate::finding::signature::Signature;
use crate::output::console::{exit_after_printing, print};
use crate::output::printable;
use crate::output::shell::shell_quote;
use crate::store::{clusters, confined};
use crate::verdict::{Exit, Verdict};
use ordeal_nemesis::process::internal::split_function;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// A run that has findings.
struct FailedRun {
    evidence: Evidence,
    verdict: Verdict,
}

/// The file to which the new entries are added.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Destination {
    path: PathBuf,
    /// Whether runs of the target read the file without `--known`.
    is_automatic: bool,
}

/// Executes `ordeal accept`.
pub(crate) fn accept(args: &AcceptArgs) -> Result<Exit, Failure> {
    let today = Date::today();
    if let Some(date) = args.expires.as_ref().filter(|date| **date < today) {
        let why = format!("--expires {date} is in the past; today is {today}");
        return Err(Failure::usage(why));
    }

    let mut runs = failed_runs(args)?;
    let destination = destination(args, &runs)?;
    let path = &destination.path;
    let shown = printable::path(path);
    let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
    if directory.is_some_and(|it| !it.is_dir()) {
        let why = format!("cannot write {shown}: its directory does not exist; create it first");
        return Err(Failure::usage(why));
    }

    let mut file = match path.symlink_metadata() {
        Ok(_) => super::known::read(path)?,
        Err(_) => KnownFile::default(),
    };
    let old_length = file.text().trim_end().len();

    let mut text = String::new();
    // Add entries to `file` in memory, and describe each in `text`.
    let observed = uncovered(&mut runs, &file, args);
    for (entry, signatures) in propose(&observed, &template(args)) {
        let comment = match circumstances(&signatures) {
            Some(circumstances) => format!("{today}: seen {circumstances}"),
            None => format!("{today}: seen"),
        };
        file = (file.with(&entry, &comment))
            .map_err(|why| Failure::usage(format!("cannot accept into {shown}: {why}")))?;
        text += &describe(&entry, &signatures);
    }

    // The new entries still miss a finding if the pattern of `--log` does not match near it.
    if let Some(missed) = uncovered(&mut runs, &file, args).first() {
        let pattern = args.log.as_deref().unwrap_or_default();
        let finding = &missed.signature;
        return Err(Failure::usage(format!(
            "no node printed a line that matches {pattern:?} near the {finding}; find a line with \
             `ordeal logs`, or select other findings with --finding"
        )));
    }

    if observed.is_empty() {
        text = format!("{shown} already covers these findings\n");
    } else if args.dry_run {
        let added = file.text()[old_length..].trim_start();
        let _ = write!(text, "\nThis would be added to {shown}:\n\n{added}");
    } else {
        // `replace` would overwrite a symbolic link, so write to the file that it points to.
        let resolved = path.canonicalize().unwrap_or_else(|_| path.clone());
        confined::replace(&resolved, file.text()).map_err(Failure::writing(path))?;
        text += &closing_advice(&destination);
        if old_length == 0 {
            let schema = printable::path(&add_schema(&resolved)?);
            let _ = writeln!(text, "Also commit {schema}, with which editors check it.");
        }
    }

    text.insert_str(0, &narrowing_notes(&runs));
    Ok(exit_after_printing(print(&text), Exit::Valid))
}

/// Writes the schema to which the new `file` refers, unless its directory has one. Returns the
/// schema's path.
fn add_schema(file: &Path) -> Result<PathBuf, Failure> {
    let path = file.with_file_name(KNOWN_SCHEMA.file);
    if path.symlink_metadata().is_err() {
        confined::replace(&path, KNOWN_SCHEMA.text).map_err(Failure::writing(&path))?;
    }
    Ok(path)
}

/// Opens the runs that `args` name, with their other clusters and the runs that their campaigns
/// kept, if they have findings.
fn failed_runs(args: &AcceptArgs) -> Result<Vec<FailedRun>, Failure> {
    let mut runs = Vec::new();
    let mut opened_paths = BTreeSet::new();
    for named in &args.runs {
        let paths = if StoredCampaign::is_at(named) {
            StoredCampaign::read(named)?.runs_with_findings()
        } else {
            let others = resolve_run(named).map(|run| clusters::finished_below(&run));
            let others = others.into_iter().flatten().map(|(_, path)| path);
            [named.clone()].into_iter().chain(others).collect()
        };
        for path in paths {
            let (opened, verdict) = open_with_findings(&path)?;
            let is_new = opened_paths.insert(opened.directory.path().to_owned());
            if is_new && !verdict.findings.is_empty() {
                let evidence = opened.evidence;
                runs.push(FailedRun { evidence, verdict });
            }
        }
    }

    let findings = runs.iter().flat_map(|run| &run.verdict.findings);
    let kinds = BTreeSet::from_iter(findings.map(|finding| &finding.signature.kind));
    if kinds.is_empty() {
        let path = printable::path(&args.runs[0]);
        let why = format!("{path} has no finding to accept; name a run that found a violation");
        return Err(Failure::usage(why));
    }

    let mut wanted = args.kinds.iter();
    match wanted.find(|name| !kinds.contains(&AnomalyKind::named(name))) {
        None => Ok(runs),
        Some(name) => {
            let kinds = Vec::from_iter(kinds.iter().map(ToString::to_string)).join(", ");
            let why = format!("there is no finding {name:?}; the findings are: {kinds}");
            Err(Failure::usage(why))
        }
    }
}

/// Selects the file for the new entries: that of `--known`, or else the one next to the target.
///
/// # Errors
/// If the runs would need different files.
fn destination(args: &AcceptArgs, runs: &[FailedRun]) -> Result<Destination, Failure> {
    let destination_of = |run: &FailedRun| {
        let adjacent = super::known::file_of_run(&run.evidence);
        let path = args.known.clone().or_else(|| adjacent.clone());
        let path = path.unwrap_or_else(|| KNOWN_FILE.into());

        // Runs read a file automatically if it has the default name and is next to a `target.toml`.
        let directory = std::path::absolute(&path).ok();
        let directory = directory.and_then(|path| path.parent()?.canonicalize().ok());
        let is_beside_target =
            directory.is_some_and(|directory| directory.join("target.toml").is_file());
        let is_automatic = adjacent.as_ref() == Some(&path)
            || is_beside_target && path.file_name() == Some(KNOWN_FILE.as_ref());
        Destination { path, is_automatic }
    };

    let mut all = BTreeSet::from_iter(runs.iter().map(destination_of));
    match all.pop_first() {
        Some(only) if all.is_empty() => Ok(only),
        _ => Err(Failure::usage(
            "the runs have different targets; accept them separately, or pass --known FILE",
        )),
    }
}

/// Returns the findings of `runs` that `args` select, and that `file` does not cover. Also updates
/// each run's verdict to mark the findings that `file` covers.
fn uncovered(runs: &mut [FailedRun], file: &KnownFile, args: &AcceptArgs) -> Vec<Observed> {
    let kinds = Vec::from_iter(args.kinds.iter().map(|name| AnomalyKind::named(name)));
    let today = Date::today();
    let mut observed = Vec::new();
    for (index, FailedRun { evidence, verdict }) in runs.iter_mut().enumerate() {
        let plan = &evidence.plan;
        let mut entries = file.entries.clone();
        entries.retain(|entry| entry.applies(&plan.cluster.target, &today));
        identify_findings(verdict, evidence, &entries);

        let new = new_occurrences(verdict, evidence, &entries).into_iter();
        let selected =
            new.filter(|found| kinds.is_empty() || kinds.contains(&found.signature.kind));
        observed.extend(selected.map(|occurrence| Observed {
            run: index,
            target: plan.cluster.target.clone(),
            is_mix: plan.clients.workload.is_mix(),
            signature: occurrence.signature,
            traits: occurrence.traits,
        }));
    }
    observed
}

/// Returns an entry with the keys that all new entries share.
fn template(args: &AcceptArgs) -> KnownEntry {
    KnownEntry {
        link: args.link.clone(),
        expires: args.expires.clone(),
        log: args.log.clone(),
        // The kind is a placeholder, which `propose` replaces.
        ..KnownEntry::new(AnomalyKind::Crash, &args.reason)
    }
}

/// Lists the circumstances in which the findings with these `signatures` occurred, if any is known.
fn circumstances(signatures: &BTreeSet<Signature>) -> Option<String> {
    let mut each = Vec::from_iter(signatures.iter().map(Signature::circumstances));
    each.retain(|circumstances| !circumstances.is_empty());
    (!each.is_empty()).then(|| each.join("; ").trim_end().to_owned())
}

/// Describes a new entry for the user: where its findings were seen, and which future findings it
/// will hide. An entry without a message matches by kind, so it can hide other bugs too.
fn describe(entry: &KnownEntry, signatures: &BTreeSet<Signature>) -> String {
    let mut text = format!("{}\n", entry.kind);
    if let Some(circumstances) = circumstances(signatures) {
        let _ = writeln!(text, "  seen    {circumstances}");
    }

    let breadth = match (&entry.message, entry.workload.is_empty()) {
        (Some(_), _) => "",
        (None, true) => ", in any workload and after any fault, even if another bug causes it",
        (None, false) => ", after any fault, even if another bug causes it",
    };
    let _ = writeln!(text, "  hides   {}{breadth}", entry.scope());
    if entry.message.is_none() && !entry.kind.is_about_nodes() {
        text += "          and the later anomalies of the keys or elements that it has damaged\n";
    }
    if entry.kind == AnomalyKind::LostWrite {
        text += "          and, in a run with such a loss, other anomalies under faults whose \
                 write has vanished\n";
    }

    for line in entry.log_end.iter().flat_map(|end| end.lines()) {
        let _ = writeln!(text, "          | {}", printable::line(line));
    }

    let message = entry.message.as_deref().unwrap_or_default();
    let has_function = split_function(message).1.is_some();
    if entry.kind == AnomalyKind::Crash && entry.log.is_none() && !has_function {
        text += "  warning the entry may hide other crashes that print the same, because no\n\
                 \x20         function was recognized; narrow it with --log and a line that only \
                 this bug prints\n";
    }
    text
}

/// Returns a note for each entry that covers a finding of `runs` although its message is less exact
/// than the finding's. The note says how to make the entry match fewer findings.
fn narrowing_notes(runs: &[FailedRun]) -> String {
    let findings = runs.iter().flat_map(|run| &run.verdict.findings);
    let advice =
        findings.filter_map(|finding| finding.known.as_ref()?.narrowing(&finding.signature));
    let lines = advice.map(|advice| format!("note: {}\n", printable::line(&advice)));
    String::from_iter(BTreeSet::from_iter(lines))
}

/// Says where the entries were added, and how to apply them.
fn closing_advice(destination: &Destination) -> String {
    let path = destination.path.to_string_lossy();
    let use_it = if destination.is_automatic {
        "Runs with this --target read it; a stored plan or run needs --known.".to_owned()
    } else {
        format!("To apply it, pass --known {}.", shell_quote(&path))
    };
    format!(
        "\nAdded to {}. {use_it}\nReview and commit it. The keys `workload`, `operation`, \
         `answered_by`, `cut_off`, `cause` and `log` narrow an entry.\n",
        printable::path(&destination.path)
    )
}
