//! A verdict belongs to one build: campaigns test each build, and compare it with the last.

use crate::own_target::StarterTarget;
use crate::script::{assert_contains, assert_error, wait_until};
use crate::simulation::{EARLY_ACK, STALE_READS, simulated_ordeal};
use crate::{Finish, Results, edit, has_text, prerequisite, read, source, stderr, stdout, words};
use serde_json::Value;
use std::fs;
use std::process::{Command, Stdio};

tests! {
    replaced_server_is_tested_although_the_campaign_is_unfinished,
    build_covers_what_a_script_executes_but_not_its_log: Cluster(8),
    campaign_stops_and_names_a_file_that_changes,
    uncommitted_change_is_another_build,
    run_records_the_commit_of_its_target,
    shards_that_were_built_separately_merge,
    campaign_reports_a_new_bug_next_to_an_old_one,
    night_without_a_shard_does_not_become_the_baseline,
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

/// The variables with which a CI job that runs these tests would override the commit.
pub(crate) const COMMIT_VARIABLES: [&str; 3] = ["ORDEAL_COMMIT", "GITHUB_SHA", "CI_COMMIT_SHA"];

/// Runs git with the words of `line` in the directory `at`, and returns its output.
pub(crate) fn git(at: &std::path::Path, line: &str) -> String {
    let mut git = Command::new(prerequisite::program("git"));
    git.args(["-c", "user.name=a", "-c", "user.email=a@b.invalid"]);
    git.args(["-c", "commit.gpgsign=false"]);
    stdout(&git.args(words(line)).current_dir(at).exits(0))
}

/// Makes the campaign in `directory` look as if it had been interrupted after its last run.
pub(crate) fn mark_unfinished(directory: &std::path::Path) {
    let path = directory.join("state.json");
    let mut state: Value = serde_json::from_str(&read(&path)).unwrap();
    (state["finished"], state["is_unfinished"]) = (serde_json::json!([]), true.into());
    fs::write(&path, state.to_string()).unwrap();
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
    let reason = ["another build", &old_digest, &server];
    assert_contains(&stderr(&resume(2)), &reason);
    assert_ne!(digest(), old_digest);
    let earlier = results.at("results/campaigns/nightly/earlier/1");
    for file in ["index.html", "summary.md", "junit.xml"] {
        assert!(has_text(earlier.join(file), &old_digest), "{file}");
    }
}

fn build_covers_what_a_script_executes_but_not_its_log() {
    let starter = StarterTarget::new();
    let results = &starter.0;
    let server = results.write("installed/server.py", read(results.at("kv/server.py")));
    let log = results.write("starts.log", "");
    let root = results.at("installed").display().to_string();
    let script = format!("date >>{log}\nROOT={root}\nexec python3 \"$ROOT/server.py\" \"$@\"\n");
    results.write("kv/start.sh", script);
    let command = r#""python3", "{dir}/server.py""#;
    starter.change("target.toml", command, r#""sh", "{dir}/start.sh""#);
    let run = "nodes = 1\ntime = '1s'\nrate = 100\nnemesis = 'none'";
    let campaign = format!("seeds = 2\njobs = 1\ntargets = ['./kv']\n[run]\n{run}");
    results.write("nightly.toml", campaign);

    results.assert_no_failure("campaign nightly.toml");
    assert!(read(&log).lines().count() >= 2);

    let resume = || {
        mark_unfinished(&results.at("results/campaigns/nightly"));
        results.assert_no_failure("campaign nightly.toml --budget 0s")
    };
    fs::write(&log, "rotated").unwrap();
    assert_contains(&resume(), &["2 already finished"]);
    edit(server.as_ref(), "def apply", "# corrected\ndef apply");
    let reason = format!("changed since: {server})");
    assert_contains(&resume(), &[&reason, "0 already finished"]);
}

impl Results {
    /// Executes the words of `line`, which must pass or, on a busy machine, be undecided. Returns
    /// the progress lines.
    fn assert_no_failure(&self, line: &str) -> String {
        let output = self.ordeal(line).finish();
        assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
        stderr(&output)
    }
}

fn campaign_stops_and_names_a_file_that_changes() {
    let results = Results::new();
    results.build_kv(&[]);
    let settings = results.write("installed/kv.conf", "sync = on");
    let arguments = format!("/server', '--settings={settings}'");
    edit(&results.at("kv/target.toml"), "/server'", &arguments);
    let search = format!("budget = '5m'\njobs = 1\ntargets = ['./kv']\n[run]\n{PLAN}");
    results.write("search.toml", search);

    let mut command = results.enter(simulated_ordeal(&["campaign", "search.toml"]));
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let campaign = command.spawn().unwrap();
    let state = results.at("results/campaigns/search/state.json");
    wait_until("a run has loaded the file", || has_text(&state, &settings));
    fs::write(&settings, "sync = off").unwrap();

    let message = format!("changed during the campaign ({settings})");
    assert_error(&campaign.wait_with_output().unwrap(), 70, &[&message]);
}

fn uncommitted_change_is_another_build() {
    let results = Results::new();
    results.build_kv(&[]);
    results.write("lib/log.py", "sync = False");
    results.write("kv/known.toml", "");
    write_campaign(&results);
    for line in ["init --quiet", "add .", "commit --quiet --message=first"] {
        git(results.path(), line);
    }
    results.simulated("campaign nightly.toml", 0);

    let resume = |code| {
        mark_unfinished(&results.at("results/campaigns/nightly"));
        stderr(&results.simulated("campaign nightly.toml --budget 0s", code))
    };
    results.write("untracked.log", "started");
    results.write("kv/known.toml", "# Nothing is known.");
    assert_contains(&resume(0), &["1 already finished"]);
    results.write("lib/log.py", "sync = True");
    let reason = ["changed since: lib/log.py", "1 uncommitted file"];
    assert_contains(&resume(2), &reason);
}

fn run_records_the_commit_of_its_target() {
    let results = Results::new();
    results.build_kv(&[]);
    let git = |line| git(&results.at("kv"), line);
    git("init --quiet");
    git("commit --quiet --allow-empty --message=first");
    let commit = git("rev-parse HEAD");
    let flags = "run --target ./kv --results . --nodes 1 --nemesis none --time 1s --rate 100";
    let mut command = results.enter(simulated_ordeal(&words(flags)));
    for variable in COMMIT_VARIABLES {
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
    assert_contains(&stderr(&merged), &["note:", "digest", "differ in stamp"]);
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

/// Returns the script of the step of the GitHub template that merges the shards.
fn merge_step() -> String {
    let template = read(source("../docs/ci/github.yml"));
    let mut steps = template.split("\n      - ");
    let step = steps.find(|step| step.contains("ordeal merge")).unwrap();
    step.strip_prefix("run: |").unwrap().to_owned()
}

fn night_without_a_shard_does_not_become_the_baseline() {
    let results = Results::new();
    let settings = set_plan().replace("seed = 1\n", "");
    let matrix = format!("seeds = 1\ntargets = ['simulated']\ndefects = ['none', '{EARLY_ACK}']");
    results.write("nightly.toml", format!("{matrix}\n[run]\n{settings}"));
    results.simulated("campaign nightly.toml --shard 1/2 --results 1", 0);
    results.simulated("campaign nightly.toml --shard 2/2 --results 2", 1);

    let night = |shards: &str, code| {
        let download = format!(
            "ordeal() {{ '{}' \"$@\"; }}; rm -rf parts; mkdir parts\n\
             for shard in {shards}; do cp -r $shard/campaigns parts/$shard; done",
            env!("CARGO_BIN_EXE_ordeal")
        );
        let mut job = results.enter(Command::new(prerequisite::program("bash")));
        job.args(["-ec", &(download + &merge_step())]);
        job.env("GITHUB_STEP_SUMMARY", "/dev/null").exits(code);
        read(results.at("parts/merged/summary.md"))
    };
    night("1 2", 1);
    let incomplete = night("1", 2);
    assert_contains(&incomplete, &["not retested: lost write"]);
    assert!(!incomplete.contains("no longer seen"), "{incomplete}");
    assert_contains(&night("1 2", 1), &["recurring: lost write"]);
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
