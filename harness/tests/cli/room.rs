//! Room on a disk: a full one ends a run at once, and what a run keeps takes little of it.

use crate::trace::{Machine, processes_of};
use crate::{Results, ordeal, room_for_a_cluster, stderr, stdout};
use nix::unistd::geteuid;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// A small disk in memory that only a mount namespace of its own has: it goes with the process that
/// keeps that one.
struct SmallDisk {
    keeper: Child,
    place: Results,
}

impl SmallDisk {
    fn new(size: &str) -> Self {
        let place = Results::new();
        let mount =
            "mount -t tmpfs -o mode=0755,size=\"$1\" none \"$2\" && echo there && exec sleep 600";
        let mut command = Command::new("unshare");
        command.args(unprivileged(&["--user", "--map-root-user"]));
        command.args(["--mount", "sh", "-c", mount, "sh", size]);
        let mut keeper = command
            .arg(place.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut said = String::new();
        let output = BufReader::new(keeper.stdout.take().unwrap()).read_line(&mut said);
        assert!(output.is_ok() && said == "there\n", "no disk: {said:?}");
        SmallDisk { keeper, place }
    }

    /// Where the test sees the disk.
    fn seen(&self, file: &str) -> PathBuf {
        let inside = self.place.path().strip_prefix("/").unwrap();
        let root = PathBuf::from(format!("/proc/{}/root", self.keeper.id()));
        root.join(inside).join(file)
    }

    /// The command where the disk is.
    fn ordeal(&self, args: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command.args(unprivileged(&["--user", "--preserve-credentials"]));
        command.arg(format!("--target={}", self.keeper.id()));
        command.args(["--mount", env!("CARGO_BIN_EXE_ordeal")]);
        command.args(args).env("NO_COLOR", "1");
        command
    }

    fn run(&self, flags: &[&str]) -> Command {
        let place = self.place.path().to_str().unwrap();
        self.ordeal(&[&["run", "--results", place], flags].concat())
    }

    fn fill(&self) {
        let mut file = File::create(self.seen("filler")).unwrap();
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

/// What root can do without.
fn unprivileged<'a>(flags: &'a [&'a str]) -> &'a [&'a str] {
    if geteuid().is_root() { &[] } else { flags }
}

/// Waits until that file has this in it.
fn wait_for(file: &Path, words: &str, child: &mut Child) {
    let begun = Instant::now();
    while !fs::read_to_string(file).is_ok_and(|text| text.contains(words)) {
        assert_eq!(child.try_wait().unwrap(), None, "the run has ended");
        let waited = begun.elapsed();
        assert!(waited < Duration::from_secs(60), "no {words} in {file:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// What every end on a full disk has in common.
fn assert_ended_by_a_full_disk(output: &Output, disk: &SmallDisk) -> String {
    let said = stderr(output);
    assert_eq!(output.status.code(), Some(70), "{said}{}", stdout(output));
    for words in ["No space left on device", "/runs/2", "its disk is full"] {
        assert!(said.contains(words), "{words:?}: {said}");
    }
    assert!(!disk.seen("runs/latest/verdict.json").exists());
    assert!(!disk.seen("runs/latest/report.html").exists());
    said
}

#[test]
fn a_disk_that_fills_up_ends_the_run_at_once_and_leaves_what_was_seen() {
    let _guard = room_for_a_cluster();
    let (disk, before) = (SmallDisk::new("160m"), Machine::look());
    let flags = ["--time", "120s", "--nemesis", "pause", "--seed", "4"];
    let mut command = disk.run(&flags);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let faults = disk.seen("runs/latest/faults.jsonl");
    wait_for(&faults, "\"installed\"", &mut child);
    let processes = processes_of(disk.place.path());
    disk.fill();
    let full = Instant::now();
    let output = child.wait_with_output().unwrap();
    let took = full.elapsed();
    let said = assert_ended_by_a_full_disk(&output, &disk);
    assert!(took < Duration::from_secs(20), "{took:?}: {said}");
    before.is_clean(disk.place.path(), &processes, Duration::from_secs(1));
    // There is room again: the history reads up to its last whole line, and says that it is short.
    fs::remove_file(disk.seen("filler")).unwrap();
    let place = disk.place.path().join("runs/latest");
    let check = disk.ordeal(&["check", place.to_str().unwrap()]).output();
    let check = check.unwrap();
    let told = stdout(&check);
    assert!(
        matches!(check.status.code(), Some(0 | 2)),
        "{told}{}",
        stderr(&check)
    );
    assert!(told.contains("its run has no verdict"), "{told}");
}

/// A program that says more than there is room for, and then is the bundled node.
fn talker(place: &Path, words: &str) -> PathBuf {
    let program = place.join("talker");
    let node = env!("CARGO_BIN_EXE_ordeal");
    let script = format!("#!/bin/sh\n{words} >&2\nexec {node} \"$@\"\n");
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

#[test]
fn a_log_that_fills_the_disk_is_named() {
    let _guard = room_for_a_cluster();
    let disk = SmallDisk::new("100m");
    let folder = tempfile::tempdir().unwrap();
    let program = talker(folder.path(), "yes more | head -c 200000000");
    let flags = ["--nodes", "1", "--nemesis", "none", "--node-binary"];
    let mut command = disk.run(&flags);
    let output = command.arg(&program).output().unwrap();
    let said = assert_ended_by_a_full_disk(&output, &disk);
    assert!(said.contains("is nodes/n1/log.txt, "), "{said}");
}

#[test]
fn a_line_of_a_hundred_megabytes_does_not_get_into_the_report() {
    let _guard = room_for_a_cluster();
    let (results, folder) = (Results::new(), tempfile::tempdir().unwrap());
    let long = "head -c 100000000 /dev/zero | tr '\\0' x; printf '\\033[31m\\n'";
    let program = talker(folder.path(), long);
    let flags = ["--nodes", "1", "--nemesis", "none", "--time", "2s"];
    let mut command = results.command(&flags);
    let output = command.arg("--node-binary").arg(program).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let page = fs::read_to_string(results.latest("report.html")).unwrap();
    assert!(page.len() < 1_000_000, "{} bytes", page.len());
    assert!(page.contains("…xxxx"), "the end of the line, with a mark");
    assert!(page.contains("\\u001b[31m") && !page.contains('\u{1b}'));
}

#[test]
fn data_that_is_kept_takes_little_room_and_opens_as_before() {
    let _guard = room_for_a_cluster();
    let results = Results::new();
    let flags = ["--nodes", "3", "--nemesis", "none", "--time", "2s"];
    let output = results.run(
        &[
            &flags[..],
            &["--keep-data", "--node-flag=--log-file-bytes=16777216"],
        ]
        .concat(),
    );
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    for node in ["n1", "n2", "n3"] {
        let data = results.latest("nodes").join(node).join("data");
        let logs = fs::read_dir(data.join("wal")).unwrap();
        let logs: Vec<_> = logs.map(|log| log.unwrap().metadata().unwrap()).collect();
        let sum = |of: fn(&fs::Metadata) -> u64| logs.iter().map(of).sum::<u64>();
        assert!(sum(MetadataExt::size) >= 16 << 20, "{logs:?}");
        assert!(sum(|log| log.blocks() * 512) < 1 << 20, "{logs:?}");
        let data = data.to_str().unwrap();
        let told = ordeal(&["node", "inspect", data]).output().unwrap();
        let told: Value = serde_json::from_str(&stdout(&told)).unwrap();
        assert_eq!(told["condition"], "sound", "{told:#}");
        assert!(told["entry_count"].as_u64().unwrap() > 10, "{told:#}");
    }
    let left: BTreeSet<_> = fs::read_dir(results.latest("")).unwrap().collect_names();
    assert!(left.iter().all(|name| !name.starts_with('.')), "{left:?}");
}

/// For a folder's entries.
trait Names {
    fn collect_names(self) -> BTreeSet<String>;
}

impl Names for fs::ReadDir {
    fn collect_names(self) -> BTreeSet<String> {
        let names = self.map(|entry| entry.unwrap().file_name());
        names.map(|name| name.into_string().unwrap()).collect()
    }
}
