//! Tests disk usage: a full disk aborts a run promptly, and retained data takes little space.

use crate::leaks::{Machine, processes_of};
use crate::prerequisite::as_root;
use crate::script::{DEADLINE, assert_error, start_until};
use crate::{Finish, Results, ordeal, stderr, stdout, transcript, words};
use nix::unistd::geteuid;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

tests! {
    full_disk_aborts_the_run_and_keeps_evidence: Cluster(3) => assert_run_aborts(DEADLINE),
    full_disk_aborts_the_run_quickly: Benchmark() => assert_run_aborts(Duration::from_secs(20)),
    full_disk_error_names_the_largest_file: Cluster(3),
    huge_log_line_is_truncated_in_the_report: Slow("takes 15 s"),
}

/// A small tmpfs in a private mount namespace. It disappears when the `keeper` process exits.
struct SmallDisk {
    keeper: Child,
    mount_point: Results,
}

impl SmallDisk {
    fn new(size: &str) -> Self {
        let mount_point = Results::new();
        let mount =
            "mount -t tmpfs -o mode=0755,size=\"$1\" none \"$2\" && echo there && exec sleep 600";
        let mut command = Command::new("unshare");
        command.args(words(as_root()));
        command.args(["--mount", "sh", "-c", mount, "sh", size]);
        command.arg(mount_point.path()).stdout(Stdio::piped());
        let mut keeper = command.spawn().unwrap();
        let mut lines = BufReader::new(keeper.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().expect("no disk").unwrap(), "there");
        SmallDisk {
            keeper,
            mount_point,
        }
    }

    /// Returns the path through which the test can access `file` on the disk.
    fn outside_path(&self, file: &str) -> PathBuf {
        let inside = self.mount_point.path().strip_prefix("/").unwrap();
        let root = PathBuf::from(format!("/proc/{}/root", self.keeper.id()));
        root.join(inside).join(file)
    }

    /// Returns an `ordeal` command that runs in the disk's mount namespace.
    fn ordeal(&self, args: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        if !geteuid().is_root() {
            command.args(["--user", "--preserve-credentials"]);
        }
        command.arg(format!("--target={}", self.keeper.id()));
        command.args(["--mount", env!("CARGO_BIN_EXE_ordeal")]);
        command.args(args).env("NO_COLOR", "1");
        command
    }

    fn run(&self, flags: &[&str]) -> Command {
        let mount_point = self.mount_point.path().to_str().unwrap();
        self.ordeal(&[&["run", "--results", mount_point], flags].concat())
    }

    fn fill(&self) {
        let mut file = File::create(self.outside_path("filler")).unwrap();
        let zeros = vec![0; 1 << 16];
        while file.write_all(&zeros).is_ok() {}
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(self.keeper.kill());
        drop(self.keeper.wait());
    }
}

/// Asserts that the run failed because the disk was full, and returns its stderr.
fn assert_ended_by_a_full_disk(output: &Output, disk: &SmallDisk) -> String {
    let expected = ["No space left on device", "/runs/2", "--results"];
    assert_error(output, 70, &expected);
    assert!(!disk.outside_path("runs/latest/verdict.json").exists());
    assert!(!disk.outside_path("runs/latest/report.html").exists());
    stderr(output)
}

fn assert_run_aborts(within: Duration) {
    let (disk, before) = (SmallDisk::new("160m"), Machine::snapshot());
    let place = Results::new();
    let keys = "nodes = 3\nrate = 100\nseed = 4\nwarm_up = '0s'";
    let steps = ["wait = 'ok 30'", "inject = 'pause n1'", "wait = '5m'"];
    let mut command = disk.run(&[&place.write_scenario(keys, &steps)]);
    let faults = disk.outside_path("runs/latest/faults.jsonl");
    let child = start_until(&mut command, &faults, "\"installed\"");
    let processes = processes_of(disk.mount_point.path());
    disk.fill();
    let full = Instant::now();
    let output = child.wait_with_output().unwrap();
    let took = full.elapsed();
    let printed = assert_ended_by_a_full_disk(&output, &disk);
    assert!(took < within, "the run was not aborted: {printed}");
    before.assert_clean(disk.mount_point.path(), &processes, DEADLINE);
    // With space available again, the history can be checked up to its last complete line.
    fs::remove_file(disk.outside_path("filler")).unwrap();
    let mount_point = disk.mount_point.path().join("runs/latest");
    let check = disk.ordeal(&["check", "--json"]).arg(mount_point).finish();
    let (report, printed) = (stdout(&check), transcript(&check));
    assert!(matches!(check.status.code(), Some(0 | 2)), "{printed}");
    let result: Value = serde_json::from_str(&report).unwrap();
    let has_note = result[0]["note"].is_string() || result[0]["notes"][0].is_string();
    assert!(has_note && result[0]["verdict"].is_null(), "{report}");
}

/// Creates a node executable that redirects the output of the shell `command` to its log, and then
/// runs the bundled node.
fn noisy_node(directory: &Results, command: &str) -> String {
    let node = env!("CARGO_BIN_EXE_ordeal");
    let script = format!("#!/bin/sh\n{command} >&2\nexec {node} \"$@\"\n");
    directory.program("talker", &script)
}

fn full_disk_error_names_the_largest_file() {
    let disk = SmallDisk::new("100m");
    let directory = Results::new();
    let program = noisy_node(&directory, "yes more | head -c 200000000");
    let flags = ["--nodes", "1", "--nemesis", "none", "--node-binary"];
    let mut command = disk.run(&flags);
    let output = command.arg(&program).finish();
    let printed = assert_ended_by_a_full_disk(&output, &disk);
    assert!(printed.contains("nodes/n1/log.txt"), "{printed}");
}

fn huge_log_line_is_truncated_in_the_report() {
    let (results, directory) = (Results::new(), Results::new());
    let long = "head -c 100000000 /dev/zero | tr '\\0' x; printf '\\033[31m\\n'";
    let program = noisy_node(&directory, long);
    let flags = words("--nodes 1 --nemesis none --workload set --time 2s");
    let mut command = results.command(&flags);
    results.assert_no_violation(&command.arg("--node-binary").arg(program).finish());
    let page = results.read("report.html");
    assert!(page.len() < 1_000_000, "{} bytes", page.len());
    assert!(page.contains("…xxxx"), "the truncated line is missing");
    assert!(page.contains("\\u001b[31m") && !page.contains('\u{1b}'));
}

/// The flags of a run of three nodes for [`assert_data_is_sparse_and_readable`].
pub(crate) const KEEP_DATA: [&str; 2] = ["--keep-data", "--node-flag=--log-file-bytes=16777216"];

pub(crate) fn assert_data_is_sparse_and_readable(results: &Results) {
    for node in ["n1", "n2", "n3"] {
        let data = results.latest("nodes").join(node).join("data");
        let logs = fs::read_dir(data.join("wal")).unwrap();
        let logs: Vec<_> = logs.map(|log| log.unwrap().metadata().unwrap()).collect();
        let sum = |of: fn(&fs::Metadata) -> u64| logs.iter().map(of).sum::<u64>();
        assert!(sum(MetadataExt::size) >= 16 << 20, "{logs:?}");
        assert!(sum(|log| log.blocks() * 512) < 1 << 20, "{logs:?}");
        let data = data.to_str().unwrap();
        let report = ordeal(&["node", "inspect", data]).finish();
        let report: Value = serde_json::from_str(&stdout(&report)).unwrap();
        assert_eq!(report["condition"], "sound", "{report:#}");
        assert!(report["entry_count"].as_u64().unwrap() > 10, "{report:#}");
    }
    for entry in fs::read_dir(results.latest("")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(!name.starts_with('.'), "leftover temporary file {name}");
    }
}
