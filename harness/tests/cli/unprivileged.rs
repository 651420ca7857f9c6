//! Tests runs without namespaces.

use crate::leaks::{Machine, processes_with, send};
use crate::script::{
    DEADLINE, LIGHT, assert_contains, assert_error, assert_exit, fault_and_heal, script, wait_until,
};
use crate::{Finish, Results, has_text, ordeal, prerequisite, stderr, stdout, unshared};
use nix::sys::signal::Signal;
use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};

tests! {
    run_falls_back_and_confirms_every_kind_of_fault: Unprivileged(12),
    daemon_dies_with_any_process_of_the_run: Unprivileged(6),
    denied_multicast_leaves_the_run_undecided: Unprivileged(2),
    needs_of_namespaces_are_reported,
    port_of_another_program_is_never_used,
}

/// Returns a command that runs ordeal where it cannot create namespaces.
pub(crate) fn confined(results: &Results, arguments: &[&str]) -> Command {
    let mut command = ordeal(&[]);
    if prerequisite::lack_of_namespaces().is_none() {
        // A user namespace has its own limits, which its root user can set.
        let forbid = "echo 0 >/proc/sys/user/max_user_namespaces && \
                      set -- setpriv --bounding-set=-all --inh-caps=-all \"$@\"";
        command = unshared("--user --map-root-user", forbid);
    }
    command.args(arguments).current_dir(results.path());
    command
}

fn run_falls_back_and_confirms_every_kind_of_fault() {
    let (results, before) = (Results::new(), Machine::snapshot());
    let mut faults = vec![
        "kill n1",
        "pause n2",
        "isolate n3",
        "packets n1: delay 5ms",
        "hold n2",
        "disk $leader: slow-fsync 5ms",
    ];
    faults.extend(cfg!(target_arch = "x86_64").then_some("clock n1: +30s"));
    let steps = String::from_iter(faults.iter().copied().map(fault_and_heal));
    let settings = format!("nodes = 3\nworkload = 'register'\nseed = 1\n{LIGHT}");
    let plan = results.plan(&script(&settings, &steps));
    let directory = results.path().to_str().unwrap();
    let output = confined(&results, &["run", &plan, "--results", directory]).finish();
    results.assert_survived(&output);
    assert_eq!(results.proofs().len(), faults.len());
    let printed = stderr(&output);
    assert_contains(printed.lines().next().unwrap(), &["--sandbox unprivileged"]);
    assert_contains(&results.read("plan.toml"), &["sandbox = \"unprivileged\""]);
    before.assert_clean(results.path(), &[].into(), DEADLINE);
}

/// A node that leaves a daemon behind: in its own session, with no environment and no parent.
const DAEMONIZING: &str = r#"#!/bin/sh
(setsid env -i sh -c 'while sleep 1; do :; done' "$0.daemon" &)
exec "$ORDEAL" "$@"
"#;

fn parent_of(pid: u32) -> u32 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
    parent.map_or(0, |it| it.trim().parse().unwrap())
}

fn daemon_dies_with_any_process_of_the_run() {
    // The indexes of the victims among the outer process, its guard and the harness.
    for victims in [&[0][..], &[1], &[2], &[1, 0, 2]] {
        let results = Results::new();
        let node = results.program("node", DAEMONIZING);
        let daemons = || processes_with(format!("{node}.daemon").as_ref());
        let settings =
            format!("nodes = 1\nsandbox = 'unprivileged'\nnode_binary = '{node}'\n{LIGHT}");
        let steps = "inject = 'kill n1'\nheal = 'all'\nwait = 'serves $all'\nwait = '100s'";
        let mut run = results.command(&[&results.plan(&script(&settings, steps))]);
        run.env("ORDEAL", env!("CARGO_BIN_EXE_ordeal"));
        let mut run = run.stdin(Stdio::null()).start();
        // The kill has taken the first daemon with it.
        wait_until("the restart", || {
            has_text(results.latest("faults.jsonl"), "\"healed\"") && daemons().len() == 1
        });
        let child_of = |parent| {
            let mut all = processes_with(results.path()).into_iter();
            all.find(|pid| parent_of(*pid) == parent).unwrap()
        };
        let guard = child_of(run.id());
        let pids = [run.id(), guard, child_of(guard)];
        // If they are stopped first, none can react to the death of another.
        for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
            victims.iter().for_each(|index| send(pids[*index], signal));
        }
        run.wait().unwrap();
        if victims.len() == 3 {
            assert!(!daemons().is_empty());
            let mut clean = ordeal(&["clean", "--results"]);
            assert_contains(&stderr(&clean.arg(results.path()).exits(0)), &["processes"]);
        }
        wait_until("the cleanup", || processes_with(results.path()).is_empty());
    }
}

fn needs_of_namespaces_are_reported() {
    let results = Results::new();
    let run = |flags: &[&str]| confined(&results, &[&["run", "--seed=1"], flags].concat()).finish();
    let power_loss = run(&["--nemesis", "power-loss"]);
    assert_error(&power_loss, 64, &["FUSE", "--sandbox namespaces"]);
    for flags in [["--sandbox", "namespaces"], ["--network", "switch"]] {
        assert_error(&run(&flags), 70, &["cannot create namespaces"]);
    }
    let table = stdout(&confined(&results, &["doctor"]).exits(0));
    let expected = ["--sandbox unprivileged", "partition  yes", "power-loss NO"];
    assert_contains(&table, &expected);
    assert_contains(table.lines().last().unwrap(), &["works here", "power-loss"]);
    assert_eq!(fs::read_dir(results.path()).unwrap().count(), 0);
}

fn port_of_another_program_is_never_used() {
    // A private network keeps the wildcard listener off the machine's interfaces.
    prerequisite::namespaces();
    prerequisite::root();
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
    Command::new(prerequisite::program("ip"))
        .args(["link", "set", "lo", "up"])
        .exits(0);
    let other = TcpListener::bind("0.0.0.0:8000").unwrap();
    let output = Results::new().run(&["--sandbox", "unprivileged", "--nemesis", "none"]);
    assert_error(&output, 64, &["port 8000"]);
    other.set_nonblocking(true).unwrap();
    assert!(other.accept().is_err());
}

/// A node that tries to bind a multicast address, and runs on.
const MULTICASTING: &str = r#"#!/bin/sh
python3 -c 'from socket import *; socket(type=SOCK_DGRAM).bind(("239.1.1.1", 0))' 2>/dev/null
exec "$ORDEAL" "$@"
"#;

fn denied_multicast_leaves_the_run_undecided() {
    prerequisite::python();
    let results = Results::new();
    let node = results.program("node", MULTICASTING);
    let settings = format!("nodes = 1\nsandbox = 'unprivileged'\nnode_binary = '{node}'\n{LIGHT}");
    let mut run = results.command(&[&results.plan(&script(&settings, "wait = 'ok 20'"))]);
    run.env("ORDEAL", env!("CARGO_BIN_EXE_ordeal"));
    let output = run.finish();
    assert_exit(&output, 2);
    assert_contains(
        &crate::transcript(&output),
        &["multicast", "--sandbox namespaces"],
    );
    assert_eq!(
        results.json("course.json")["denials"][0]["interface"],
        "multicast"
    );
}
