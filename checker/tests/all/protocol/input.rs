//! Malformed lines are errors with their place, lines that a kill cut off are not, and no input
//! causes a panic.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use ordeal_checker::protocol::{
    Checker, Field, Invariant, Kind, MalformedEvent, Need, Problem, Report, check_files,
};
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::Value;

use super::notation::after_first_commit;
use super::variants::VARIANTS;

const START: &str = r#"{"version":1,"member":"a","event":"start"}"#;
const LEADER: &str = r#"{"event":"leader","member":"a","term":1}"#;

fn read(text: &str) -> Result<Report, MalformedEvent> {
    let mut checker = Checker::new();
    let source = checker.add_source("n1");
    checker.push(source, text.as_bytes())?;
    checker.finish()
}

#[test]
fn malformed_lines_name_their_source_and_line() {
    let oversized = "x".repeat((16 << 20) + 1);
    let mut messages = String::new();
    for line in [
        "started",
        "[1]",
        r#"{"event":"leader","member":"a","term":"#,
        r#"{"event":"elected","member":"a"}"#,
        r#"{"event":"leader","member":"a"}"#,
        r#"{"event":"leader","term":1}"#,
        r#"{"event":"leader","member":"a","term":-1}"#,
        r#"{"event":"leader","member":"a","term":[1,2,3]}"#,
        r#"{"event":"leader","member":"a","term":1,"time":5}"#,
        r#"{"event":"start","member":"a","version":2,"epoch":1}"#,
        r#"{"event":"commit","member":"a","index":18446744073709551615}"#,
        r#"{"event":"log","member":"a","term":1,"from":0,"entries":[]}"#,
        &oversized,
        &LEADER.repeat(2),
        &format!("12:00 INFO {START}"),
        r#"{"event":"start","member":"a","voters":["a"]}"#,
        r#"{"event":"start","member":"a","vote":"b"}"#,
        r#"{"event":"vote","member":"a","term":1,"to":"b","index":4}"#,
        r#"{"event":"hashed","member":"a","index":4}"#,
        r#"{"event":"snapshot","member":"a","index":4,"log_term":1,"digest":7}"#,
    ] {
        let error = read(&format!("{START}\n{line}\n{LEADER}\n")).unwrap_err();
        assert_eq!((error.source.as_str(), error.line), ("n1", 2));
        messages += &format!("{error}\n");
    }
    insta::assert_snapshot!(messages);
}

#[test]
fn line_that_a_kill_cut_off_is_ignored() {
    let log = r#"{"event":"log","member":"ä","term":1,"from":1,"entries":[{"log_term":1}]}"#;
    for length in 1..log.len() {
        for next in [
            "",
            "\n",
            START,
            &format!("\n{START}"),
            r#"{"event":"wiped"}"#,
        ] {
            let mut checker = Checker::new();
            let source = checker.add_source("n1");
            for piece in [
                LEADER.as_bytes(),
                b"\n",
                &log.as_bytes()[..length],
                next.as_bytes(),
            ] {
                checker.push(source, piece).unwrap();
            }

            let events = checker.finish().unwrap().events;
            assert_eq!(events.get(&Kind::Log), None);
            assert_eq!(
                events.len(),
                1 + usize::from(next.len() > 1),
                "{length} {next}"
            );
        }
    }
}

#[test]
fn only_a_start_shows_that_a_kill_has_cut_a_line() {
    for event in [LEADER, START] {
        let without_brace = &event[..event.len() - 1];
        let error = read(&format!("{LEADER}\n{without_brace}\n{LEADER}\n")).unwrap_err();
        assert_eq!((error.line, error.problem), (2, Problem::Truncated));
    }
}

#[test]
fn start_of_another_member_does_not_excuse_a_cut_line() {
    let (cut, other_start) = (&LEADER[..20], START.replace("\"a\"", "\"b\""));
    for separator in ["", "\n", "\n{\"event\":\"damaged\"}\n"] {
        let before = format!("{START}\n{cut}{separator}{other_start}");
        let error = read(&format!("{before}\n{LEADER}\n")).unwrap_err();
        assert_eq!((error.line, error.problem), (2, Problem::Truncated));

        // A process with several members may start them in any order.
        assert!(read(&format!("{before}\n{START}\n{LEADER}\n")).is_ok());
    }
}

#[test]
fn complete_event_is_never_taken_for_a_cut_off_one() {
    let cut = &LEADER[..20];
    for text in [
        LEADER.repeat(3),
        format!("{LEADER}\r{LEADER}\r"),
        format!("{LEADER}{LEADER}{START}"),
        format!("{cut}{LEADER}{START}"),
        format!("{LEADER}{cut}"),
    ] {
        assert_eq!(read(&text).unwrap_err().problem, Problem::Joined, "{text}");
    }

    // A kill may also cut off only the line break.
    let report = read(&format!("{START}\n{LEADER}{START}\n")).unwrap();
    assert_eq!(report.events[&Kind::Leader], 1);
    assert_eq!(report.events[&Kind::Start], 2);
}

#[test]
fn prefix_is_refused_on_the_first_line_that_has_one() {
    for prefix in ["2027-01-04T10:00:00Z INFO ", "[raft] ", "{main} "] {
        for event in [START, LEADER] {
            let error = read(&format!("{prefix}{event}\n")).unwrap_err();
            assert_eq!((error.line, error.problem), (1, Problem::Prefixed));
        }
    }
}

#[test]
fn stopped_may_follow_the_line_whose_write_failed() {
    let stopped = r#"{"event":"stopped","member":"a"}"#;
    for separator in ["", "\n"] {
        let text = format!("{START}\n{}{separator}{stopped}\n", &LEADER[..20]);
        assert_eq!(read(&text).unwrap().gaps.len(), 1);
    }
}

#[test]
fn control_characters_in_names_are_escaped() {
    let leader = |name| LEADER.replace("\"a\"", name) + "\n";
    let report = read(&(leader(r#""a\n""#) + &leader(r#""b\u001b""#))).unwrap();
    let sentence = report.violations[0].to_string();
    assert!(sentence.starts_with(r"b\u001b led term 1, which a\n also led"));
}

#[test]
fn encoded_files_are_checked_and_quoted() {
    let text = format!("\u{feff}\n{LEADER}\n{}\n", LEADER.replace("\"a\"", "\"b\""));
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    gzip.write_all(text.as_bytes()).unwrap();
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();

    for bytes in [gzip.finish().unwrap(), utf16, text.into_bytes()] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(&bytes).unwrap();

        let step = &check_files(&[file.path()]).unwrap().violations[0].step;
        let quoted = Some("leader member=b term=1");
        assert_eq!((step.line, step.text.as_deref()), (3, quoted));
    }
}

#[test]
#[ignore = "slow: fills half a gigabyte with members"]
fn members_beyond_the_limit_are_refused() {
    let line = |group| format!("{{\"event\":\"start\",\"member\":1,\"group\":{group}}}\n");
    let error = read(&String::from_iter((0..1_000_000).map(line))).unwrap_err();
    assert_eq!(
        (error.line, error.problem),
        (250_001, Problem::TooManyMembers)
    );
}

#[test]
fn only_a_start_may_be_cut_off_directly_after_another_cut() {
    let (leader, start) = (&LEADER[..30], &START[..START.len() - 1]);
    assert!(read(&format!("{leader}\n{start}\n{START}\n")).is_ok());

    let error = read(&format!("{leader}\n{leader}\n")).unwrap_err();
    assert_eq!((error.line, error.problem), (1, Problem::Truncated));
}

#[test]
fn invariant_is_skipped_without_the_field_that_it_compares() {
    let applied = |fields| format!(r#"{{"event":"applied","member":"a","index":1{fields}}}"#);

    let bare = read(&applied("")).unwrap();
    assert!(!Invariant::ALL.iter().any(|it| bare.has_checked(*it)));
    assert_eq!(
        bare.missing(Invariant::SameState),
        [Need::Field(Field::State)]
    );

    let hashed = read(&applied(r#","digest":7"#)).unwrap();
    assert!(hashed.has_checked(Invariant::StateMachineSafety));
    assert!(!hashed.has_checked(Invariant::SameState));

    // A recovered term is no promise, so there is nothing to compare it with.
    let started = read(r#"{"event":"start","member":"a","term":5}"#).unwrap();
    assert!(!Invariant::ALL.iter().any(|it| started.has_checked(*it)));
}

#[test]
fn damage_applies_to_members_that_report_later() {
    let rival = LEADER.replace("\"a\"", "\"b\"");
    let text = format!("{{\"event\":\"damaged\"}}\n{LEADER}\n{rival}\n");
    for text in [text.replace('}', r#","group":1}"#), text] {
        let report = read(&text).unwrap();
        assert_eq!(report.violations, []);
        assert_eq!(report.in_doubt, [Invariant::ElectionSafety]);
    }
}

#[test]
fn files_from_other_platforms_and_languages_are_read() {
    let report = read(
        "\u{feff}{\"event\": \"applied\", \"member\": 1, \"index\": 1, \"digest\": -5}\r\n\r\n\
         {\"event\":\"applied\",\"member\":\"2\",\"index\":1,\"digest\":\"-5\",\"state\":null}\r\n\
         {\"event\":\"leader\",\"member\":\"1\",\"term\":1,\"note\":{\"any\":[]}}",
    );
    let report = report.unwrap();
    assert_eq!((report.members, report.violations.len()), (2, 0));
    assert_eq!(report.events[&Kind::Leader], 1);
}

#[test]
fn member_in_two_sources_is_an_error() {
    let mut checker = Checker::new();
    let [first, second] = ["n1", "n2"].map(|name| checker.add_source(name));
    let line = format!("{LEADER}\n");
    checker.push(first, line.as_bytes()).unwrap();

    let error = checker.push(second, line.as_bytes()).unwrap_err();
    assert_eq!(error.problem, Problem::SharedMember("n1".to_owned()));
}

#[test]
fn error_stops_only_its_own_source() {
    let mut checker = Checker::new();
    let [broken, intact] = ["n1", "n2"].map(|name| checker.add_source(name));
    let error = checker.push(broken, format!("{LEADER}\n?\n").as_bytes());
    assert_eq!(checker.push(broken, format!("{START}\n").as_bytes()), error);

    let rival = LEADER.replace("\"a\"", "\"b\"") + "\n";
    checker.push(intact, rival.as_bytes()).unwrap();
    assert_eq!(
        checker.report().violations[0].invariant,
        Invariant::ElectionSafety
    );
}

#[test]
fn manual_lists_every_kind_and_invariant() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/events.md");
    let manual = std::fs::read_to_string(path).unwrap();
    let quoted = |needs: &[Need], separator| {
        Vec::from_iter(needs.iter().map(|need| format!("`{}`", need.name()))).join(separator)
    };

    for kind in Kind::ALL {
        assert!(
            manual.contains(&format!("\n| `{}` |", kind.name())),
            "{kind:?}"
        );
    }
    for invariant in Invariant::ALL {
        let kinds = Vec::from_iter(invariant.needs().iter().copied().map(Need::Kind));
        let mut needs = vec![quoted(&kinds, ", ")];
        needs.extend(invariant.also_needs().iter().map(|it| quoted(it, " or ")));
        needs.retain(|kinds| !kinds.is_empty());
        let (name, rule, source) = (invariant.name(), invariant.rule(), invariant.source());
        let row = format!("| `{name}` | {rule} | {} | {source} |", needs.join("; "));
        assert!(manual.contains(&row), "missing row: {row}");
    }

    let example = manual
        .split("```json\n")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap();
    assert_eq!(read(example).unwrap().violations, []);
}

/// Returns all numbers in `value`.
fn numbers(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Number(_) => vec![value],
        Value::Array(items) => items.iter_mut().flat_map(numbers).collect(),
        Value::Object(fields) => fields.values_mut().flat_map(numbers).collect(),
        _ => Vec::new(),
    }
}

fn extreme() -> impl Strategy<Value = u64> {
    let largest_index = i64::MAX.cast_unsigned();
    prop_oneof![0..6_u64, Just(largest_index), Just(u64::MAX)]
}

proptest! {
    #[test]
    fn arbitrary_events_cause_no_panic(
        picks in proptest::collection::vec(any::<Index>(), 1..60),
        changes in proptest::collection::vec((any::<Index>(), extreme()), 0..20),
    ) {
        let all = VARIANTS.iter().flat_map(|(_, text)| after_first_commit(text));
        let all = Vec::from_iter(all);
        let mut events = Value::from_iter(picks.iter().map(|pick| pick.get(&all).clone()));
        for (pick, number) in changes {
            **pick.get_mut(&mut numbers(&mut events)) = number.into();
        }

        let lines = events.as_array().unwrap().iter().map(|event| format!("{event}\n"));
        match read(&String::from_iter(lines)) {
            Ok(report) => report.violations.iter().for_each(|it| assert!(it.step.line > 0)),
            Err(error) => prop_assert!(error.line <= picks.len() as u64),
        }
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic(text in r#"[{}\[\]":,\n a-z0-9]{0,200}"#) {
        if let Err(error) = read(&text) {
            prop_assert!(error.line <= text.lines().count() as u64);
        }
    }
}
