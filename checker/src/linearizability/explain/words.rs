//! A contradiction in words, for somebody who has never seen this tool.

mod order;

use super::diagram::diagram;
use super::width::{brief, wrapped};
use crate::history::Process;
use crate::linearizability::{
    BlockedOperation, Contradiction, EarlyOperations, OperationSummary, OrderStep, Prefix,
};

/// How many stuck operations a message names; the rest is in the data.
const NAMED_MAX: usize = 4;
/// Why one operation is wrong by itself.
const NOWHERE: &str =
    "cannot be explained: nothing that had begun by then, and did not fail, leads to it";
/// How many pairs are named that time puts in order.
const PAIRS_MAX: usize = 3;

/// How operations are named: by when they were, or where they stand in a file.
#[derive(Clone, Copy)]
pub(in crate::linearizability) struct ExplanationText<'w> {
    pub(in crate::linearizability) interval: &'w dyn Fn(&OperationSummary) -> String,
    /// What holds a state: `the object`, or `key 7`.
    pub(in crate::linearizability) holder: &'w str,
}

/// From when to when.
pub(in crate::linearizability) fn by_time(telling: &OperationSummary) -> String {
    let invoked = telling.invoked;
    match telling.returned {
        Some(returned) => format!("{invoked} to {returned}"),
        None => format!("from {invoked}, never returned"),
    }
}

impl ExplanationText<'_> {
    /// An operation as one phrase: who, what, when.
    fn phrase(self, telling: &OperationSummary) -> String {
        format!("{} ({})", name(telling), (self.interval)(telling))
    }

    /// Why nothing can follow the longest consistent order, in which some of these were put where
    /// they help most; `contradiction` where that is an order of some of so many operations.
    pub(in crate::linearizability) fn reasons(
        self,
        prefix: &Prefix,
        contradiction: Option<&Contradiction>,
        operations: usize,
    ) -> Vec<String> {
        let is_alone = contradiction.is_some_and(Contradiction::is_alone);
        let steps = contradiction.map_or(&[][..], |told| &told.steps);
        let without = contradiction.map_or("", |told| without(told, operations));
        let named = prefix.stuck.iter().take(NAMED_MAX);
        let mut reasons: Vec<String> = named
            .map(|stuck| {
                let why = if is_alone {
                    NOWHERE.to_owned()
                } else {
                    self.why(stuck, prefix, steps, without)
                };
                format!("{} {why}.", self.phrase(&stuck.telling))
            })
            .collect();
        match prefix.stuck.len().saturating_sub(NAMED_MAX) {
            0 => {}
            1 => reasons.push("1 more is stuck there.".to_owned()),
            more => reasons.push(format!("{more} more are stuck there.")),
        }
        reasons
    }

    fn why(
        self,
        stuck: &BlockedOperation,
        prefix: &Prefix,
        steps: &[OrderStep],
        without: &str,
    ) -> String {
        let (holder, holds) = (format!("{without}{}", self.holder), brief(&prefix.state));
        let is_supposed = |writer: &OperationSummary| {
            let mut helpers = steps.iter().filter(|step| !step.is_needed);
            helpers.any(|step| step.telling.operation == writer.operation)
        };
        // The last that made a difference.
        let mut changes = steps.iter().rev().filter(|step| step.state.is_some());
        match changes
            .next()
            .map(|step| &step.telling)
            .or(prefix.writer.as_ref())
        {
            // An order was found to lead on, or was not tried in time.
            _ if stuck.can_follow => "could follow, but no order was found from there".to_owned(),
            Some(writer) if is_supposed(writer) => {
                let writer = self.phrase(writer);
                format!(
                    "cannot follow: {holder} holds {holds} even with {writer} put where it helps \
                     most, whatever came of it"
                )
            }
            Some(writer) => {
                let writer = self.phrase(writer);
                format!("cannot follow: {holder} holds {holds}, since {writer}")
            }
            None => format!("cannot follow: {holder} still holds {holds}"),
        }
    }

    /// All of it: how much is needed, the drawing, the order, and what contradicts it.
    pub(in crate::linearizability) fn tell(
        self,
        object: &str,
        operations: usize,
        contradiction: &Contradiction,
    ) -> String {
        let mut text = format!("{object} is not linearizable");
        text[..1].make_ascii_uppercase();
        let culprits = self.culprits(contradiction);
        let culprits = culprits.map_or(String::new(), |culprits| format!(": {culprits}"));
        text.push_str(&format!("{culprits}.\n"));
        text.push_str(
            "There is no order of its operations, each taking effect at one moment between its \
             call and its return, that gives all of them the results that they got.\n",
        );
        if contradiction.minimal.is_empty() {
            text.push_str(&not_narrowed(&contradiction.prefix, operations));
            for reason in self.reasons(&contradiction.prefix, None, operations) {
                text.push_str(&format!("{reason}\n"));
            }
            return wrapped(&text);
        }
        text.push_str(&claim(contradiction, operations));
        let (text, story) = (
            wrapped(&text),
            wrapped(&self.story(contradiction, operations)),
        );
        format!("{text}\n{}\n{story}", diagram(contradiction))
    }

    /// What is wrong, in one line: which operations cannot be explained.
    fn culprits(self, contradiction: &Contradiction) -> Option<String> {
        let mut stuck = contradiction.prefix.stuck.iter();
        let phrase = |stuck: &BlockedOperation| self.phrase(&stuck.telling);
        match (stuck.next()?, stuck.next(), stuck.len()) {
            (one, None, _) => Some(format!("{} cannot be explained", phrase(one))),
            (one, Some(two), 0) => Some(format!(
                "{} and {} cannot both be explained",
                phrase(one),
                phrase(two)
            )),
            (one, Some(_), more) => Some(format!(
                "{} and {} others cannot all be explained",
                phrase(one),
                more + 1
            )),
        }
    }

    fn story(self, contradiction: &Contradiction, operations: usize) -> String {
        let mut text = String::new();
        if !contradiction.steps.is_empty() {
            // What the object holds is told of these alone.
            let is_alone = contradiction.steps.iter().all(|step| step.is_needed);
            let without = match operations - contradiction.minimal.len() {
                1 if is_alone => ", without the other one",
                2.. if is_alone => ", without the others",
                _ => "",
            };
            text.push_str(&format!("How far an order of these gets{without}:\n"));
        }
        text.push_str(&self.order(&contradiction.steps));
        for stuck in &contradiction.prefix.stuck {
            let (phrase, why) = (
                self.phrase(&stuck.telling),
                self.ending(contradiction, stuck),
            );
            text.push_str(&format!("  ✗  {phrase} {why}.\n"));
        }
        if let Some(pairs) = self.pairs(&contradiction.minimal) {
            let opening = if is_forced(contradiction) {
                "The order is forced"
            } else {
                "Forced by their times"
            };
            text.push_str(&format!("{opening}: {pairs}.\n"));
        }
        for early in &contradiction.early {
            text.push_str(&self.early(early));
        }
        if let Some(late) = &contradiction.late {
            let until = contradiction.until;
            let last = contradiction.minimal.iter();
            let last = last.filter(|one| one.returned.is_some_and(|returned| returned <= until));
            let last = last.max_by_key(|telling| telling.returned);
            let ended = last.map_or("later".to_owned(), |last| {
                format!("after {} had ended", name(last))
            });
            let late = self.phrase(late);
            text.push_str(&format!(
                "{late} would have explained it, had it begun earlier: it began only {ended}.\n"
            ));
        }
        text
    }

    /// What was over too early.
    fn early(self, early: &EarlyOperations) -> String {
        let before = name(&early.before);
        match early.operations.as_slice() {
            [] => String::new(),
            [one] => format!(
                "{} was over before {before} began, and does not help.\n",
                self.phrase(one)
            ),
            [one, two] => format!(
                "{} and {} were over before {before} began, and do not help.\n",
                self.phrase(one),
                self.phrase(two)
            ),
            [first, .., last] => format!(
                "{} and {} more like it, the last {}'s ({}), were over before {before} began, and \
                 do not help.\n",
                self.phrase(first),
                early.operations.len() - 1,
                last.process,
                (self.interval)(last)
            ),
        }
    }

    /// Why an operation cannot be the next one.
    fn ending(self, contradiction: &Contradiction, stuck: &BlockedOperation) -> String {
        let (holder, state) = (self.holder, brief(&contradiction.prefix.state));
        let instead = stuck.instead.as_deref().map(brief);
        let is_alone = contradiction.minimal.len() == 1 && contradiction.steps.is_empty();
        if stuck.can_follow {
            "could come next, but then the others cannot".to_owned()
        } else if is_alone && contradiction.is_whole && contradiction.early.is_empty() {
            let there = match instead {
                Some(instead) => format!("there it would {instead}"),
                None => format!("{holder} still holds {state}"),
            };
            format!(
                "cannot come first: {there}, and nothing that had begun by then, and did not fail, \
                 leads to it"
            )
        } else if let Some(instead) = instead {
            let rank = if contradiction.steps.is_empty() {
                "first"
            } else {
                "next"
            };
            format!("cannot come {rank}: there it would {instead}")
        } else if contradiction.steps.is_empty() {
            format!("cannot come first: {holder} still holds {state}")
        } else {
            format!("cannot come next: {holder} holds {state}")
        }
    }

    /// Which of these ended before which began, those that follow from others left out.
    fn pairs(self, tellings: &[OperationSummary]) -> Option<String> {
        let before = |a: &OperationSummary, b: &OperationSummary| {
            a.returned.is_some_and(|ended| ended < b.invoked)
        };
        let mut pairs = Vec::new();
        for a in tellings {
            for b in tellings.iter().filter(|b| before(a, b)) {
                let is_implied = tellings.iter().any(|mid| before(a, mid) && before(mid, b));
                if !is_implied {
                    pairs.push((a, b));
                }
                if pairs.len() > PAIRS_MAX {
                    return None;
                }
            }
        }
        let told = pairs.iter();
        // Two of one name are told by their intervals.
        let are_alike = |a: &OperationSummary, b: &OperationSummary| name(a) == name(b);
        let is_common =
            |one: &OperationSummary| tellings.iter().filter(|b| are_alike(one, b)).count() > 1;
        let word = |one: &OperationSummary| {
            if is_common(one) {
                self.phrase(one)
            } else {
                name(one)
            }
        };
        let told = told.map(|(a, b)| format!("{} ended before {} began", word(a), word(b)));
        let told: Vec<String> = told.collect();
        (!told.is_empty()).then(|| told.join("; "))
    }
}

/// What the object holds is told of few operations: says so where there are others.
fn without(contradiction: &Contradiction, operations: usize) -> &'static str {
    let helpers = contradiction.steps.iter().filter(|step| !step.is_needed);
    let told = contradiction.minimal.len() + helpers.count();
    match operations.saturating_sub(told) {
        _ if contradiction.minimal.is_empty() => "",
        0 => "",
        1 => "without the other one, ",
        _ => "without the others, ",
    }
}

/// True where each of these ended before the next one began, and no other is among them.
fn is_forced(contradiction: &Contradiction) -> bool {
    let told = &contradiction.minimal;
    let before = |a: &OperationSummary, b: &OperationSummary| {
        a.returned.is_some_and(|ended| ended < b.invoked)
    };
    let mut pairs = told.windows(2);
    contradiction.steps.iter().all(|step| step.is_needed)
        && pairs.all(|pair| before(&pair[0], &pair[1]))
}

/// `p3's read → 1`; `the first write 0` of what was before all others.
fn name(telling: &OperationSummary) -> String {
    if telling.process == Process::FIRST {
        return format!("the first {}", brief(&telling.what));
    }
    format!("{}'s {}", telling.process, brief(&telling.what))
}

fn claim(contradiction: &Contradiction, operations: usize) -> String {
    let needed = contradiction.minimal.len();
    let early: usize = contradiction.early.iter().map(|e| e.operations.len()).sum();
    let others = operations - needed - early;
    let these = match (needed, operations - needed) {
        (1, 0) => "Its one operation shows it".to_owned(),
        (2, 0) => "Its two operations show it".to_owned(),
        (needed, 0) => format!("All {needed} of its operations together show it"),
        (1, _) => format!("This one of its {operations} operations shows it"),
        (needed, _) => format!("These {needed} of its {operations} operations show it"),
    };
    let is_late = |late: &OperationSummary| {
        contradiction
            .minimal
            .iter()
            .all(|one| one.operation != late.operation)
    };
    let alone_late = others == 1 && contradiction.late.as_ref().is_some_and(is_late);
    let whatever = match others {
        0 => "",
        _ if !contradiction.is_whole => ", taken by themselves",
        1 if alone_late => "; the other one came too late to help",
        1 => "; the other one does not help, whenever it took effect and whatever came of it",
        _ => {
            "; the others that had begun by then do not help, whenever they took effect and \
             whatever came of them"
        }
    };
    let too_early = match early {
        0 => "",
        1 => "; one was over too early to help",
        _ => "; {early} were over too early to help",
    };
    let too_early = too_early.replace("{early}", &early.to_string());
    let each = match (contradiction.is_minimal, needed) {
        (_, 1) => "",
        (true, 2) => {
            " Both are needed: if either of them could have happened at any time, or not at all, \
             there would be no contradiction."
        }
        (true, _) => {
            " All of them are needed: if any one of them could have happened at any time, or not \
             at all, there would be no contradiction."
        }
        (false, _) => " Fewer may be enough: that would have taken too long to find out.",
    };
    format!("{these}{too_early}{whatever}.{each}\n")
}

/// That nobody knows which few of them show it, and how many an order explains.
fn not_narrowed(prefix: &Prefix, operations: usize) -> String {
    let known = match (prefix.order.is_empty(), prefix.left) {
        (true, _) => String::new(),
        (false, 1) => " An order explains all others.".to_owned(),
        (false, left) => format!(
            " The longest order that was found explains all but {left} of its {operations} \
             operations."
        ),
    };
    format!("Which few of them show it would have taken too long to find out.{known}\n")
}
