//! Are transactions serializable, in an order that real time allows?
//!
//! ```text
//!   T1   append x 1 ──ww──▶ T2   append x 2         order of x, from the longest read: 1 2
//!   T3   read x [1]  ──rw──▶ T2                     T3 saw 1 and not 2: it came before T2
//!   T2   append x 2 ──wr──▶ T4   read x [1 2]
//! ```
//!
//! After Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations"
//! (VLDB 2020, section 4): every value is written once, so that reads tell who wrote what they saw
//! and, for lists, in which order. From that follow dependencies; a cycle of dependencies is an
//! anomaly, and its edges give it its name (Adya 1999). All of it is linear but the search for a
//! *short* cycle, which begins only where there is one.
//!
//! # What is promised
//!
//! [`check`] asks for an order in which the transactions could have been done one at a time, with
//! each that was acknowledged in it, none that failed, and some of those of unknown result; and in
//! which whoever was over came before whoever had not begun: *strict serializability* (Herlihy and
//! Wing 1990 for transactions; Papadimitriou 1979). [`isolation()`] asks so at every [`Level`].
//!
//! **Invalid is sound**, for every edge is implied by what was seen: each says why in its file
//! (`list.rs`, `register.rs`, `order.rs` in `transaction`). In a serial order all edges go forward,
//! so that a cycle leaves none.
//!
//! **Valid is sound too.** Of lists, where there is no cycle, take the transactions in any order
//! that all edges agree with, without those of unknown result that nobody saw. Appends to a list
//! then come in the order of its longest read, and what no read shows after them; a reader comes
//! after who appended the last that it saw, and before who appended the next. So it sees what it
//! saw. Of registers reads tell only a part of the order, and an order of all is looked for
//! (`order_search.rs`). Where neither is found within the budget, the answer is unknown.
//! (`tests/all/isolation_levels.rs` holds all of it against exhaustive search.)
//!
//! **Assumed:** lists are empty at first. What a register holds at first is told by whoever read
//! there what nobody had written, and binds. A verdict of valid that rests on it says so. Of a file
//! somebody may say both instead ([`Question::initial`](crate::judge::Question)). A read of a
//! first value that is written again condemns nothing (`first_value.rs`).
//! Nobody writes one value to one object twice: an object where that may have happened is left out,
//! and then the answer is unknown unless there is a violation elsewhere. The [`Budget`] bounds
//! bytes and time of everything: where they are spent, the answer is what is known by then. Its
//! states bound the search for short cycles, without which those told are longer, and that for an
//! order.
//!
//! # Anomalies by their names
//!
//! | kind | the cycle | rules out |
//! |---|---|---|
//! | G0 | of writes that overwrote each other (`ww`) | read uncommitted |
//! | G1c | with reads of what another wrote (`wr`) | read committed |
//! | G-single | with one read of what another overwrote (`rw`): read skew | snapshot isolation |
//! | G-nonadjacent | with several of those, none in a row: long fork | snapshot isolation |
//! | G2-item | with several of those: write skew | repeatable read |
//!
//! What rules out a level rules out all that are stronger; [`Level`] has their order. `-process` is
//! added where the cycle needs that one process did one thing after another, and `-realtime` where
//! it needs that one transaction was over before another began: those rule out nothing below strong
//! session and strict serializability. An acknowledged append that no read shows comes after all
//! that the longest read shows: a read that was asked for later and does not show it gives a
//! G-single-realtime. Without a cycle:
//!
//! | kind | what was seen | rules out |
//! |---|---|---|
//! | G1a | what a transaction wrote that certainly failed | read committed |
//! | dirty-update | the same, by a transaction that went on from it | read committed |
//! | G1b | what a transaction wrote and then overwrote or continued itself | read committed |
//! | lost-update | one version, by two who both went on to write | snapshot isolation |
//! | internal | not what the reader had read there before | snapshot isolation |
//! | internal | not what the reader had written there, or what it wrote later | read uncommitted |
//! | incompatible-order | one list, read in two orders | read uncommitted |
//! | duplicate-elements | one list, with an element in it twice | read uncommitted |
//! | garbage-read | what nobody wrote, nor can have been there at first | read uncommitted |
//!
//! Of each kind the first 16 are told and all counted; of cycles one in each strongly connected
//! component, the strongest, and the first 16 of those. A cycle of the two transactions of a
//! lost-update is not told again.
//!
//! ```
//! use ordeal_checker::budget::Budget;
//! use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
//! use ordeal_checker::transaction::{Elements, Kind, Name, Step, check};
//!
//! let (x, y) = (Name::Word("x".into()), Name::Word("y".into()));
//! let read = |list: &Name, seen: &[i64]| Step::Read(list.clone(), Some(Elements::from(seen)));
//! let writer = vec![Step::Append(x.clone(), 1), Step::Append(y.clone(), 1)];
//! let reader = vec![read(&x, &[1]), read(&y, &[])]; // half of it
//!
//! let mut history = HistoryBuilder::new();
//! for (process, steps) in [(Process(1), writer), (Process(2), reader)] {
//!     history.invoke(process, Time(10), steps.clone())?;
//!     history.complete(process, Time(20), Outcome::Ok(steps))?;
//! }
//! let verdict = check(Kind::ListAppend, &history.finish(), &Budget::default());
//! assert_eq!(verdict.violations[0].kind, "G-single");
//! assert_eq!(
//!     verdict.violations[0].message,
//!     "Read skew: one of them missed a write that it must come after.\n\
//!      T1 is p2's (read x → [1], read y → []).\n\
//!      T2 is p1's (append x 1, append y 1).\n\
//!      T1 came before T2: T1 read y as [], without the 1 that T2 appended and that no read \
//!      shows.\n\
//!      T2 came before T1: T2 appended 1 to x, and T1 read it as [1].\n\
//!      So T1 before T2 before T1: no order is like that."
//! );
//! # Ok::<(), ordeal_checker::history::MalformedHistory>(())
//! ```
//!
//! Transactions on registers whose values repeat have a search instead:
//! [`Registers`](crate::model::Registers) is a model like any other.
//!
//! *Before: [`verdict`](crate::verdict) · [contents](crate) · next: files,
//! [`format`](mod@crate::format).*

mod adjacency;
mod cycle;
mod describe;
mod edge_visitor;
mod edges;
mod effort;
mod elements;
mod first_value;
mod graph;
mod initial_contents;
mod isolation;
mod level;
mod list;
mod log;
mod object;
mod order;
mod order_search;
mod peel;
mod reason;
mod register;
mod serializability;
mod step;
mod versions;
mod violations;
mod weak_levels;

use std::collections::BTreeMap;

use crate::budget::Budget;
use crate::history::History;
use crate::verdict::Validity;
use effort::Effort;
use first_value::Assumption;
use graph::Graph;
use isolation::{LevelBounds, STATES};
use object::{ObjectHistories, ObjectHistory};
use violations::Violations;

pub(crate) use describe::TRANSACTIONS_MAX;
pub use elements::Elements;
pub(crate) use initial_contents::InitialContents;
pub use isolation::Isolation;
pub use level::Level;
pub(crate) use log::{OutcomeKind, TransactionLog};
pub use serializability::{Serializability, Violation};
pub use step::{Name, Step};
pub(crate) use step::{differs, is_bare_answer, steps_in, steps_of};

/// What transactions work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Lists that are appended to and read as a whole.
    ListAppend,
    /// Registers that are written and read.
    RwRegister,
}

/// Looks for reads that cannot be, and cycles of dependencies, within the budget.
pub fn check(
    kind: Kind,
    history: &History<Vec<Step>, Vec<Step>>,
    budget: &Budget,
) -> Serializability {
    let log = TransactionLog::of(kind, history);
    judge(&log, budget, &[Level::StrictSerializable]).verdict
}

/// The same at every isolation level.
pub fn isolation(
    kind: Kind,
    history: &History<Vec<Step>, Vec<Step>>,
    budget: &Budget,
) -> Isolation {
    isolation_of(&TransactionLog::of(kind, history), budget)
}

/// The same for transactions that were logged one by one.
pub(crate) fn isolation_of(log: &TransactionLog, budget: &Budget) -> Isolation {
    let levels = Level::ALL.map(|(_, level)| level);
    judge(log, budget, &levels)
}

/// The verdict on such transactions, at those levels that no violation rules out.
fn judge(log: &TransactionLog, budget: &Budget, levels: &[Level]) -> Isolation {
    let effort = Effort::new(*budget);
    let (mut isolation, objects) = judge_once(log, &effort, levels);
    if objects.all.iter().any(ObjectHistory::is_first_open) {
        let is_open = |isolation: &Isolation| {
            let is_unknown = |level: &Level| isolation.validity(*level) == Validity::Unknown;
            levels.iter().any(is_unknown) && !effort.is_spent()
        };
        for assumption in Assumption::ALL {
            if is_open(&isolation)
                && let Some(apart) = first_value::told_apart(&objects, assumption)
            {
                isolation = isolation.or(judge_once(&apart, &effort, levels).0);
            }
        }
        if log.kind() == Kind::RwRegister && is_open(&isolation) {
            let certain = first_value::without_ambiguous_reads(&objects);
            isolation = isolation.and(judge_once(&certain, &effort, levels).0);
        }
    }
    isolation
}

/// The same, where what may be a first value or a later one condemns nothing.
fn judge_once<'h>(
    log: &'h TransactionLog,
    effort: &Effort,
    levels: &[Level],
) -> (Isolation, ObjectHistories<'h>) {
    let mut violations = Violations::new(log);
    let mut objects = ObjectHistories::gather(log, effort, &mut violations);
    let mut verdict = Serializability {
        kind: log.kind(),
        violations: Vec::new(),
        counts: BTreeMap::new(),
        cycles_untold: 0,
        unwritten: 0,
        undecided: None,
        transactions: log.len(),
        dependencies: 0,
        states: 0,
    };
    let known = verdict.analyze(&mut objects, effort, &mut violations);
    verdict.undecided = undecided(&objects, effort, known);
    let bounds = match (&verdict.undecided, violations.weakest(), log.kind()) {
        // There is no cycle, and of lists that is enough.
        (None, None, Kind::ListAppend) => LevelBounds::STRICT,
        _ => LevelBounds::find(&objects, levels, effort, &mut violations),
    };
    if violations.reported.is_empty() && bounds.at(Level::StrictSerializable) == Validity::Unknown {
        verdict.undecided = verdict.undecided.or(Some(STATES.to_owned()));
    }
    verdict.states = effort.states();
    verdict.violations = violations.reported;
    verdict.counts = violations.counts;
    let isolation = Isolation {
        verdict,
        bounds,
        ruled_out: violations.ruled_out,
    };
    (isolation, objects)
}

/// What is known where the budget did not suffice for all.
fn undecided(
    objects: &ObjectHistories<'_>,
    effort: &Effort,
    known: Option<String>,
) -> Option<String> {
    let mut reasons = Vec::new();
    if let (Some(spent), Some(known)) = (effort.spent(), known) {
        reasons.push(format!("the budget of {spent} is spent: {known}"));
    }
    let what = objects.log.kind().objects();
    if let Some(index) = objects.foreign {
        let who = objects.log.process(index);
        reasons.push(format!(
            "a transaction of {who} has a step that is none of {what}"
        ));
    }
    let mut ambiguous = objects.all.iter().filter(|object| object.is_ambiguous);
    if let Some(first) = ambiguous.next() {
        let (count, name) = (1 + ambiguous.count(), first.name);
        let all = objects.all.len();
        let or_first = if first.is_first_open() {
            ", or once that was there at first"
        } else {
            ""
        };
        reasons.push(format!(
            "{count} of {all} {what} are not judged, the first of them {name}: a value was written \
             to it twice{or_first}, so that nobody can tell which was read"
        ));
    }
    if reasons.is_empty() && objects.log.len() > 0 && !objects.happened.contains(&true) {
        reasons.push("none of them is known to have happened".to_owned());
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

impl Kind {
    fn objects(self) -> &'static str {
        match self {
            Kind::ListAppend => "lists",
            Kind::RwRegister => "registers",
        }
    }
}

impl Serializability {
    /// Gives what is known by then where the effort was spent.
    fn analyze(
        &mut self,
        objects: &mut ObjectHistories<'_>,
        effort: &Effort,
        violations: &mut Violations,
    ) -> Option<String> {
        let (log, total) = (objects.log, objects.all.len());
        let kind = log.kind();
        let what = kind.objects();
        if effort.is_spent() {
            let looked = objects.happened.len();
            let all = self.transactions;
            return Some(format!(
                "{looked} of {all} transactions were held against themselves"
            ));
        }
        let happened = &mut objects.happened;
        let judged = objects.all.iter_mut().filter(|object| !object.is_ambiguous);
        for (count, object) in judged.enumerate() {
            if !effort.tick() {
                return Some(format!("reads of {count} of {total} {what} were compared"));
            }
            let compare_reads = match kind {
                Kind::ListAppend => list::compare_reads,
                Kind::RwRegister => register::compare_reads,
            };
            let held = compare_reads(object, happened, effort, violations);
            self.unwritten += usize::from(held);
        }
        let compared = format!("reads of all {total} {what} were compared, cycles are left open");
        let Some((left, dependencies)) = peel::peel(objects, reason::Reasons::ANY, effort) else {
            return Some(compared);
        };
        self.dependencies = dependencies;
        if !left.contains(&true) {
            return None;
        }
        let Some(graph) = Graph::of(objects, &left, effort) else {
            return Some(compared);
        };
        match cycle::find(&graph, objects, effort, violations) {
            Some(untold) => self.cycles_untold = untold,
            None => return Some(compared),
        }
        Some("there are cycles, and those told may not be the shortest".to_owned())
    }
}
