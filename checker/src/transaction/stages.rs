//! Runs the stages of an analysis: internal consistency, the reads of each key, dependency cycles,
//! and finally the isolation levels that no anomaly has ruled out.

use super::analysis::Analysis;
use super::describe::Describer;
use super::effort::Effort;
use super::facts::{Progress, Undecided};
use super::graph::Graph;
use super::initial_value::{self, Assumption};
use super::isolation::LevelBounds;
use super::log::TransactionLog;
use super::object::{ObjectHistories, ObjectHistory};
use super::reason::Reasons;
use super::violations::Violations;
use super::{Kind, Level, cycle, list, peel, register};
use crate::budget::Budget;
use crate::finding::{Names, Validity};

/// Finds the anomalies in `log`, and tries to prove each of `levels` that they do not rule out.
/// `levels` must be sorted, weakest first.
pub(crate) fn analyze_levels(
    log: &TransactionLog,
    names: Names<'_>,
    levels: &[Level],
    budget: &Budget,
) -> Analysis {
    let effort = Effort::new(*budget);
    let (mut analysis, objects) = analyze_once(Describer { log, names }, &effort, levels);
    if !objects.all.iter().any(ObjectHistory::has_ambiguous_initial) {
        return analysis;
    }
    let analyze = |log: &TransactionLog| analyze_once(Describer { log, names }, &effort, levels).0;
    let should_retry = |analysis: &Analysis| {
        let is_unknown = |level: &Level| analysis.validity(*level) == Validity::Unknown;
        levels.iter().any(is_unknown) && !effort.is_exhausted()
    };
    for assumption in Assumption::ALL {
        if should_retry(&analysis)
            && let Some(log) = initial_value::disambiguate(&objects, assumption)
        {
            analysis = analysis.with_levels_of(analyze(&log));
        }
    }
    if log.kind() == Kind::RwRegister && should_retry(&analysis) {
        let log = initial_value::without_ambiguous_reads(&objects);
        analysis = analysis.with_violations_of(analyze(&log));
    }
    analysis
}

/// Analyzes the log of `describer`, skipping each object in which a read may have observed either
/// the initial value or a later write of the same value.
fn analyze_once<'h>(
    describer: Describer<'h>,
    effort: &Effort,
    levels: &[Level],
) -> (Analysis, ObjectHistories<'h>) {
    let log = describer.log;
    let mut violations = Violations::new(describer);
    let mut objects = ObjectHistories::gather(log, effort, &mut violations);
    let is_gathered = objects.committed.len() == log.len();
    if is_gathered && !log.is_disambiguated() {
        initial_value::mark(&mut objects);
    }
    let mut analysis = Analysis {
        transactions: log.len(),
        ..Analysis::default()
    };
    let progress = find_anomalies(&mut analysis, &mut objects, effort, &mut violations);
    analysis.undecided = undecided(&objects, describer, effort, progress);
    let is_clean = analysis.undecided.is_empty() && violations.weakest().is_none();
    // The version order of a list is known, so an acyclic graph proves strict serializability.
    analysis.bounds = if is_clean && log.kind() == Kind::ListAppend {
        LevelBounds::STRICT
    } else {
        LevelBounds::find(&objects, levels, effort, &mut violations)
    };
    if violations.reported.is_empty()
        && analysis.validity(Level::StrictSerializable) == Validity::Unknown
        && analysis.undecided.is_empty()
    {
        analysis.undecided.push(Undecided::OrderSearchIncomplete);
    }
    analysis.states = effort.states();
    analysis.violations = violations.reported;
    analysis.counts = violations.counts;
    (analysis, objects)
}

/// Compares the reads of each object, and then searches for cycles. Returns the last stage that was
/// reached, or `None` if the dependency graph was shown to be acyclic.
fn find_anomalies(
    analysis: &mut Analysis,
    objects: &mut ObjectHistories<'_>,
    effort: &Effort,
    violations: &mut Violations,
) -> Option<Progress> {
    let (log, total) = (objects.log, objects.all.len());
    if effort.is_exhausted() {
        return Some(Progress::Transactions {
            checked: objects.committed.len(),
            total: log.len(),
        });
    }
    let compare_reads = match log.kind() {
        Kind::ListAppend => list::compare_reads,
        Kind::RwRegister => register::compare_reads,
    };
    let checkable = objects.all.iter_mut().filter(|object| !object.is_ambiguous);
    for (checked, object) in checkable.enumerate() {
        if !effort.tick() {
            return Some(Progress::Keys { checked, total });
        }
        let is_inferred = compare_reads(object, &mut objects.committed, effort, violations);
        analysis.inferred_initial_values += usize::from(is_inferred);
    }
    let interrupted = Some(Progress::Cycles { keys: total });
    let Some((remaining, dependencies)) = peel::peel(objects, Reasons::ANY, effort) else {
        return interrupted;
    };
    analysis.dependencies = dependencies;
    if !remaining.contains(&true) {
        return None;
    }
    let graph = Graph::of(objects, &remaining, effort);
    let Some(unreported) = graph.and_then(|graph| cycle::find(&graph, objects, effort, violations))
    else {
        return interrupted;
    };
    analysis.unreported_cycles = unreported;
    Some(Progress::ShortCycles)
}

/// Returns the reasons that the absence of anomalies would not prove the history valid.
fn undecided(
    objects: &ObjectHistories<'_>,
    describer: Describer<'_>,
    effort: &Effort,
    progress: Option<Progress>,
) -> Vec<Undecided> {
    let mut reasons = Vec::new();
    if let (Some(resource), Some(progress)) = (effort.exhausted(), progress) {
        reasons.push(Undecided::BudgetExhausted { resource, progress });
    }
    if let Some(index) = objects.unsupported {
        let process = describer.process(index);
        reasons.push(Undecided::UnsupportedStep { process });
    }
    let mut ambiguous = objects.all.iter().filter(|object| object.is_ambiguous);
    if let Some(first) = ambiguous.next() {
        reasons.push(Undecided::AmbiguousWrites {
            skipped: 1 + ambiguous.count(),
            keys: objects.all.len(),
            first_key: first.key(),
            involves_initial_value: first.has_ambiguous_initial(),
        });
    }
    if reasons.is_empty() && !objects.committed.contains(&true) {
        reasons.push(Undecided::NothingCommitted);
    }
    reasons
}
