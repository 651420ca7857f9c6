//! Tests external clusters against one that consists of files, and so needs no engine.

pub(crate) mod engines;

use crate::script::{scenario, timed, wait_until};
use crate::{Finish, Results, copy_files, edit, prerequisite, stderr, stdout, transcript};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

tests! {
    commands_inject_confirm_renew_and_heal_faults: Waiting(5),
    faults_need_the_flag_in_every_command,
    each_run_needs_empty_keys_of_its_own: Waiting(5),
    heal_replays_the_undo_log_of_a_killed_run: Waiting(5),
    heal_waits_for_an_injection_that_outlives_the_run: Waiting(5),
    failing_commands_never_pass: Waiting(5),
    an_error_heals_the_active_faults: Waiting(5),
    generated_schedules_have_only_possible_faults,
    invalid_descriptions_and_plans_are_rejected,
}

/// The top-level keys of every plan.
const KEYS: &str = "workload = 'register'\nseed = 1\nrate = 50\nconcurrency = 3\n\
                    long_timeout_clients = 0\nwarm_up = '200ms'\n";

/// Returns a plan with the main phase `time` and `faults`, each with its start and duration in
/// milliseconds.
fn plan(time: &str, faults: &[(u64, u64, &str)]) -> String {
    let nemesis = if faults.is_empty() {
        "nemesis = 'none'"
    } else {
        ""
    };
    timed(&format!("{KEYS}time = '{time}'\n{nemesis}"), faults)
}

#[track_caller]
fn assert_exit(output: &Output, code: i32, message: &str) {
    let printed = transcript(output);
    assert_eq!(output.status.code(), Some(code), "{printed}");
    assert!(printed.contains(message), "no {message:?} in {printed}");
}

/// Returns the last proof of each fault that was confirmed and healed.
fn proofs(results: &Results) -> Vec<Value> {
    let events = results.json_lines("faults.jsonl").into_iter();
    let healed = events.filter(|event| event["what"] == "healed");
    healed.map(|event| event["proof"].clone()).collect()
}

/// The cluster of `tests/external/target.toml`.
struct Files(Results);

impl Files {
    /// Creates a cluster. Concurrent tests need different ports, or they wait for each other.
    fn new(port: u16) -> Self {
        prerequisite::python();
        let files = Files(Results::new());
        copy_files("tests/external", files.0.path());
        fs::create_dir(files.at("state")).unwrap();
        files.edit("STATE", files.at("state").to_str().unwrap());
        files.edit("PORT", &port.to_string());
        files.edit(":1\"", &format!(":{}\"", port + 1000));
        files
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.at(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.at(name)).unwrap_or_default()
    }

    fn edit(&self, from: &str, to: &str) {
        let text = self.read("target.toml");
        assert!(text.contains(from), "{from}");
        fs::write(self.at("target.toml"), text.replace(from, to)).unwrap();
    }

    /// Runs ordeal with `args`, and asserts its exit code and a part of its output.
    #[track_caller]
    fn expect(&self, args: &str, code: i32, message: &str) {
        assert_exit(&self.0.ordeal(args).finish(), code, message);
    }

    fn run(&self, plan: &str) -> Command {
        fs::write(self.at("input.toml"), plan).unwrap();
        let line = "run input.toml --target ./target.toml --results . --allow-faults";
        self.0.ordeal(line)
    }
}

fn commands_inject_confirm_renew_and_heal_faults() {
    let files = Files::new(1);
    // The custom fault begins only once the partition has been renewed twice.
    let renewed = "until [ $(wc -l <${{0%/*}}/renewed) -ge 2 ]; do sleep 0.1; done; touch $0";
    let marked = files.at("state/{host}.marked").display().to_string();
    files.edit(
        &format!("[\"touch\", \"{marked}"),
        &format!("['sh', '-c', '{renewed}', \"{marked}"),
    );
    fs::write(files.at("state/renewed"), "").unwrap();
    let steps = [
        "inject = 'one-way n1 n2 -> n3'",
        "inject = 'kill n3', as = 'kill'",
        "heal = 'kill'",
        "inject = 'mark n2'",
        "wait = 'ok 30'",
    ];
    let output = files.run(&(KEYS.to_owned() + &scenario(&steps))).finish();
    assert_exit(&output, 0, "kill, custom: never");
    let mut all = proofs(&files.0).into_iter();
    let partition = all.find(|it| it["kind"] == "cut").unwrap();
    assert_eq!(partition["packets"], json!({"n1 -> n3": 1, "n2 -> n3": 2}));
    assert!(files.0.has_proof("killed") && proofs(&files.0).len() == 3);
    let injected = "127.0.0.3:1001 127.0.0.1,192.0.2.2 a,b 3\n";
    assert_eq!(files.read("state/injected"), injected);
    assert!(files.read("state/renewed").starts_with("c\nc\n"));
    assert!(!files.at("state/c.down").exists() && !files.at("state/b.marked").exists());
    files.expect("heal .", 0, "nothing to heal");
}

fn faults_need_the_flag_in_every_command() {
    let files = Files::new(2);
    let campaign = "seeds = 1\n[run]\ntarget = './target.toml'";
    fs::write(files.at("campaign.toml"), campaign).unwrap();
    for command in [
        "run --target ./target.toml",
        "run --target ./target.toml --nemesis mark",
        "run --target ./target.toml --runs 2",
        "campaign campaign.toml",
    ] {
        files.expect(command, 64, "a, b, c; pass --allow-faults");
    }
    assert_eq!(fs::read_dir(files.at("state")).unwrap().count(), 0);
}

fn each_run_needs_empty_keys_of_its_own() {
    let files = Files::new(3);
    fs::write(files.at("input.toml"), plan("2s", &[])).unwrap();
    let command = "run input.toml --target ./target.toml --results .";
    files.expect(&format!("{command} --runs 2 --jobs 2"), 0, "");
    files.expect("target check ./target.toml", 0, "external");
    files.edit("\"{prefix}\"", "\"shared\", \"{prefix}\"");
    files.expect(command, 0, "all start with ordeal_");
    files.expect(command, 70, "keys are not empty");
}

fn heal_replays_the_undo_log_of_a_killed_run() {
    let files = Files::new(4);
    let faults = [(0, 200_000, "kill n1"), (0, 200_000, "custom mark n2")];
    let mut run = files.run(&plan("5m", &faults)).start();
    let (down, marked) = (files.at("state/a.down"), files.at("state/b.marked"));
    wait_until("the faults", || down.exists() && marked.exists());
    files.expect("heal .", 64, "still in progress");
    run.kill().unwrap();
    run.wait().unwrap();

    for line in ["heal .", "run runs/latest --allow-faults"] {
        let mut stranger = files.0.ordeal(line);
        stranger.env("ORDEAL_STATE_DIR", files.at("other"));
        assert_exit(&stranger.finish(), 64, "not approved");
    }
    files.expect("clean --results . --runs --keep 0", 0, "1 kept");
    let log = files.read("runs/latest/undo.jsonl");
    for (from, to) in [("\"n1\"", "\"n4\""), ("\"ordeal_", "\"ordeal_;")] {
        fs::write(files.0.latest("undo.jsonl"), log.replace(from, to)).unwrap();
        files.expect("heal .", 70, "of undo.jsonl is invalid");
        files.expect("clean --results . --runs --keep 0", 0, "1 kept");
        // The valid lines are still replayed.
        assert!(down.exists() && !marked.exists());
    }
    fs::write(files.0.latest("undo.jsonl"), log + "{\"undo\":{\"na\0\0").unwrap();
    fs::write(files.at("state/a.stuck"), "").unwrap();
    files.expect("heal .", 70, "cannot heal the kill of n1");
    assert!(down.exists() && !marked.exists());
    fs::remove_file(files.at("state/a.stuck")).unwrap();
    let healed = stdout(&files.0.exits("heal .", 0));
    assert_eq!(healed, "healed the kill of n1\n");
    assert!(!down.exists());
    files.expect("heal .", 0, "nothing to heal");
}

fn heal_waits_for_an_injection_that_outlives_the_run() {
    let files = Files::new(9);
    let slow = r#"inject = ["sh", "-c", "touch $0.begun; sleep 1; touch $0 $0.ended", "#;
    files.edit("inject = [\"touch\", ", slow);
    let mut run = files.run(&plan("5m", &[(0, 200_000, "kill n1")])).start();
    wait_until("the injection", || files.at("state/a.down.begun").exists());
    run.kill().unwrap();
    run.wait().unwrap();
    files.expect("heal .", 0, "healed the kill of n1");
    assert!(files.at("state/a.down.ended").exists() && !files.at("state/a.down").exists());
}

fn failing_commands_never_pass() {
    let files = Files::new(5);
    let run = || files.run(&plan("1s", &[(0, 300, "kill n2")])).output();
    fs::write(files.at("state/c.unreachable"), "").unwrap();
    assert_exit(&run().unwrap(), 70, "external.kill.check failed for n3");
    fs::remove_file(files.at("state/c.unreachable")).unwrap();
    files.edit("confirm = [\"test\"", "confirm = [\"ls\", \"-z\"");
    assert_exit(&run().unwrap(), 2, "it was not confirmed");
    assert!(!files.at("state/b.down").exists());
}

fn an_error_heals_the_active_faults() {
    let files = Files::new(6);
    let down = files.at("state/a.down");
    let crash = "self.status(request)\n        assert not (STATE / 'a.down').exists()";
    edit(&files.at("client.py"), "self.status(request)", crash);
    let output = files.run(&plan("5m", &[(0, 200_000, "kill n1")])).output();
    assert_exit(&output.unwrap(), 70, "AssertionError");
    assert!(files.read("runs/latest/undo.jsonl").contains("done") && !down.exists());
}

fn generated_schedules_have_only_possible_faults() {
    let files = Files::new(7);
    let faults = |flags: &str| {
        let line = format!("run --target ./target.toml --dry-run {flags}");
        let output = files.0.exits(&line, 0);
        // A schedule has a key for each fault, and a round has steps.
        let plan = stdout(&output).replace("fault = \"", "\"inject ");
        let faults = plan.split('"').filter_map(|it| it.strip_prefix("inject "));
        Vec::from_iter(faults.map(str::to_owned))
    };
    let possible = "kill crash-loop custom halves isolate one-way bridge cut";
    for nemesis in ["mixed", "swarm", "flip-flop", "partition"] {
        for seed in 1..=3 {
            let all = faults(&format!("--nemesis {nemesis} --seed {seed}"));
            let is_possible = |it: &String| possible.split(' ').any(|word| it.starts_with(word));
            assert!(!all.is_empty() && all.iter().all(is_possible), "{all:?}");
        }
    }
    let text = files.read("target.toml");
    let without =
        |table: &str| fs::write(files.at("target.toml"), text.split(table).next().unwrap());
    without("[external.partition]").unwrap();
    assert!(!faults("--seed 1").is_empty());
    without("[external.kill]").unwrap();
    assert!(faults("--seed 1").is_empty());
}

fn invalid_descriptions_and_plans_are_rejected() {
    let mut messages = String::new();
    let dry_run = "run --target ./target.toml --dry-run";
    let mut reject = |what: &str, mut command: Command| {
        messages += &format!("{what}\n  {}", stderr(&command.exits(64)));
    };
    for (from, to) in [
        (", \"{prefix}\"", ""),
        ("127.0.0.1\"", "127.0.0.1:0\""),
        ("host = \"a\"", "host = \"-oProxyCommand\""),
        ("host = \"a\"", "role = \"db\""),
        ("\"3s\"", "\"1s\""),
        ("[client]", "command = ['server']\n[client]"),
        ("[client]", "[roles.db]\n[client]"),
        ("{expiry}", "{expires}"),
        ("[client]", "options.host.default = 'x'\n[client]"),
        ("\"-f\", \"", "\"-f\", \"{prefix}"),
        (
            "[external.kill]",
            "[external.ssh]\n[external.containers]\ncommand = []\n[external.kill]",
        ),
    ] {
        let files = Files::new(8);
        files.edit(from, to);
        reject(&format!("{from:?} -> {to:?}"), files.0.ordeal(dry_run));
    }
    let files = Files::new(8);
    for flags in [
        "--nodes 5",
        "--nemesis pause",
        "--nemesis clock",
        "--disk ext4",
    ] {
        reject(flags, files.0.ordeal(&format!("{dry_run} {flags}")));
    }
    for fault in [
        "clients n1",
        "kill n1 after send",
        "kill n1 on log x",
        "stop n1",
    ] {
        reject(fault, files.run(&plan("1s", &[(0, 100, fault)])));
    }
    insta::assert_snapshot!(messages);
}
