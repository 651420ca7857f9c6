//! A verdict belongs to one build: campaigns test each build, and compare it with the last.

use crate::script::assert_contains;
use crate::simulation::{EARLY_ACK, STALE_READS};
use crate::{Finish, Results, has_text, read, stderr, stdout};
use serde_json::Value;
use std::process::Command;

tests! {
    replaced_server_is_tested_although_the_campaign_is_unfinished,
    run_records_the_commit_of_its_target,
    shards_that_were_built_separately_merge,
    campaign_reports_a_new_bug_next_to_an_old_one,
    regressions_run_first_on_the_current_build,
}

/// The settings of a short run that isolates the leader.
pub(crate) const PLAN: &str = "nodes = 3\nconcurrency = 3\nreaders = 3\nrate = 60\ntime = '3s'\n\
    fault = [{ id = 1, at_ms = 300, for_ms = 1500, fault = 'isolate leader' }]\n";

/// Returns [`PLAN`] for the set workload, which shows lost writes and has no readers.
pub(crate) fn set_plan() -> String {
    let plan = PLAN.replace("readers = 3\n", "");
    format!("seed = 1\nworkload = 'set'\n{plan}")
}

/// Makes the campaign in `directory` look as if it had been interrupted after its last run.
pub(crate) fn mark_unfinished(directory: &std::path::Path) {
    let path = directory.join("state.json");
    let mut state: Value = serde_json::from_str(&read(&path)).unwrap();
    (state["finished"], state["is_unfinished"]) = (serde_json::json!([]), true.into());
    std::fs::write(&path, state.to_string()).unwrap();
}

fn write_campaign(results: &Results) {
    let text = format!("seeds = 1\njobs = 1\ntargets = ['./kv']\n[run]\n{PLAN}");
    results.write("nightly.toml", text);
}

fn replaced_server_is_tested_although_the_campaign_is_unfinished() {
    let results = Results::new();
    let server = results.program("installed/server", "#!/bin/sh\nexec sleep 1000\n");
    let text = format!(
        "name = 'kv'\nworkloads = ['register']\nport = 1\ncommand = ['{server}']\n\
         [client]\nprotocol = 2\ncommand = ['true']\nreports_leader = true\n"
    );
    results.write("kv/target.toml", text);
    write_campaign(&results);
    let state = results.at("results/campaigns/nightly/state.json");
    let digest = || {
        let state: Value = serde_json::from_str(&read(&state)).unwrap();
        state["builds"]["kv"]["digest"].as_str().unwrap().to_owned()
    };
    // Without any time, a campaign can only report runs that it resumes.
    let resume = |code| {
        mark_unfinished(&results.at("results/campaigns/nightly"));
        results.simulated("campaign nightly.toml --budget 0s", code)
    };
    let first = results.simulated("campaign nightly.toml", 0);
    let old_digest = digest();
    assert_contains(&stdout(&first), &[&old_digest]);
    resume(0);
    results.program("installed/server", "#!/bin/sh\nexit 0\n");
    assert_contains(&stderr(&resume(2)), &["another build", &old_digest]);
    assert_ne!(digest(), old_digest);
    let earlier = results.at("results/campaigns/nightly/earlier/1");
    for file in ["index.html", "summary.md", "junit.xml"] {
        assert!(has_text(earlier.join(file), &old_digest), "{file}");
    }
}

fn run_records_the_commit_of_its_target() {
    let results = Results::new();
    results.build_kv(&[]);
    let git = |line: &str| {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@b.invalid"]);
        stdout(
            &git.args(line.split(' '))
                .current_dir(results.at("kv"))
                .exits(0),
        )
    };
    if Command::new("git").arg("--version").output().is_err() {
        crate::prerequisite::missing("git", "the test creates a repository");
    }
    git("init --quiet");
    git("commit --quiet --allow-empty --no-gpg-sign --message=first");
    let commit = git("rev-parse HEAD");
    let flags = "run --target ./kv --results . --nodes 1 --nemesis none --time 1s --rate 100";
    let mut command = results.enter(crate::simulation::simulated_ordeal(&crate::words(flags)));
    for variable in ["ORDEAL_COMMIT", "GITHUB_SHA", "CI_COMMIT_SHA"] {
        command.env_remove(variable);
    }
    let output = command.exits(0);
    assert_eq!(results.verdict()["build"]["commit"], commit.trim());
    let files = ["summary.md", "junit.xml", "report.html"].map(|file| results.read(file));
    for text in files.into_iter().chain([stdout(&output), stderr(&output)]) {
        assert_contains(&text, &[&commit[..12]]);
    }
    command.env("ORDEAL_COMMIT", "v2").exits(0);
    assert_eq!(results.verdict()["build"]["commit"], "v2");
}

fn shards_that_were_built_separately_merge() {
    let results = Results::new();
    for (shard, stamp) in [(1, "monday"), (2, "tuesday")] {
        let text = "name = 'kv'\nworkloads = ['register']\nport = 1\nfiles = ['stamp']\n\
            command = ['{dir}/server']\n[client]\nprotocol = 2\ncommand = ['true']\n";
        results.write(&format!("{shard}/kv/target.toml"), text);
        results.write(&format!("{shard}/kv/stamp"), stamp);
        results.program(&format!("{shard}/kv/server"), "#!/bin/sh\n");
        results.write(
            &format!("{shard}/a.toml"),
            "seeds = 2\ntargets = ['./kv']\nrun.nemesis = 'none'",
        );
        let flags = format!("--shard {shard}/2 --budget 0s --results {shard}");
        results.simulated(&format!("campaign {shard}/a.toml {flags}"), 2);
    }
    let merged = results.simulated("merge 1/campaigns/a 2/campaigns/a --into merged", 2);
    assert_contains(&stderr(&merged), &["note:", "digest"]);
}

fn campaign_reports_a_new_bug_next_to_an_old_one() {
    let results = Results::new();
    write_campaign(&results);
    let night = |defects: &[&str], flags: &str, code, expected: &[&str]| {
        results.build_kv(defects);
        let output = results.simulated(&format!("campaign nightly.toml {flags}"), code);
        assert_contains(&stdout(&output), expected);
        for file in ["index.html", "summary.md", "junit.xml"] {
            let text = read(results.at("results/campaigns/nightly").join(file));
            assert_contains(&text, expected);
        }
    };
    night(&[STALE_READS], "", 1, &["stale read"]);
    night(
        &[STALE_READS, EARLY_ACK],
        "",
        1,
        &["recurring: stale read", "new: lost write"],
    );
    night(&[STALE_READS], "", 1, &["no longer seen", "lost write"]);
    let baseline = "--baseline results/campaigns/nightly/earlier/2";
    night(
        &[STALE_READS, EARLY_ACK],
        baseline,
        1,
        &["recurring: lost write"],
    );
    results.simulated("campaign nightly.toml --baseline kv", 64);
}

fn regressions_run_first_on_the_current_build() {
    let results = Results::new();
    results.build_kv(&[EARLY_ACK]);
    results.write("plan.toml", set_plan());
    results.simulated("run plan.toml --target ./kv --results .", 1);
    results.write("suite/early-ack.toml", results.read("plan.toml"));
    let run = "run --runs 1 --seed 1 --jobs 1 --nemesis none --time 1s --rate 100 --stop-at-first";
    let campaign = |target, code| {
        let line = format!("{run} --target {target} --regressions suite");
        results.simulated(&line, code)
    };
    let journal = || read(results.at("results/campaigns/seeds-1/journal.jsonl"));
    campaign("./kv", 1);
    assert!(journal().starts_with(r#"{"case":"regression-early-ack-1""#));
    // The plan still embeds the server that has the bug.
    results.build_kv(&[]);
    campaign("./kv", 0);
    assert_eq!(journal().lines().count(), 4);
    assert_contains(
        &stderr(&campaign("simulated", 64)),
        &["early-ack.toml", "kv"],
    );
}
