//! Sessions, and runs that pause at a violation.

use crate::leaks::{Machine, processes_of};
use crate::script::assert_contains;
use crate::simulation::simulated_ordeal;
use crate::terminal::{CTRL_C, Terminal, UP};
use crate::{Array, Finish, Results, prerequisite, read, source, stderr, stdout, words};
use serde_json::Value;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

tests! {
    saved_scenario_repeats_the_violation,
    each_line_gets_one_json_response,
    script_ends_at_its_first_error,
    script_that_cannot_finish_is_undecided,
    theme_keeps_the_names_of_the_user,
    skipped_fault_leaves_its_name_to_the_active_one,
    themes_and_repetitions_become_valid_steps,
    target_without_a_client_runs_without_a_workload,
    flags_that_cannot_work_are_refused,
    pause_keeps_the_faults_and_the_verdict,
    person_completes_mistypes_and_cancels: Cluster(8),
    script_may_have_a_byte_order_mark,
    overlong_line_gets_a_json_response,
    process_of_the_shell_job_blocks_ctrl_z: Cluster(3),
    closed_terminal_of_frozen_nodes_leaves_nothing: Cluster(6),
    python_example_works_without_namespaces: Unprivileged(5),
}

const SIMULATED: &str = "--target simulated --workload register";
const STALE_READ: &str =
    "let $old = $leader\ninject isolate $old\nwait leader is not $old\nwait 3s";

/// Pipes `lines` into a session on the simulated cluster, and asserts its exit code.
#[track_caller]
fn piped(results: &Results, flags: &str, lines: &str, code: i32) -> Output {
    let arguments = format!("session --results . --nodes 3 --seed 1 {flags}");
    let input = File::open(results.write("input", lines)).unwrap();
    let mut command = results.enter(simulated_ordeal(&words(&arguments)));
    command.stdin(input).exits(code)
}

fn responses(output: &Output) -> Vec<Value> {
    let parse = |line: &str| serde_json::from_str(line).unwrap();
    let text = stdout(output);
    text.lines().map(parse).collect()
}

fn saved_scenario_repeats_the_violation() {
    let results = Results::new();
    let flags = format!("{SIMULATED} --defect stale_reads --json");
    let lines = format!("exec client -- true\n{STALE_READ}\ncheck");
    let output = piped(&results, &flags, &lines, 1);
    assert_eq!(responses(&output)[5]["validity"], "invalid");
    assert_contains(&stderr(&output), &["VIOLATION", "\nexec ", "session.toml"]);
    assert_eq!(results.finding("scenario")["validity"], "valid");
    results.simulated("check runs/latest", 1);
    results.simulated("scenario runs/latest/session.toml", 1);
}

fn each_line_gets_one_json_response() {
    let lines = "# a comment\ninject kill n2\nwait 2s\nstatus\nlogs n1 1\ncheck\n\
                 exec $leader -- printf 'é\\177'\nquit\nstatus";
    let output = piped(&Results::new(), &format!("{SIMULATED} --json"), lines, 0);
    let [_, inject, _, status, logs, check, exec, quit] = &responses(&output)[..] else {
        panic!("{}", stdout(&output));
    };
    assert_eq!(inject["confirmed"], true);
    assert_eq!(status["nodes"][1]["state"], "down");
    assert_eq!(status["faults"].items(), ["kill n2"]);
    assert_eq!(logs["message"].as_str().unwrap().lines().count(), 1);
    assert_eq!(check["validity"], "valid");
    assert_eq!(exec["stdout"], "é\x7f");
    assert_eq!(quit["exit_code"], 0);
}

fn script_ends_at_its_first_error() {
    let cases = [
        ("injetc kill n1", "invalid", 64),
        ("inject kill n9", "invalid", 64),
        ("heal cut", "invalid", 64),
        ("exec n1 ls", "invalid", 64),
        ("exec n0 -- ls", "invalid", 64),
        ("shell n1", "invalid", 64),
        ("elect $all", "invalid", 64),
        ("{ repeat = 999, steps = ['wait 1ms'] }", "invalid", 64),
        ("wait no leader within 10ms", "missed", 2),
        ("exec client -- false", "failed", 2),
        ("expect no leader", "failed", 3),
    ];
    for (line, error, code) in cases {
        let flags = format!("{SIMULATED} --json --warm-up 0s");
        let output = piped(&Results::new(), &flags, &format!("{line}\nstatus"), code);
        let responses = responses(&output);
        assert_eq!(responses.len(), 1, "{line}");
        assert_eq!(responses[0]["error"], error, "{line}");
    }
}

fn script_that_cannot_finish_is_undecided() {
    let results = Results::new();
    piped(
        &results,
        &format!("{SIMULATED} --time 5s"),
        "wait 20s\ninject kill n1",
        2,
    );
    piped(
        &results,
        SIMULATED,
        "inject kill $all\nexec $leader -- true",
        2,
    );
}

fn theme_keeps_the_names_of_the_user() {
    let results = Results::new();
    let steps = "{ let = 'old', is = 'n1' }, 'inject pause $old'";
    results.write(
        "a.toml",
        format!("name = 'a'\nsummary = 'a'\nrounds = 1\nsteps = [{steps}]"),
    );
    piped(
        &results,
        SIMULATED,
        "let $old = n2\nplay a.toml\ninject kill $old\nexpect down n2",
        0,
    );
}

fn skipped_fault_leaves_its_name_to_the_active_one() {
    let results = Results::new();
    let arguments = format!("session --results . --nodes 3 --seed 1 {SIMULATED}");
    let mut terminal = Terminal::start(results.enter(simulated_ordeal(&words(&arguments))));
    terminal.expect("ready");
    terminal.enter("inject kill n1 as a", "confirmed");
    terminal.enter("inject kill n1 as a", "error");
    terminal.enter("heal a", "healed");
    terminal.enter("status", "no active faults");
    terminal.enter("quit", "session.toml");
}

fn themes_and_repetitions_become_valid_steps() {
    let results = Results::new();
    let steps = "'inject pause $follower as nap', 'wait ok 5', 'heal earlier'";
    let theme = format!("name = 'naps'\nsummary = 'a'\nrounds = 3\nsteps = [{steps}]");
    results.write("naps.toml", theme);
    let lines = "play naps.toml\nplay naps.toml\n\
                 { repeat = 2, steps = ['inject pause n1 as nap', 'heal nap'] }";
    piped(&results, SIMULATED, lines, 0);
    assert_eq!(results.json("course.json")["faults"].items().len(), 4);
    results.simulated("scenario runs/latest/session.toml --dry-run", 0);
}

fn target_without_a_client_runs_without_a_workload() {
    let results = Results::new();
    results.description("name = 'kv'\nport = 1\ncommand = ['true']");
    let flags = "--target ./described --workload none";
    piped(&results, flags, "inject kill n1", 0);
    assert_eq!(
        results.finding("no_history")["details"]["type"],
        "no_workload"
    );
    results.simulated("check runs/latest", 0);
    results.simulated("scenario runs/latest/session.toml", 0);
    piped(&results, flags, "wait ok 1", 64);
    piped(&results, flags, "write 1 at n1", 64);
    results.exits("run --target ./described", 64);
}

fn flags_that_cannot_work_are_refused() {
    let results = Results::new();
    for (line, named) in [
        ("run --pause-on-violation", "terminal"),
        ("run --pause-on-violation --runs 2", "--runs"),
        ("run --workload none", "session"),
        ("session --nemesis kill", "--nemesis"),
        ("session --runs 2", "--runs"),
    ] {
        assert_contains(&stderr(&results.exits(line, 64)), &[named]);
    }
    assert!(!results.at("results").exists());
}

fn pause_keeps_the_faults_and_the_verdict() {
    let results = Results::new();
    let plan = "nodes = 3\nseed = 1\nrate = 60\ndefects = ['stale_reads']\nrecovery_bound = '3s'\n\
                [scenario]\nname = 'a'\nsummary = 'a'\n\
                step = ['inject isolate $leader for 5s', 'expect answers $all for 5s']";
    results.write("stale.toml", plan);
    results.simulated(&format!("run stale.toml --results . {SIMULATED}"), 1);

    let replay = simulated_ordeal(&words("replay runs/latest --pause-on-violation"));
    let mut terminal = Terminal::start(results.enter(replay));
    terminal.expect("frozen");
    terminal.enter("heal all", "error");
    // Each check takes simulated time. Together they outlast the fault and the recovery bound.
    for _ in 0..25 {
        terminal.enter("check", "VIOLATION");
    }
    terminal.enter("status", "active faults: isolate");
    terminal.enter("continue", "healed");
    assert_eq!(terminal.exit_code(), Some(1));

    let name = results.verdict()["run"].as_str().unwrap().to_owned();
    let file = results.at(&format!("results/replays/{name}/runs/latest/verdict.json"));
    let paused: Value = serde_json::from_str(&read(file)).unwrap();
    for axis in ["consistency", "durability", "progress"] {
        assert_eq!(
            paused[axis]["validity"],
            results.verdict()[axis]["validity"]
        );
    }
}

/// Starts a session on three bundled nodes.
fn on_terminal(results: &Results, flags: &str) -> Terminal {
    let line = format!("session --nodes 3 --seed 1 --workload register --rate 60 {flags}");
    let mut command = results.ordeal(&line);
    command
        .env("SHELL", "sh")
        .arg("--results")
        .arg(results.path());
    let mut terminal = Terminal::start(command);
    terminal.expect("ready");
    terminal
}

fn person_completes_mistypes_and_cancels() {
    let results = Results::new();
    let mut terminal = on_terminal(&results, "");
    terminal.enter("stauts", "status?");
    terminal.enter("stat\t", "ok/s");
    terminal.enter(UP, "ok/s");
    terminal.enter("let $old = $leader", "$old is n");
    terminal.enter("inj\tiso\t$ol\t", "confirmed");
    terminal.enter("wait leader is not $old within 1m", "is the leader");
    terminal.enter("exec n1 -- pwd", "nodes/n1");
    terminal.enter("shell n2", "\n");
    terminal.press("pwd; exit\n");
    terminal.expect("nodes/n2");
    terminal.enter("{ repeat = 2, steps = ['wait 60s'] }", "wait 1m");
    terminal.press(CTRL_C);
    terminal.expect("interrupted after");
    terminal.expect("> ");
    terminal.press(&format!("inject kill all{CTRL_C}"));
    terminal.expect("Ctrl-C again");
    terminal.enter("wait ok 50 within 1m", "succeeded");
    terminal.enter("heal all", "healed after");
    terminal.enter("quit", "session.toml");
    assert_eq!(terminal.exit_code(), Some(0), "{:#}", results.verdict());
    assert_eq!(results.json("course.json")["faults"].items().len(), 1);
}

fn script_may_have_a_byte_order_mark() {
    let lines = "\u{feff}inject kill n1\r\nheal all\r\n";
    piped(&Results::new(), SIMULATED, lines, 0);
}

fn overlong_line_gets_a_json_response() {
    let flags = format!("{SIMULATED} --json");
    let output = piped(&Results::new(), &flags, &"x".repeat(65 << 10), 64);
    let is_refusal = |response: &Value| response.to_string().contains("65536 bytes");
    assert!(responses(&output).iter().any(is_refusal), "{output:?}");
}

/// The kernel would discard the signal here, because the test is no shell with job control.
fn process_of_the_shell_job_blocks_ctrl_z() {
    let results = Results::new();
    let terminal = on_terminal(&results, "");

    let blocks_ctrl_z = |pid: &u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigBlk:"));
        let mask = mask.map_or(0, |mask| u64::from_str_radix(mask.trim(), 16).unwrap());
        mask >> (nix::libc::SIGTSTP - 1) & 1 == 1
    };
    assert!(blocks_ctrl_z(&terminal.pid()));
}

fn closed_terminal_of_frozen_nodes_leaves_nothing() {
    let results = Results::new();
    let machine = Machine::snapshot();
    let mut terminal = on_terminal(&results, "--defect read_leader_local --pause-on-violation");
    terminal.enter("inject slow-cpu n1: 50%", "confirmed");
    terminal.enter("inject isolate $leader", "frozen");
    terminal.enter("status", "pid ");
    let throttled = terminal.expect("\r");
    for _ in 0..10 {
        assert_contains(&read(format!("/proc/{throttled}/status")), &["State:\tT"]);
        std::thread::sleep(Duration::from_millis(15));
    }
    let processes = processes_of(results.path());
    terminal.close();
    assert_eq!(terminal.exit_code(), Some(1));
    machine.assert_clean(results.path(), &processes, Duration::from_secs(30));
}

fn python_example_works_without_namespaces() {
    prerequisite::python();
    let results = Results::new();
    let binaries = Path::new(env!("CARGO_BIN_EXE_ordeal")).parent().unwrap();
    let mut python = results.enter(Command::new("python3"));
    python.env(
        "PATH",
        format!("{}:{}", binaries.display(), prerequisite::path()),
    );
    python.arg(source("examples/drive_session.py"));
    python.args(words(
        "--sandbox unprivileged --workload register --rate 60 --seed 1",
    ));
    // The example's `expect` step requires a new leader. Its later status may fall in an election.
    assert_contains(&stdout(&python.exits(0)), &["down", "valid"]);
}
