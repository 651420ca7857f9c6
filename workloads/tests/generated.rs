//! Every workload against a system that is right, and against one that makes a mistake.
//!
//! The system is a plain value that does each request at one moment between its invocation and its
//! completion. Of some nobody hears whether they happened: they do at some later time, or never.
//!
//! A mistake is found on its axis, or it is none: then a search through all orders finds one in
//! which a system that is right could have answered so.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod run;
mod search;

use ordeal_checker::history::Event;
use ordeal_checker::verdict::Validity;
use ordeal_workloads::catalogue::Mistake;
use ordeal_workloads::check::{DEFAULT_BUDGET, HistoryCheck};
use ordeal_workloads::{Axis, Mix, Workload, WorkloadName};
use run::{Run, WORKERS};
use search::{Answer, Scope};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;

/// Which histories of each workload: all with `ORDEAL_SEEDS=all`, others with `ORDEAL_SEEDS=7..8`.
fn seeds() -> Range<u64> {
    let is_thorough = std::env::var("ORDEAL_SEEDS").is_ok_and(|seeds| seeds == "all");
    seeds_told().unwrap_or(0..if is_thorough { 10_000 } else { 50 })
}

fn seeds_told() -> Option<Range<u64>> {
    let told = std::env::var("ORDEAL_SEEDS").ok()?;
    let (from, to) = told.split_once("..").expect("ORDEAL_SEEDS=FROM..TO");
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// One in so many histories is searched also where that decides nothing.
const SEARCHED: usize = 10;

/// A workload, and how it is called here.
struct Subject {
    label: String,
    name: WorkloadName,
    load: Box<dyn Workload>,
}

/// Every workload, and a mix of all that can be mixed.
fn subjects() -> impl Iterator<Item = Subject> {
    let all = WorkloadName::all().map(|name| Subject {
        label: name.to_string(),
        name,
        load: name.build(WORKERS),
    });
    all.chain([Subject {
        label: "mixed of all".into(),
        name: WorkloadName::MIXED,
        load: mix_of_all().build(WORKERS),
    }])
}

fn mix_of_all() -> Mix {
    let mut mix = json!({"shares": {}, "keys": 2});
    for name in WorkloadName::all() {
        let mut more = mix.clone();
        more["shares"][name.as_str()] = json!(1);
        if serde_json::from_value::<Mix>(more.clone()).is_ok() {
            mix = more;
        }
    }
    serde_json::from_value(mix).unwrap()
}

impl Subject {
    fn run(&self, seed: u64, mistake: Option<Mistake>) -> Run<'_> {
        Run::new((self.name, &*self.load), seed, mistake)
    }

    fn judged(&self, events: &[Event]) -> Vec<(Axis, Validity, String)> {
        let checks = self.load.checks();
        checks
            .iter()
            .map(|check| judged(&**check, events))
            .collect()
    }

    fn is_flagged(&self, events: &[Event], on: Axis) -> bool {
        let checks = self.load.checks().into_iter();
        let mut checks = checks.filter(|check| check.axis() == on);
        checks.any(|check| judged(&*check, events).1 == Validity::Invalid)
    }
}

fn judged(check: &dyn Check, events: &[Event]) -> (Axis, Validity, String) {
    let judged = check.run(events, &DEFAULT_BUDGET);
    let finding = judged.expect("a history of that workload").finding;
    (check.axis(), finding.validity, finding.summary)
}

fn told(events: &[Event]) -> String {
    let lines = events
        .iter()
        .map(|event| serde_json::to_string(event).unwrap());
    lines.collect::<Vec<_>>().join("\n")
}

/// Every history is tried before a test fails: these are the first ones that are wrong.
fn assert_none(wrong: &[String]) {
    let first: Vec<&str> = wrong.iter().take(3).map(String::as_str).collect();
    assert!(
        wrong.is_empty(),
        "{} are wrong: {}",
        wrong.len(),
        first.join("\n")
    );
}

#[test]
fn a_system_that_is_right_is_never_found_wrong() {
    let mut wrong: Vec<String> = Vec::new();
    for subject in subjects() {
        let (label, mut decided, mut flagged) = (&subject.label, 0, 0);
        for seed in seeds() {
            let run = subject.run(seed, None);
            let judged = subject.judged(&run.events);
            match judged.iter().map(|(_, validity, _)| *validity).max() {
                Some(Validity::Invalid) => {
                    flagged += 1;
                    let events = told(&run.events);
                    wrong.push(format!("{label}, seed {seed}: {judged:?}\n{events}"));
                }
                worst => decided += u64::from(worst == Some(Validity::Valid)),
            }
        }
        let all = seeds().count() as u64;
        println!("{label}: {all} right histories, {flagged} flagged, {decided} found right");
        if decided * 10 <= all * 9 && seeds_told().is_none() {
            wrong.push(format!("{label}: {decided} of {all} are decided"));
        }
    }
    assert_none(&wrong);
}

/// What became of the histories in which a system makes a mistake.
#[derive(Default)]
struct Tally {
    flagged: u64,
    /// Of so many the search found an order that is right.
    harmless: u64,
    /// Of these it has not tried all orders.
    undecided: Vec<u64>,
    /// These are wrong, and were not flagged.
    missed: Vec<String>,
}

impl Subject {
    fn tally(&self, mistake: Mistake) -> Tally {
        let (label, mut tally) = (&self.label, Tally::default());
        for seed in seeds() {
            let run = self.run(seed, Some(mistake));
            let axis = run.shown_on.expect("the system has made its mistake");
            if self.is_flagged(&run.events, axis) {
                tally.flagged += 1;
                continue;
            }
            let scope = match axis {
                Axis::Consistency => Scope::Everything,
                Axis::Durability => Scope::LastAnswers,
            };
            match search::explain(&*self.load, &run.events, scope) {
                Answer::Possible => tally.harmless += 1,
                Answer::Undecided => tally.undecided.push(seed),
                Answer::Impossible => tally.missed.push(format!(
                    "{label}, seed {seed}, {mistake:?} on {axis:?}: {:?}\n{}",
                    self.judged(&run.events),
                    told(&run.events)
                )),
            }
        }
        tally
    }
}

fn each_finds(mistake: Mistake) {
    let mut wrong: Vec<String> = Vec::new();
    for subject in subjects().filter(|subject| subject.name.finds(mistake).is_some()) {
        let Tally {
            flagged,
            harmless,
            undecided,
            missed,
        } = subject.tally(mistake);
        let (label, all) = (&subject.label, seeds().count() as u64);
        println!(
            "{label}, {mistake:?}: {all} histories, {flagged} flagged, {harmless} harmless, \
             {} undecided, {} missed",
            undecided.len(),
            missed.len()
        );
        wrong.extend(missed);
        if !undecided.is_empty() {
            wrong.push(format!("{label}, {mistake:?}: {undecided:?} are undecided"));
        }
        if flagged * 10 <= all && seeds_told().is_none() {
            wrong.push(format!(
                "{label}, {mistake:?}: {flagged} of {all} are flagged"
            ));
        }
    }
    assert_none(&wrong);
}

#[test]
fn a_write_that_is_lost_is_found() {
    each_finds(Mistake::LostWrite);
}

#[test]
fn an_old_answer_is_found() {
    each_finds(Mistake::OldAnswer);
}

#[test]
fn a_node_that_lags_in_the_end_is_found() {
    each_finds(Mistake::OldLastAnswer);
}

#[test]
fn a_write_that_happens_twice_is_found() {
    each_finds(Mistake::SecondWrite);
}

/// What excuses a mistake is right itself: there is an order of each history that is right, and
/// none of one that is flagged.
#[test]
fn the_search_finds_an_order_where_there_is_one() {
    let mistakes = [
        Mistake::LostWrite,
        Mistake::OldAnswer,
        Mistake::OldLastAnswer,
        Mistake::SecondWrite,
    ];
    for subject in subjects() {
        let answer = |run: &Run<'_>, scope| search::explain(&*subject.load, &run.events, scope);
        let (label, mut flagged) = (&subject.label, 0);
        for seed in seeds().step_by(SEARCHED) {
            let right = subject.run(seed, None);
            for scope in [Scope::Everything, Scope::LastAnswers] {
                let found = answer(&right, scope);
                assert_eq!(found, Answer::Possible, "{label}, seed {seed}, {scope:?}");
            }
            for mistake in mistakes {
                if subject.name.finds(mistake).is_none() {
                    continue;
                }
                let run = subject.run(seed, Some(mistake));
                if subject.is_flagged(&run.events, run.shown_on.unwrap()) {
                    let found = answer(&run, Scope::Everything);
                    assert_eq!(
                        found,
                        Answer::Impossible,
                        "{label}, seed {seed}, {mistake:?}"
                    );
                    flagged += 1;
                }
            }
        }
        println!("{label}: of {flagged} flagged histories none has an order that is right");
    }
}

#[test]
fn of_every_request_that_changes_something_it_shows_whether_it_did() {
    let is_mix = |name: &WorkloadName| name.parts().next().is_some();
    for name in WorkloadName::all().filter(|name| !is_mix(name)) {
        let load = name.build(WORKERS);
        let mut stream = load.generator(1, 0);
        let asked = (0..100).map(|_| stream.next_request());
        let examples = load.examples().into_iter().map(|(request, _)| request);
        let changes = asked.chain(examples).filter(|request| !request.is_read());
        let changes: BTreeSet<String> = changes.map(|request| request.operation()).collect();
        let writes = load.observable_writes(0).into_iter();
        let observable: BTreeSet<String> = writes.map(|write| write.request.operation()).collect();
        assert!(!changes.is_empty());
        assert_eq!(observable, changes, "{name}");
        let mut held = Value::Null;
        for count in 0..20 {
            for write in load.observable_writes(count) {
                let before = write
                    .before
                    .iter()
                    .map(|request| load.apply(&mut held, request));
                let before: Vec<Value> = before.collect::<Option<_>>().unwrap();
                let happens = count % 3 > 0;
                let result = happens.then(|| load.apply(&mut held, &write.request).unwrap());
                assert!(write.taken.is_none() || result.is_none() || result == write.taken);
                let after = load.apply(&mut held, &write.after).unwrap();
                let told = write.has_happened(&before, &after);
                assert_eq!(told, Some(happens), "{name}, {}: {after}", write.request);
            }
        }
    }
}
