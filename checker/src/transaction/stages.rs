//! Runs the stages of an analysis: internal consistency, the reads of each key, the requested
//! level, dependency cycles, and finally the other levels that no anomaly has ruled out.

use super::analysis::Analysis;
use super::describe::Describer;
use super::effort::Effort;
use super::facts::{Progress, Undecided};
use super::graph::Graph;
use super::initial_value::{self, Assumption};
use super::isolation::LevelTests;
use super::levels::Levels;
use super::log::TransactionLog;
use super::object::{ObjectHistories, ObjectHistory};
use super::violations::Violations;
use super::{Kind, Level, cycle, list, peel, register};
use crate::budget::Budget;
use crate::finding::{Names, Validity};

/// The levels that an analysis decides.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// All levels, each with its violations.
    All,
    /// One level with its violations, and then the strongest levels that hold.
    Level(Level),
    /// Only strict serializability.
    Strict,
}

impl Goal {
    /// Returns the levels whose violations are described.
    fn requested(self) -> Levels {
        match self {
            Goal::All => Levels::ALL,
            Goal::Level(level) => Levels::only(level),
            Goal::Strict => Levels::only(Level::StrictSerializable),
        }
    }

    fn tested(self) -> Levels {
        match self {
            Goal::All | Goal::Level(_) => Levels::ALL,
            Goal::Strict => self.requested(),
        }
    }
}

/// Finds the anomalies in `log`, and tries to prove each level of `goal` that they do not rule out.
pub(super) fn analyze_levels(
    log: &TransactionLog,
    names: Names<'_>,
    goal: Goal,
    budget: &Budget,
) -> Analysis {
    let effort = Effort::new(*budget);
    let (mut analysis, objects) = analyze_once(Describer { log, names }, &effort, goal);
    if !objects.all.iter().any(ObjectHistory::has_ambiguous_initial) {
        return analysis;
    }
    let analyze = |log: &TransactionLog| {
        effort.separately(u64::MAX, || {
            analyze_once(Describer { log, names }, &effort, goal).0
        })
    };
    let should_retry = |analysis: &Analysis| {
        !(analysis.undecided_levels() & goal.tested()).is_empty() && !effort.is_exhausted()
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
    goal: Goal,
) -> (Analysis, ObjectHistories<'h>) {
    let log = describer.log;
    let mut violations = Violations::new(describer, goal.requested());
    let mut objects = ObjectHistories::gather(log, effort, &mut violations);
    let is_gathered = objects.committed.len() == log.len();
    if is_gathered && !log.is_disambiguated {
        initial_value::mark(&mut objects);
    }
    let mut analysis = Analysis {
        transactions: log.len(),
        ..Analysis::default()
    };
    let mut tests = LevelTests::default();
    let progress =
        compare_reads(&mut analysis, &mut objects, effort, &mut violations).or_else(|| {
            // Every cycle violates strict serializability, so that test starts with their search.
            if let Goal::Level(level) = goal
                && level != Level::StrictSerializable
            {
                tests.test_first(&objects, level, effort, &violations);
            }
            find_cycles(&mut analysis, &objects, effort, &mut violations)
        });
    analysis.undecided = undecided(&objects, describer, effort, progress);
    analysis.holds = tests.finish(&objects, goal.tested(), effort, &mut violations);
    analysis.violated = violations.violated;
    if analysis.validity(Level::StrictSerializable) == Validity::Unknown
        && analysis.undecided.is_empty()
    {
        analysis.undecided.push(Undecided::OrderSearchIncomplete);
    }
    analysis.states = effort.states();
    analysis.violations = violations.reported;
    analysis.counts = violations.counts;
    (analysis, objects)
}

/// Compares the reads of each object. Returns the progress if the budget runs out.
fn compare_reads(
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
    None
}

/// Searches for cycles. Returns the last stage that was reached, or `None` if the dependency graph
/// was shown to be acyclic.
fn find_cycles(
    analysis: &mut Analysis,
    objects: &ObjectHistories<'_>,
    effort: &Effort,
    violations: &mut Violations,
) -> Option<Progress> {
    let keys = objects.all.len();
    let Some((remaining, edges)) = peel::peel(objects, Level::StrictSerializable, effort) else {
        return Some(Progress::Cycles { keys });
    };
    analysis.dependencies = edges;
    if !remaining.contains(&true) {
        return None;
    }
    let found = Graph::of(objects, &remaining, effort).and_then(|graph| {
        let found = cycle::find(&graph, objects, effort, violations);
        effort.release(graph.size());
        found
    });
    Some(found.map_or(Progress::Cycles { keys }, |()| Progress::ShortCycles))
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
