//! Files that released versions wrote still open, with the same results.
//!
//! `../released/e5442589` holds originals from that commit: two run directories, a generated
//! target, a workload mix, a campaign file and its campaign directory. Reports, logs and node data
//! are left out, and one absolute path was made relative. Never edit or regenerate these files. The
//! run directory of f1a2ae0 is `../runs/earlier`.
//!
//! `../released/e3926801` holds, with the same omissions, a run of a target with roles, a target
//! that was converted from a compose file with its image and a plan, and a killed run of an
//! external cluster. The paths of the image and of the executable were made relative.
//!
//! `../released/aaedd0ca` holds, with the same omissions, a theme file, a run of its episode, and a
//! run without namespaces. The path of the executable was made relative.
//!
//! `../released/7bf0d584` holds, with the same omissions, a session with its `session.toml`, a run
//! of generated rounds, a run whose only violations are in the trace, and a campaign file with its
//! campaign directory, which records a build. `accept` wrote `known.toml` for the campaign, and
//! `trace-known.toml` for the trace. The paths of the executable and of one results directory were
//! made relative.
//!
//! `../released/44c04570` holds, with the same omissions, a run with the protocol events of its
//! nodes, a run with an excused exit, and a run of a target with groups. The paths of the target,
//! of Python and of one results directory were made relative.

use crate::script::assert_contains;
use crate::{Array, Finish, Results, copy_files, ordeal, prerequisite, read, stdout};
use serde_json::Value;
use std::fs;
use std::mem::discriminant;

tests! {
    stored_runs_keep_their_verdicts_and_can_be_reported,
    stored_plans_are_written_back_unchanged,
    generated_target_passes_the_client_check: Cluster(4),
    workload_file_gives_the_same_mix,
    theme_file_gives_the_same_rounds,
    targets_with_roles_and_images_give_the_same_plans,
    undo_log_of_a_killed_run_is_replayed,
    stored_campaign_is_kept_and_compared_with_the_next,
    stored_campaign_merges_and_can_be_accepted,
    stored_campaign_keeps_its_build_and_findings,
    session_file_gives_the_same_scenario,
    known_files_cover_the_same_findings,
    trace_violations_keep_their_groups,
    protocol_events_give_the_same_violation,
    changes_in_groups_reach_the_report,
}

/// The run that the campaign of 7bf0d584 kept, which lost writes.
const LOST_WRITE_RUN: &str = "campaign/cases/\
    raft-register-kill-cas_result_guessed-1-7d4574c6903b439b/runs/20270102T140345Z-raft-register-1";

/// The stored runs: their release, their directory and their exit code.
const RUNS: [(&str, &str, i32); 13] = [
    ("e5442589", "valid-run", 0),
    ("e5442589", "violated-run", 1),
    (
        "e5442589",
        "campaign/cases/raft-register-kill-cas_result_guessed-1-1c7c522cc916325f/runs/\
         20261226T040854Z-raft-register-1",
        1,
    ),
    ("e3926801", "roles-run", 1),
    ("aaedd0ca", "episode-run", 0),
    ("aaedd0ca", "unprivileged-run", 1),
    ("7bf0d584", "session-run", 0),
    ("7bf0d584", "terms-run", 0),
    ("7bf0d584", "trace-run", 1),
    ("7bf0d584", LOST_WRITE_RUN, 1),
    ("44c04570", "events-run", 1),
    ("44c04570", "excuse-run", 0),
    ("44c04570", "groups-run", 0),
];

/// A scratch copy of the originals.
struct Originals(Results);

impl Originals {
    fn copy(release: &str) -> Self {
        let directory = Results::new();
        copy_files(&format!("tests/released/{release}"), directory.path());
        Originals(directory)
    }

    /// Runs ordeal in the copy, asserts its exit code, and returns its standard output.
    #[track_caller]
    fn ordeal(&self, args: &[&str], exit_code: i32) -> String {
        let mut command = self.0.enter(ordeal(args));
        // The commands of the external cluster act on this directory.
        stdout(&command.env("FILES", self.0.at("state")).exits(exit_code))
    }

    fn read(&self, file: &str) -> String {
        read(self.0.at(file))
    }

    /// Returns the verdict that the release gave `run`, without results that were corrected.
    fn stored_verdict(&self, run: &str) -> Value {
        let text = self.read(&format!("{run}/verdict.json"));
        let mut stored: Value = serde_json::from_str(&text).unwrap();
        if run == LOST_WRITE_RUN {
            // The release blamed a kill, although the first illegal result precedes every fault.
            let finding = stored["findings"][0].as_object_mut().unwrap();
            finding.retain(|key, _| !["cause", "time", "axis"].contains(&key.as_str()));
        }
        stored
    }

    /// Runs `ordeal check` with `args`, asserts its exit code, and returns the verdict.
    #[track_caller]
    fn check(&self, args: &[&str], exit_code: i32) -> Value {
        let printed = self.ordeal(&[&["check", "--json"], args].concat(), exit_code);
        let results: Value = serde_json::from_str(&printed).unwrap();
        results[0]["verdict"].clone()
    }

    /// Moves `campaign` to where `ordeal campaign nightly.toml` looks for earlier results.
    fn install_campaign(&self) {
        let campaigns = self.0.at("results/campaigns");
        fs::create_dir_all(&campaigns).unwrap();
        fs::rename(self.0.at("campaign"), campaigns.join("nightly")).unwrap();
    }
}

/// Asserts that `new` has every key of `old`, with the same value unless it is prose or a timing.
fn assert_extends(new: &Value, old: &Value, path: &str) {
    const FREE_TO_DIFFER: [&str; 5] = ["summary", "message", "checking_ms", "ordeal", "run"];
    const BLAME: [&str; 5] = ["events", "lines", "nodes", "operations", "details"];
    match old {
        Value::Object(fields) => {
            for (key, old) in fields {
                let path = format!("{path}.{key}");
                let new = new.get(key).unwrap_or_else(|| panic!("{path} is missing"));
                // The blamed operations were corrected, so only their types are compared.
                let is_blamed = fields.get("kind").is_some_and(|it| it == "nonlinearizable");
                if is_blamed && BLAME.contains(&key.as_str()) {
                    assert_eq!(discriminant(new), discriminant(old), "{path}");
                } else if !FREE_TO_DIFFER.contains(&key.as_str()) {
                    assert_extends(new, old, &path);
                }
            }
        }
        Value::Array(items) => {
            assert_eq!(new.as_array().map(Vec::len), Some(items.len()), "{path}");
            for (index, old) in items.iter().enumerate() {
                assert_extends(&new[index], old, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(new, old, "{path}"),
    }
}

fn stored_runs_keep_their_verdicts_and_can_be_reported() {
    for (release, run, exit_code) in RUNS {
        let originals = Originals::copy(release);
        let mut stored = originals.stored_verdict(run);
        let checked = originals.check(&[run], exit_code);
        // This names the ordeal that checks, and is absent if it was built outside a repository.
        stored.as_object_mut().unwrap().remove("ordeal_commit");
        // Anomalies are now grouped by finer kinds, so only the presence of groups is compared.
        if stored.as_object_mut().unwrap().remove("groups").is_some() {
            assert!(checked["groups"][0]["kind"].is_string());
        }
        assert_extends(&checked, &stored, run);

        originals.ordeal(&["report", run], 0);
        for report in ["report.html", "summary.md", "junit.xml"] {
            let text = originals.read(&format!("{run}/{report}"));
            assert!(text.contains("register"), "{run}/{report}");
        }
        let exported = originals.ordeal(&["export", run], 0);
        let history = originals.read(&format!("{run}/history.jsonl"));
        assert!(exported.lines().count() >= history.lines().count(), "{run}");
    }
}

fn stored_plans_are_written_back_unchanged() {
    prerequisite::python();
    for (release, run, _) in RUNS {
        let originals = Originals::copy(release);
        let mut stored: toml::Table = originals.read(&format!("{run}/plan.toml")).parse().unwrap();
        // A run records the backends that it used. A dry run has not chosen them.
        stored.remove("network_used");
        stored.remove("disk_used");
        let written = originals.ordeal(&["run", run, "--dry-run"], 0);
        assert_eq!(written.parse::<toml::Table>().unwrap(), stored, "{run}");
    }
}

fn generated_target_passes_the_client_check() {
    prerequisite::python();
    Originals::copy("e5442589").ordeal(&["target", "check", "./kv"], 0);
}

fn workload_file_gives_the_same_mix() {
    let originals = Originals::copy("e5442589");
    let plan = originals.ordeal(&["run", "--workload", "mix.toml", "--dry-run"], 0);
    let plan: toml::Table = plan.parse().unwrap();
    let stored: toml::Table = originals.read("valid-run/plan.toml").parse().unwrap();
    assert_eq!(plan["mix"], stored["mix"]);
}

fn theme_file_gives_the_same_rounds() {
    let originals = Originals::copy("aaedd0ca");
    let flags = "run --dry-run --nemesis theme.toml --workload register --nodes 3 --seed 1 \
                 --time 6s";
    let plan = originals.ordeal(&crate::words(flags), 0);
    let episodes = |plan: &str| plan.parse::<toml::Table>().unwrap()["episode"].clone();
    let stored = originals.read("episode-run/plan.toml");
    assert_eq!(episodes(&plan), episodes(&stored));
}

fn stored_campaign_is_kept_and_compared_with_the_next() {
    let originals = Originals::copy("e5442589");
    let stored = originals.read("campaign/cases.jsonl");
    originals.install_campaign();
    // The release recorded no build, so its verdicts cannot stand for this one.
    let printed = originals.ordeal(&["campaign", "nightly.toml", "--budget", "0s"], 2);
    assert!(printed.contains("compared with 2 runs"), "{printed}");
    let planned = originals.read("results/campaigns/nightly/earlier/1/cases.jsonl");
    assert_eq!(planned, stored);
}

fn stored_campaign_merges_and_can_be_accepted() {
    let originals = Originals::copy("e5442589");
    originals.ordeal(&["accept", "campaign", "--reason", "old"], 0);
    assert!(originals.read("known.toml").contains("[[finding]]"));
    originals.ordeal(&["merge", "campaign"], 1);
    let page = originals.read("merged/index.html");
    assert!(page.contains("raft-register-kill-cas_result_guessed-1"));
}

fn stored_campaign_keeps_its_build_and_findings() {
    const BUILD: &str = "commit 7bf0d584, digest 7c46b99002f3";
    let originals = Originals::copy("7bf0d584");
    let journal = originals.read("campaign/journal.jsonl");

    let merged = originals.ordeal(&["merge", "campaign"], 1);
    assert_contains(&merged, &["1 violated, 1 valid", "lost write", BUILD]);

    originals.install_campaign();
    let next = originals.ordeal(&["campaign", "nightly.toml", "--budget", "0s"], 2);
    assert_contains(&next, &["compared with 2 runs", BUILD]);
    let kept = originals.read("results/campaigns/nightly/earlier/1/journal.jsonl");
    assert_eq!(kept, journal);
}

fn session_file_gives_the_same_scenario() {
    const FILE: &str = "session-run/session.toml";
    let originals = Originals::copy("7bf0d584");
    let stored: toml::Table = originals.read(FILE).parse().unwrap();

    let written = originals.ordeal(&["scenario", FILE, "--dry-run"], 0);
    assert_eq!(written.parse::<toml::Table>().unwrap(), stored);
}

fn known_files_cover_the_same_findings() {
    let originals = Originals::copy("7bf0d584");
    for (run, file, other_file) in [
        (LOST_WRITE_RUN, "known.toml", "trace-known.toml"),
        ("trace-run", "trace-known.toml", "known.toml"),
    ] {
        let stored = originals.stored_verdict(run);
        let checked = originals.check(&[run, "--known", file], 0);
        assert_eq!(checked["with_known"], "passed", "{run}");
        assert_extends(&checked["findings"], &stored["findings"], run);

        // Each entry of the file is read whole, and covers a finding.
        let known: Value = toml::from_str(&originals.read(file)).unwrap();
        let findings = checked["findings"].items();
        for entry in known["finding"].items() {
            let is_applied = findings.iter().any(|finding| finding["known"] == *entry);
            assert!(is_applied, "{file}: {entry} is not in {findings:?}");
        }

        originals.check(&[run, "--known", other_file], 1);
    }
}

fn trace_violations_keep_their_groups() {
    let originals = Originals::copy("7bf0d584");
    let stored = originals.stored_verdict("trace-run");

    let checked = originals.check(&["trace-run"], 1);
    assert_eq!(checked["trace"]["validity"], "invalid");
    assert_extends(&checked["groups"], &stored["groups"], "groups");
}

fn protocol_events_give_the_same_violation() {
    let originals = Originals::copy("44c04570");
    let stored = &originals.stored_verdict("events-run")["trace"]["findings"][0]["details"];
    let files = [1, 2, 3].map(|node| format!("events-run/nodes/n{node}/trace/events.jsonl"));
    let [n1, n2, n3] = &files;

    let printed = originals.ordeal(&["check", "--json", n1, n2, n3], 1);
    let results: Value = serde_json::from_str(&printed).unwrap();
    let lines = files.iter().map(|it| originals.read(it).lines().count());
    assert_eq!(results[0]["events"], lines.sum::<usize>());

    let checked = &results[0]["findings"][0]["details"];
    assert_eq!(checked["events"], stored["events"]);
    for key in ["invariant", "member", "line", "fact"] {
        assert_eq!(checked["first"][key], stored["first"][key], "{key}");
    }
}

fn changes_in_groups_reach_the_report() {
    let originals = Originals::copy("44c04570");
    originals.ordeal(&["report", "groups-run"], 0);
    let report = originals.read("groups-run/report.html");
    assert_contains(&report, &["group a", "leads b", "leads c"]);
}

fn targets_with_roles_and_images_give_the_same_plans() {
    prerequisite::python();
    if std::env::consts::ARCH != "x86_64" {
        prerequisite::missing("x86_64", "the stored image has this architecture");
    }
    let originals = Originals::copy("e3926801");
    let directory = format!("{}/", originals.0.path().canonicalize().unwrap().display());
    let system = |plan: &str| plan.parse::<toml::Table>().unwrap()["system"].clone();
    for (target, plan) in [
        ("./roles", "roles-run/plan.toml"),
        ("./image", "image-plan.toml"),
    ] {
        let stored = system(&originals.read(plan));
        for source in [&["--target", target][..], &[plan]] {
            let written = originals.ordeal(&[&["run", "--dry-run"], source].concat(), 0);
            let written = written.replace(&directory, "").replace("image/../", "");
            assert_eq!(system(&written), stored, "{source:?}");
        }
    }
}

fn undo_log_of_a_killed_run_is_replayed() {
    prerequisite::python();
    let originals = Originals::copy("e3926801");
    let active = ["a.down", "b.marked"].map(|name| originals.0.at("state").join(name));
    assert!(active.iter().all(|file| file.exists()));
    let healed = originals.ordeal(&["heal", "killed-run", "--yes"], 0);
    // The log's third fault was healed before the run was killed.
    assert_eq!(healed.lines().count(), 2, "{healed}");
    assert!(!active.iter().any(|file| file.exists()), "{healed}");
    let again = originals.ordeal(&["heal", "killed-run", "--yes"], 0);
    assert!(!again.contains("healed"), "{again}");
}
