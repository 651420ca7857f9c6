//! `ordeal clean` removes the leftovers that a run's record names, old runs on request, and nothing
//! else.

use crate::leaks::{child_of, start_of};
use crate::script::wait_until;
use crate::{Finish, Results, has_text, ordeal, prerequisite, stderr, words};
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

tests! {
    removes_leftovers_but_not_reused_pids,
    keeps_recent_violated_and_running_runs,
}

/// Starts `unshare` with one process in a new pid namespace, like the leftover of a killed run.
fn left_behind() -> Child {
    prerequisite::namespaces();
    let mut command = Command::new("unshare");
    command.args(words("--user --map-root-user --pid --fork sleep 1000"));
    command.stdin(Stdio::null()).spawn().unwrap()
}

/// Waits for the namespace's init process and returns its pid.
fn init_of(unshare: u32) -> u32 {
    let is_sleep = |pid| has_text(format!("/proc/{pid}/comm"), "sleep");
    wait_until("the namespace", || child_of(unshare).is_some_and(is_sleep));
    child_of(unshare).unwrap()
}

fn removes_leftovers_but_not_reused_pids() {
    let results = Results::new();
    let mut unshare = left_behind();
    let init = init_of(unshare.id());
    let namespace = fs::read_link(format!("/proc/{init}/ns/pid")).unwrap();
    let run = results.at("runs/x");
    let data = run.join("nodes/n1/data");
    fs::create_dir_all(&data).unwrap();
    let clean = |outer: u32, outer_at: u64, init_at: u64| {
        let mark = format!(
            "{{\"outer\":{{\"pid\":{outer},\"at\":{outer_at}}},\
             \"pid_namespace\":\"{}\",\"init_at\":{init_at}}}",
            namespace.display()
        );
        fs::write(run.join("sandbox.json"), mark).unwrap();
        let path = results.path().to_str().unwrap();
        let cleaned = ordeal(&["clean", "--results", path]).exits(0);
        stderr(&cleaned)
    };
    let (me, started_at) = (std::process::id(), |pid| start_of(pid).unwrap());
    let log = clean(me, started_at(me), started_at(init));
    assert!(data.exists(), "the run is still active: {log}");

    let log = clean(me, started_at(me) + 1, started_at(init) + 1);
    assert!(!data.exists(), "{log}");
    let status = unshare.try_wait().unwrap();
    assert_eq!(status, None, "a reused pid was killed: {log}");

    let log = clean(me, started_at(me) + 1, started_at(init));
    assert!(log.contains(&init.to_string()), "{log}");
    assert!(!unshare.wait().unwrap().success(), "init survived");
}

/// Creates a run directory with a 1 MiB log and, if `validity` is given, a verdict.
fn old_run(runs: &Path, second: u32, validity: Option<&str>) -> PathBuf {
    let run = runs.join(format!("20260101T0000{second:02}Z-raft-register-{second}"));
    fs::create_dir_all(run.join("nodes/n1")).unwrap();
    fs::write(run.join("plan.toml"), "").unwrap();
    fs::write(run.join("nodes/n1/log.txt"), vec![b'x'; 1 << 20]).unwrap();
    if let Some(validity) = validity {
        let axis = |is: &str| format!("{{\"validity\":\"{is}\",\"summary\":\"\",\"findings\":[]}}");
        let (valid, found) = (axis("valid"), axis(validity));
        let verdict = format!(
            "{{\"format\":1,\"consistency\":{valid},\"durability\":{found},\"progress\":{valid}}}"
        );
        fs::write(run.join("verdict.json"), verdict).unwrap();
    }
    run
}

fn keeps_recent_violated_and_running_runs() {
    let (results, outside) = (Results::new(), tempfile::tempdir().unwrap());
    let runs = results.at("runs");
    let running = old_run(&runs, 0, None);
    let held = File::open(&running).unwrap();
    held.try_lock().unwrap();
    let violated = old_run(&runs, 1, Some("invalid"));
    let unreadable = old_run(&runs, 2, None);
    fs::write(unreadable.join("verdict.json"), "{\"consistency\":").unwrap();
    let old = [3, 4].map(|second| old_run(&runs, second, Some("valid")));
    let killed = old_run(&runs, 5, None);
    let last = old_run(&runs, 6, Some("unknown"));
    // These are not part of any run, and must survive.
    fs::write(outside.path().join("precious"), "1").unwrap();
    symlink(outside.path(), old[0].join("link")).unwrap();
    symlink(outside.path(), runs.join("20260101T000007Z-raft-set-1")).unwrap();
    symlink(last.file_name().unwrap(), runs.join("latest")).unwrap();
    fs::create_dir(runs.join("notes")).unwrap();
    let path = results.path().to_str().unwrap();
    let clean =
        |flags: &[&str]| stderr(&ordeal(&["clean", "--results", path]).args(flags).exits(0));
    let log = clean(&["--runs", "--keep", "1", "--dry-run"]);
    assert!(log.contains(killed.to_str().unwrap()), "{log}");
    assert!(log.contains("3.0 MiB"), "{log}");
    // Neither a dry run nor a plain `clean` removes a run.
    clean(&[]);
    assert!(old.iter().all(|run| run.join("verdict.json").exists()));

    let log = clean(&["--runs", "--keep", "1"]);
    assert!(log.contains("3.0 MiB"), "{log}");
    for gone in old.iter().chain([&killed]) {
        assert!(!gone.exists(), "{log}");
        assert!(log.contains(gone.to_str().unwrap()), "{log}");
    }
    for kept in [&running, &violated, &unreadable, &last, &runs.join("notes")] {
        assert!(kept.exists(), "{kept:?}: {log}");
    }
    assert!(outside.path().join("precious").exists(), "{log}");

    let log = clean(&["--runs", "--keep", "0", "--violated"]);
    for gone in [violated, unreadable, last] {
        assert!(!gone.exists(), "{log}");
    }
    assert!(running.exists(), "{log}");
    let latest = fs::read_link(runs.join("latest")).unwrap();
    assert_eq!(latest, Path::new(running.file_name().unwrap()));
}
