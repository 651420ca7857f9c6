//! The file for a node's protocol events, and the faults that hold a write to it.

use crate::leaks::{Machine, processes_of, send};
use crate::own_target::StarterTarget;
use crate::script::{DEADLINE, LIGHT, script, start_until};
use crate::{Finish, Results, prerequisite, transcript};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::process::Command;

tests! {
    only_the_node_gets_the_file_of_the_run: Cluster(3),
    stall_holds_one_thread_while_others_report: Cluster(4),
    crash_leaves_the_write_unanswered: Cluster(6),
    pause_and_partition_let_the_write_return: Cluster(5),
    stall_prevents_no_kill_pause_or_end_of_the_run: Cluster(6),
    sigkill_during_a_stall_leaves_nothing_behind: Cluster(3),
    event_that_is_never_reported_has_no_effect: Cluster(3),
}

/// Runs before the starter's server. One thread keeps reporting `compact` with a unique note, and
/// prints the note once the write has returned. The first event is too large for one request.
const REPORTER: &str = r#"
def report(event, **fields):
    line = json.dumps({"event": event, "member": me, **fields}) + "\n"
    events = os.open(os.environ["ORDEAL_EVENTS"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    os.write(events, line.encode())
    os.close(events)

def take_steps():
    for step in range(10 ** 9):
        note = f"<{os.getpid()}-{step}>"
        report("compact", index=1, note=note)
        os.write(1, f"returned {note}\n".encode())
        time.sleep(0.02)

report("members", voters=[me], note="x" * 3_000_000)
threading.Thread(target=take_steps, daemon=True).start()
is_primary ="#;

/// The first step of a run that must be valid. Without a write, its durability would be unknown.
const FIRST_WRITES: &str = "wait = 'ok 30'";

/// Returns a target with [`REPORTER`], which also reports `members` for each write of a client.
fn reporting_target() -> StarterTarget {
    let starter = StarterTarget::new();
    starter.change("server.py", "\nis_primary =", REPORTER);
    let write = "def write(key, value, expected):";
    let reporting_write = format!("{write}\n    report('members', voters=[me])");
    starter.change("server.py", write, &reporting_write);
    starter
}

/// Returns the command that runs `steps` on one node of `target`.
fn command(results: &Results, target: &StarterTarget, steps: &str) -> Command {
    let plan = results.plan(&script(&format!("{LIGHT}\nnodes = 1"), steps));
    let target = target.path();
    results.command(&[&plan, "--keep-data", "--target", target.to_str().unwrap()])
}

/// Runs `steps` on a reporting node, and asserts that all of them were completed.
fn run(steps: &str) -> Results {
    prerequisite::fuse();
    let results = Results::new();
    let steps = format!("{FIRST_WRITES}\n{steps}");
    let output = command(&results, &reporting_target(), &steps).finish();
    results.assert_survived(&output);
    results
}

fn events(results: &Results) -> Vec<Value> {
    results.json_lines("nodes/n1/trace/events.jsonl")
}

/// Returns the event at which the fault with the evidence `proof` happened.
fn held_event(proof: &Value) -> Value {
    assert_eq!(proof["cause"]["kind"], "reported", "{proof}");
    serde_json::from_str(proof["cause"]["line"].as_str().unwrap()).unwrap()
}

fn has_returned(results: &Results, event: &Value) -> bool {
    let note = event["note"].as_str().unwrap();
    results.read("nodes/n1/log.txt").contains(note)
}

fn only_the_node_gets_the_file_of_the_run() {
    let (results, target) = (Results::new(), reporting_target());
    let diverted = results.at("diverted.jsonl");
    target.declare(&format!("env = {{ ORDEAL_EVENTS = {diverted:?} }}"));
    let refusal = "\nimport os, re\nassert 'ORDEAL_EVENTS' not in os.environ";
    target.change("client.py", "\nimport re", refusal);

    let steps = format!("{FIRST_WRITES}\ninject = 'kill n1'\nheal = 'all'\nwait = 'ok 5'");
    let mut command = command(&results, &target, &steps);
    results.assert_survived(&command.env("ORDEAL_EVENTS", &diverted).finish());

    let recorded = results.read("nodes/n1/trace/events.jsonl");
    assert_eq!(recorded.matches("\"note\": \"xxx").count(), 2);
    assert!(!diverted.exists());
}

fn stall_holds_one_thread_while_others_report() {
    let results = run("
        inject = 'stall that at event compact #3', as = 'held'
        await = 'held'
        wait = 'ok 60'
        heal = 'held'
        inject = 'stall n1 at event compact', as = 'next'
        await = 'next'
        heal = 'next'");
    let proof = &results.proofs()[0];
    assert_eq!(proof["effect"]["kind"], "stalled");
    assert!(proof["effect"]["held_ms"].is_u64(), "{proof}");

    let held = held_event(proof);
    let events = events(&results);
    let later = events.iter().skip_while(|event| **event != held).skip(1);
    let meanwhile = later.take_while(|event| event["event"] == "members");
    assert!(meanwhile.count() >= 5);
    assert!(has_returned(&results, &held));
    assert_eq!(events[0]["note"].as_str().map(str::len), Some(3_000_000));
    assert!(!results.latest("nodes/n1/trace/mount").exists());
}

fn crash_leaves_the_write_unanswered() {
    let results = run("
        inject = 'kill that at event compact', as = 'killed'
        await = 'killed'
        heal = 'all'
        inject = 'power-loss n1 at event compact', as = 'off'
        await = 'off'
        heal = 'all'
        wait = 'ok 3'");

    let proofs = results.proofs();
    assert_eq!(proofs.len(), 2);
    for held in proofs.iter().map(held_event) {
        assert!(events(&results).contains(&held), "{held}");
        assert!(!has_returned(&results, &held), "{held}");
    }
}

fn pause_and_partition_let_the_write_return() {
    // Each later trigger can fire only if the earlier write has returned.
    let results = run("
        inject = 'pause that at event compact', as = 'pause'
        await = 'pause'
        heal = 'pause'
        inject = 'clients n1 at event compact', as = 'cut'
        await = 'cut'
        inject = 'stall that at event compact', as = 'held'
        await = 'held'
        heal = 'all'
        wait = 'ok 3'");
    let proofs = results.proofs();
    let kinds = Vec::from_iter(proofs.iter().map(|proof| &proof["effect"]["kind"]));
    assert_eq!(kinds, ["paused", "cut", "stalled"]);
}

fn stall_prevents_no_kill_pause_or_end_of_the_run() {
    let results = run("
        inject = 'stall that at event compact', as = 'first'
        await = 'first'
        inject = 'kill n1', as = 'killed'
        await = 'killed'
        heal = 'all'
        inject = 'stall that at event compact', as = 'second'
        await = 'second'
        inject = 'pause n1', as = 'paused'
        await = 'paused'
        heal = 'all'
        inject = 'stall that at event compact', as = 'last'
        await = 'last'");
    assert!(results.has_proof("killed") && results.has_proof("paused"));
    assert_eq!(results.proofs().len(), 5);
}

fn sigkill_during_a_stall_leaves_nothing_behind() {
    prerequisite::fuse();
    let (results, target) = (Results::new(), reporting_target());
    let before = Machine::snapshot();
    let steps = "inject = 'stall that at event compact'\nwait = '3m'";
    let mut run = command(&results, &target, steps);
    let mut child = start_until(&mut run, &results.latest("faults.jsonl"), "\"stalled\"");

    let processes = processes_of(results.path());
    send(child.id(), Signal::SIGKILL);
    child.wait().unwrap();
    before.assert_clean(results.path(), &processes, DEADLINE);
}

fn event_that_is_never_reported_has_no_effect() {
    prerequisite::fuse();
    let results = Results::new();
    let steps = "inject = 'kill that at event vote'\nwait = 'ok 5'\nheal = 'all'";
    let output = command(&results, &reporting_target(), steps).finish();
    let effect = &results.json("course.json")["faults"][0]["effect"];
    assert_eq!(effect["status"], "no-effect", "{}", transcript(&output));
}
