//! Directories and plans from someone else: links, special files and embedded commands.

use crate::script::assert_contains;
use crate::{Finish, Results, copy_files, ordeal, read, stderr, transcript};
use nix::sys::stat::Mode;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Output;

tests! {
    report_neither_reads_nor_writes_through_links,
    linked_or_special_evidence_is_rejected,
    linked_programs_and_runs_are_rejected,
    campaign_directory_is_confined,
    embedded_commands_need_approval_on_a_terminal,
    plan_of_an_own_target_needs_no_approval,
    declined_replay_and_shrink_run_nothing,
}

/// The contents of the file `outside`, which no command may read or change.
const SECRET: &str = "s3cr3t-of-the-user";

/// Returns a directory with the file `outside`, and a copy of a released `fixture` in it.
fn received(fixture: &str) -> (Results, PathBuf) {
    let results = Results::new();
    results.write("outside", SECRET);
    let copy = results.at("received");
    copy_files(&format!("tests/released/e5442589/{fixture}"), &copy);
    (results, copy)
}

/// Puts a link to `target` at `path`, or a FIFO if there is no target.
fn plant(path: &Path, target: Option<&Path>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    drop(fs::remove_file(path));
    match target {
        Some(target) => symlink(target, path).unwrap(),
        None => nix::unistd::mkfifo(path, Mode::S_IRWXU).unwrap(),
    }
}

/// Runs `args`, and asserts the exit code and that `outside` was neither shown nor changed.
fn assert_confined(results: &Results, args: &[&str], exit: i32) {
    let output = results.enter(ordeal(args)).exits(exit);
    let text = transcript(&output);
    assert!(!text.contains(SECRET), "{args:?}: {text}");
    assert_eq!(read(results.at("outside")), SECRET, "{args:?}");
}

fn report_neither_reads_nor_writes_through_links() {
    let (results, run) = received("valid-run");
    let outside = results.at("outside");
    for name in [".report.html.part", "summary.md", "nodes/n1/log.txt"] {
        plant(&run.join(name), Some(&outside));
    }
    plant(&run.join(".junit.xml.part"), None);
    plant(&run.join("nodes/n2/log.txt"), None);
    plant(&run.join("nodes/n3"), Some(results.path()));
    results.write("log.txt", SECRET);
    // The user may name a link.
    plant(&results.at("named"), Some(&run));
    assert_confined(&results, &["report", "named"], 0);
    let page = read(run.join("report.html"));
    assert!(!page.contains(SECRET));
}

fn linked_or_special_evidence_is_rejected() {
    for (name, commands) in [
        ("plan.toml", &["run", "scenario", "report", "shrink"][..]),
        ("history.jsonl", &["check", "report", "export", "replay"]),
        ("faults.jsonl", &["report"]),
        ("verdict.json", &["report"]),
    ] {
        let (results, run) = received("violated-run");
        let moved = results.path().join(name);
        fs::rename(run.join(name), &moved).unwrap();
        for target in [Some(moved.as_path()), None] {
            plant(&run.join(name), target);
            for command in commands {
                assert_confined(&results, &[command, "received"], 64);
            }
        }
    }
}

fn linked_programs_and_runs_are_rejected() {
    let (results, run) = received("violated-run");
    let plan = read(run.join("plan.toml"));
    let plan = plan + "\n[system.programs]\ntool = 'target/tool'\n";
    fs::write(run.join("plan.toml"), plan).unwrap();
    plant(&run.join("target/tool"), Some(&results.at("outside")));
    assert_confined(&results, &["run", "received/plan.toml"], 64);
    assert_confined(&results, &["replay", "received"], 64);
    plant(&results.at("case/runs/latest"), Some(&run));
    assert_confined(&results, &["report", "case"], 64);
    assert_confined(&results, &["check", "case"], 64);
    plant(&results.at("other/runs"), Some(results.path()));
    assert_confined(&results, &["clean", "--dry-run", "--results", "other"], 64);
    plant(&results.at("case/runs/one/sandbox.json"), None);
    plant(&results.at("case/runs/.removed-two"), None);
    assert_confined(&results, &["clean", "--dry-run", "--results", "case"], 0);
}

fn campaign_directory_is_confined() {
    let (results, campaign) = received("campaign");
    let outside = results.at("outside");
    for name in ["index.html", "summary.md", "skipped.jsonl"] {
        plant(&campaign.join(name), Some(&outside));
    }
    assert_confined(&results, &["campaign", "received", "--shard", "1/1"], 1);
    plant(&results.at("merged/journal.jsonl"), Some(&outside));
    assert_confined(&results, &["merge", "received"], 1);
    plant(&campaign.join("journal.jsonl"), Some(&outside));
    assert_confined(&results, &["merge", "received"], 64);
    fs::remove_dir_all(campaign.join("cases")).unwrap();
    plant(&campaign.join("cases"), Some(results.path()));
    // The links are moved aside with the earlier results, and not followed.
    let again = ["campaign", "received", "--shard", "1/1", "--budget", "0s"];
    assert_confined(&results, &again, 2);
    plant(&campaign.join("cases"), Some(results.path()));
    fs::remove_dir_all(campaign.join("earlier")).unwrap();
    plant(&campaign.join("earlier"), Some(results.path()));
    fs::remove_file(campaign.join("state.json")).unwrap();
    assert_confined(&results, &again, 70);
}

/// A plan whose `version` command creates the file `executed` and fails, so that no node starts.
const PLAN: &str = "target = 'kv'\nnodes = 1\nnemesis = 'none'\n\
                    [system]\nname = 'kv'\nworkloads = ['register']\nport = 80\n\
                    command = ['true']\n\
                    version = ['sh', '-c', 'touch \"$MARK\"; false']\nclient.command = ['true']\n";

/// Runs `args`, on a terminal on which `answer` is typed if there is one. Returns whether the
/// `version` command of [`PLAN`] was executed.
fn executes(results: &Results, args: &[&str], answer: Option<&str>) -> (bool, Output) {
    let (mut command, mark) = (results.enter(ordeal(args)), results.at("executed"));
    let terminal = nix::pty::openpty(None, None).unwrap();
    let mut keyboard = fs::File::from(terminal.master);
    if let Some(answer) = answer {
        writeln!(keyboard, "{answer}").unwrap();
        command.stdin(terminal.slave.try_clone().unwrap());
        command.stderr(terminal.slave);
    }
    let output = command.env("MARK", &mark).finish();
    (fs::remove_file(mark).is_ok(), output)
}

fn embedded_commands_need_approval_on_a_terminal() {
    let results = Results::new();
    results.write("plan.toml", PLAN);
    let run = ["run", "plan.toml"];
    let (is_executed, output) = executes(&results, &run, None);
    assert!(is_executed, "{output:?}");
    assert_contains(&stderr(&output), &["client"]);
    for args in [&run[..], &["run", "plan.toml", "--runs", "2"]] {
        let (is_executed, output) = executes(&results, args, Some(""));
        assert_eq!((is_executed, output.status.code()), (false, Some(64)));
    }
    assert!(executes(&results, &run, Some("y")).0);
    assert!(executes(&results, &run, Some("n")).0, "it is recorded");
    results.write("plan.toml", PLAN.replace("80", "81"));
    assert!(!executes(&results, &run, Some("n")).0, "the plan changed");
    assert!(executes(&results, &["run", "plan.toml", "--yes"], Some("n")).0);
}

fn plan_of_an_own_target_needs_no_approval() {
    let results = Results::new();
    let (_, target) = PLAN.split_once("[system]\n").unwrap();
    results.write("target.toml", target);
    results.write("plan.toml", PLAN);
    assert!(executes(&results, &["run", "--target", "./target.toml"], Some("n")).0);
    assert!(executes(&results, &["run", "plan.toml"], Some("n")).0);
}

fn declined_replay_and_shrink_run_nothing() {
    let (results, run) = received("violated-run");
    // An unread terminal holds only a few kilobytes, so use the short target.
    let plan = read(run.join("plan.toml"));
    let (settings, _) = plan.split_once("[system]\n").unwrap();
    let (_, target) = PLAN.split_once("[system]\n").unwrap();
    let plan = format!("{settings}[system]\n{target}");
    results.write("received/plan.toml", plan);
    for command in ["replay", "shrink"] {
        let args = [command, "received", "--jobs", "1"];
        let (is_executed, output) = executes(&results, &args, Some("n"));
        assert_eq!((is_executed, output.status.code()), (false, Some(64)));
        assert!(executes(&results, &args, None).0, "{command}");
    }
}
