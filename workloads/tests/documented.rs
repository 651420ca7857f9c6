//! What the manuals say of each workload stands in its file: its requests, a history that is right,
//! and one that is wrong. `INSTA_UPDATE=always` writes the manuals anew.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ordeal_checker::history::Event;
use ordeal_checker::verdict::Validity;
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::{Mix, WorkloadName, manual};
use serde_json::Value;
use std::fs;

const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/workloads.md");
const PROTOCOL: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/reference/client-protocol.md"
);

/// What stands between the comment of that name and the next.
fn is_written(path: &str, name: &str, text: &str) {
    let page = fs::read_to_string(path).unwrap();
    let (begin, end) = (format!("<!-- {name} -->\n"), "<!-- end -->");
    let (before, rest) = page.split_once(&begin).expect(name);
    let (there, after) = rest.split_once(end).expect(name);
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(path, format!("{before}{begin}{text}{end}{after}")).unwrap();
        return;
    }
    assert!(
        there == text,
        "{path} is behind the files of the workloads: `INSTA_UPDATE=always cargo test -p \
         ordeal-workloads --test documented` writes it anew"
    );
}

#[test]
fn the_manuals_say_of_each_workload_what_its_file_says() {
    is_written(MANUAL, "overview", &manual::overview());
    is_written(MANUAL, "mistakes", &manual::mistakes());
    is_written(MANUAL, "sections", &manual::sections());
    is_written(PROTOCOL, "requests", &manual::protocol());
}

#[test]
fn the_campaign_of_the_sound_node_has_every_workload() {
    let campaign: toml::Table = toml::from_str(include_str!("../../results/clean.toml")).unwrap();
    let listed = campaign["workloads"].as_array().unwrap();
    for name in WorkloadName::all().filter(|name| !name.is_mix()) {
        let is_listed = listed.iter().any(|one| one.as_str() == Some(name.as_str()));
        assert!(is_listed, "add {name} to results/clean.toml");
    }
}

/// What `ARCHITECTURE.md` shows of the smallest workload.
#[test]
fn the_smallest_workload_is_as_it_is_shown() {
    let begin = "pub(crate) const SPEC";
    let file = include_str!("../src/unique_ids.rs");
    let (_, file) = file.split_once(begin).unwrap();
    let (shown, _) = file.split_once("\n/// Is an id").unwrap();
    let page = include_str!("../../ARCHITECTURE.md");
    let (_, page) = page.split_once(&format!("```rust\n{begin}")).unwrap();
    assert_eq!(page.split_once("```").unwrap().0, shown);
}

/// The histories in the section of that name.
fn histories(name: &str) -> Vec<Vec<Event>> {
    let sections = manual::sections();
    let mut sections = sections.split("## ").skip(1);
    let section = sections.find(|section| section.lines().next() == Some(name));
    let blocks = section.unwrap().split("```json\n").skip(1);
    let lines = blocks.map(|block| block.split("\n```").next().unwrap().lines());
    let read = |line| serde_json::from_str(line).unwrap_or_else(|why| panic!("{line}: {why}"));
    lines.map(|lines| lines.map(read).collect()).collect()
}

#[test]
fn the_first_history_of_each_workload_is_right_and_the_second_is_wrong() {
    for name in WorkloadName::all() {
        let histories = histories(name.as_str());
        assert_eq!(histories.len(), 2, "{name}");
        for (events, expected) in histories.iter().zip([Validity::Valid, Validity::Invalid]) {
            let checks = name.build(5).checks().into_iter();
            let findings = checks.map(|check| {
                let judged = check.run(events, &DEFAULT_BUDGET);
                judged.unwrap_or_else(|why| panic!("{name}: {why}")).finding
            });
            let findings: Vec<_> = findings.collect();
            let worst = findings.iter().map(|finding| finding.validity).max();
            assert_eq!(worst, Some(expected), "{name}: {findings:#?}");
        }
    }
}

#[test]
fn what_a_target_is_tried_with_is_what_a_system_that_is_right_answers() {
    for name in WorkloadName::all() {
        let (load, mut held) = (name.build(5), Value::Null);
        for (request, wanted) in load.examples() {
            let answer = load.apply(&mut held, &request).unwrap();
            let is_right = match (&wanted, &answer) {
                // Others may have asked before.
                (Value::Array(wanted), Value::Array(all)) => {
                    wanted.iter().all(|one| all.contains(one))
                }
                _ => wanted == "*" || wanted == answer,
            };
            assert!(is_right, "{request}: {answer}");
            assert_eq!(request.fits(&answer), Ok(()), "{request}");
        }
        for request in load.probes(3) {
            assert!(load.apply(&mut held, &request).is_some(), "{request}");
        }
    }
}

#[test]
fn the_mixes_of_the_manual_are_mixes() {
    let manual = include_str!("../../docs/workloads.md");
    let blocks = manual.split("```toml\n").skip(1);
    let mixes = blocks.map(|block| {
        let text = block.split("\n```").next().unwrap();
        toml::from_str::<Mix>(text).unwrap_or_else(|why| panic!("{text}: {why}"))
    });
    let parts = mixes.map(|mix| mix.parts().len());
    assert_eq!(parts.collect::<Vec<_>>(), [2, 3]);
}
