//! Tests that a violation is blamed on a smallest set of operations whose removal repairs it.

use std::fmt::Write as _;

use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};

use crate::history_file::{check_as, check_text, render, script};
use crate::support::{Random, seeds};

/// A read or a write that has its own process. `end` is `None` for an indeterminate write.
#[derive(Clone, Copy)]
struct Access {
    is_write: bool,
    value: i64,
    start: u64,
    end: Option<u64>,
}

/// Generates overlapping operations that take effect in order, and then makes `stale` reads return
/// an overwritten value. Also returns the indices of those reads.
fn generate(seed: u64, count: u64, stale: usize) -> (Vec<Access>, Vec<usize>) {
    let random = &mut Random(seed);
    let values = if random.chance(2) { 5 } else { i64::MAX };
    let (mut all, mut writes) = (Vec::new(), 0);
    for at in 0..count {
        let is_write = at < 2 || at + 2 < count && random.chance(3);
        writes += i64::from(is_write);
        let effect = 100 + 10 * at;
        let is_indeterminate = is_write && random.chance(4);
        all.push(Access {
            is_write,
            value: writes % values,
            start: effect - 1 - random.below(12),
            end: (!is_indeterminate).then(|| effect + 1 + random.below(12)),
        });
    }
    let mut planted = Vec::new();
    while planted.len() < stale {
        let at = usize::try_from(random.below(count)).unwrap();
        if all[at].is_write || planted.contains(&at) {
            continue;
        }
        let older = all[..at].iter().rev().filter(|one| one.is_write).skip(1);
        let older = older.take(1 + usize::from(random.chance(2))).last();
        all[at].value = older.unwrap().value;
        planted.push(at);
    }
    (all, planted)
}

fn is_valid_without(all: &[Access], removed: &[usize]) -> bool {
    let mut history = HistoryBuilder::new();
    for (at, one) in all.iter().enumerate() {
        let (op, ret) = if one.is_write {
            (RegisterOp::Write(one.value), RegisterRet::Written)
        } else {
            (RegisterOp::Read, RegisterRet::Value(Some(one.value)))
        };
        let outcome = match one.end {
            _ if removed.contains(&at) => Outcome::Fail(Reason::default()),
            Some(_) => Outcome::Ok(ret),
            None => Outcome::Info(Reason::default()),
        };
        let (process, end) = (Process(at as u64), one.end.unwrap_or(one.start));
        history.invoke(process, Time(one.start), op).unwrap();
        history.complete(process, Time(end), outcome).unwrap();
    }
    check(&CasRegister, &history.finish(), &Budget::default()).validity() == Validity::Valid
}

/// Checks `all` as a file, and returns the indices of the blamed operations.
fn blamed(all: &[Access]) -> Vec<usize> {
    let mut text = String::new();
    for (at, one) in all.iter().enumerate() {
        let f = if one.is_write { "write" } else { "read" };
        let end = one.end.map_or(("info", one.start + 1), |end| ("ok", end));
        for (kind, time) in [("invoke", one.start), end] {
            let fields = format!(":f :{f} :value {} :time {time}", one.value);
            writeln!(text, "{{:process {at} :type :{kind} {fields}}}").unwrap();
        }
    }
    let anomaly = check_text(&text).finding.anomalies.remove(0);
    let repair = &anomaly.details["repair"];
    assert_eq!(repair["smallest"], true, "{text}");
    let size = repair["operations"].as_array().unwrap().len();
    let index = |event: &u64| usize::try_from(event / 2).unwrap();
    anomaly.events[..size].iter().map(index).collect()
}

#[test]
fn planted_stale_read_is_blamed_if_it_is_the_only_repair() {
    let (mut histories, mut only_repair, mut planted_blamed) = (0, 0, 0);
    for seed in seeds(0..1_000) {
        // An older value is not always a violation, so generate histories until it is.
        let attempts = (0..).map(|attempt| generate(seed << 16 | attempt, 40, 1));
        let mut invalid = attempts.filter(|(all, _)| !is_valid_without(all, &[]));
        let (all, planted) = invalid.next().unwrap();
        let repairs = Vec::from_iter((0..all.len()).filter(|at| is_valid_without(&all, &[*at])));
        let blamed = blamed(&all);
        assert!(
            blamed.len() == 1 && repairs.contains(&blamed[0]),
            "seed {seed}: blamed {blamed:?}, but the repairs are {repairs:?}"
        );
        histories += 1;
        only_repair += usize::from(repairs == planted);
        planted_blamed += usize::from(blamed == planted);
    }
    println!("{histories} histories: {only_repair} with one repair, {planted_blamed} blamed right");
    assert!(only_repair > histories / 4 && planted_blamed >= only_repair);
}

#[test]
fn no_smaller_set_repairs_several_stale_reads() {
    for seed in seeds(0..300) {
        let (all, _) = generate(seed, 20, 3);
        if is_valid_without(&all, &[]) {
            continue;
        }
        let blamed = blamed(&all);
        assert!(is_valid_without(&all, &blamed), "seed {seed}");
        let pairs = (0..all.len()).flat_map(|a| (a..all.len()).map(move |b| [a, b]));
        let mut smaller = pairs.filter(|[a, b]| 1 + usize::from(a != b) < blamed.len());
        assert!(blamed.len() <= 3, "seed {seed}");
        assert!(
            !smaller.any(|set| is_valid_without(&all, &set)),
            "seed {seed}"
        );
    }
}

fn read(process: u8, value: &str) -> String {
    format!("; {process} invoke read nil; {process} ok read {value}")
}

#[test]
fn blame_leads_the_message_and_the_diagram() {
    let writes = "1 invoke write 8; 1 info write 8; 2 invoke write 9; 2 ok write 9".to_owned();
    let overwritten = "1 invoke write 8; 1 ok write 8; 2 invoke write 9; 2 ok write 9".to_owned();
    let healthy = read(5, "9") + &read(6, "9");
    let mut text = String::new();
    for (events, blamed) in [
        (writes + &read(3, "9") + &read(4, "8") + &healthy, &[6][..]),
        (overwritten.clone() + &read(3, "8") + &read(4, "8"), &[2]),
        (
            overwritten + &healthy + &read(3, "8") + &read(4, "7"),
            &[8, 10],
        ),
    ] {
        let result = check_text(&script(&events));
        let mut first = result.finding.anomalies[0].events[..blamed.len()].to_vec();
        first.sort_unstable();
        assert_eq!(first, blamed, "{events}");
        writeln!(text, "{}", render(&result)).unwrap();
    }
    insta::assert_snapshot!(text);
}

#[test]
fn initial_value_is_never_blamed() {
    let text = script(&(read(1, "nil") + &read(2, "nil"))[2..]);
    let result = check_as(&text, None, "4");
    let repair = &result.finding.anomalies[0].details["repair"]["operations"];
    assert_eq!(repair.as_array().unwrap().len(), 2, "{repair}");
}
