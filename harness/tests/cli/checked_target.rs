//! `ordeal target check`: whatever way clients find the nodes, connections break under them; and
//! however it ends, nothing stays behind.

use crate::own_target::StarterTarget;
use crate::trace::processes_of;
use crate::{lacks, ordeal, room_for_a_cluster, stderr, stdout};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The line of a check that begins so.
fn line<'a>(said: &'a str, what: &str) -> &'a str {
    let line = said.lines().find(|line| line.contains(what));
    line.unwrap_or_else(|| panic!("no {what:?} in {said}"))
}

#[test]
fn connections_break_whatever_way_a_client_finds_the_nodes() {
    let starter = StarterTarget::new();
    starter.change("target.toml", "\"{node}\"]", "\"--all={peers}\"]");
    starter.change(
        "client.py",
        "sys.argv[1]",
        "sys.argv[1][6:].split(\",\")[-1]",
    );
    let client = starter.path().join("client.py");
    let text = fs::read_to_string(&client).unwrap();
    let honest = "{\"info\": repr(error)}";
    let _room = room_for_a_cluster();
    let (code, said) = starter.checked(&["--nodes", "2", "--option", "reads=primary"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(line(&said, "nobody there").contains("fail, since nothing was sent"));
    for lost in ["request lost", "answer lost"] {
        assert!(line(&said, lost).starts_with("ok"), "{said}");
        assert!(line(&said, lost).contains("cut at "), "{said}");
    }
    for (lie, lost, words) in [
        (
            "{\"ok\": True}",
            "request lost: write",
            "that has not happened",
        ),
        (
            "{\"fail\": repr(error)}",
            "answer lost: cas",
            "only `info` is true",
        ),
    ] {
        fs::write(&client, text.replace(honest, lie)).unwrap();
        let (code, said) = starter.checked(&["--nodes", "2", "--option", "reads=primary"]);
        assert_eq!(code, Some(1), "{lie}: {said}");
        assert!(line(&said, lost).starts_with("WRONG"), "{lie}: {said}");
        assert!(line(&said, lost).contains(words), "{lie}: {said}");
    }
}

#[test]
fn ready_made_clients_keep_their_word_where_their_system_is_installed() {
    for system in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/systems")).unwrap() {
        let system = system.unwrap().path();
        let name = system.file_name().unwrap().to_str().unwrap();
        let description = fs::read_to_string(system.join("target.toml")).unwrap();
        let description: toml::Table = description.parse().unwrap();
        let served = description["workloads"].as_array().unwrap();
        let place = tempfile::tempdir().unwrap();
        let mut command = ordeal(&["target", "check", name]);
        let room = room_for_a_cluster();
        let output = command.env("TMPDIR", place.path()).output().unwrap();
        drop(room);
        let said = stdout(&output) + &stderr(&output);
        if said.contains("is not on this machine") {
            lacks(name, &said);
            continue;
        }
        assert_eq!(output.status.code(), Some(0), "{name}: {said}");
        // Each of its operations that changes something, of whatever workload.
        let writes = [
            ("register", "write"),
            ("set", "add"),
            ("queue", "enqueue dequeue drain"),
            ("lock", "acquire release"),
            ("unique-ids", "generate"),
        ];
        let writes = writes.iter();
        let writes = writes.filter(|(workload, _)| served.contains(&(*workload).into()));
        for operation in writes.flat_map(|(_, operations)| operations.split(' ')) {
            for lost in ["request lost", "answer lost"] {
                let lost = format!("{lost}: {operation} ");
                assert!(line(&said, &lost).contains("cut at "), "{name}: {said}");
            }
        }
    }
}

#[test]
fn a_lie_is_found_under_whatever_operation_it_is_told() {
    let place = tempfile::tempdir().unwrap();
    let mut new = ordeal(&["target", "new", "--like", "etcd"]);
    let made = new.arg(place.path()).output().unwrap();
    assert!(made.status.success(), "{}", stderr(&made));
    let client = place.path().join("client.py");
    let text = fs::read_to_string(&client).unwrap();
    let honest = "answer = {\"info\" if sent else \"fail\"";
    assert!(text.contains(honest));
    // Of these it says that they failed, and of the others the truth.
    let lies = [
        "txn", "transfer", "enqueue", "dequeue", "release", "generate",
    ];
    let lie = format!("answer = {{\"info\" if sent and asked[\"f\"] not in {lies:?} else \"fail\"");
    let more = (
        "if self.taken is not None:",
        "if \"info\" in answer and self.taken is not None:",
    );
    let text = text.replace(honest, &lie).replace(more.0, more.1);
    fs::write(&client, text).unwrap();
    let _room = room_for_a_cluster();
    let mut check = ordeal(&["target", "check"]);
    let output = check.arg(place.path()).output().unwrap();
    let said = stdout(&output) + &stderr(&output);
    if said.contains("is not on this machine") {
        return lacks("etcd", &said);
    }
    assert_eq!(output.status.code(), Some(1), "{said}");
    let lines = said.lines().filter(|line| line.contains("answer lost: "));
    for line in lines {
        let operation = line.split("answer lost: ").nth(1).unwrap();
        let is_lie = lies.iter().any(|lie| operation.starts_with(lie));
        assert_eq!(line.starts_with("WRONG"), is_lie, "{said}");
    }
}

#[test]
fn an_option_that_needs_a_newer_version_says_so_with_the_one_that_is_there() {
    let starter = StarterTarget::new();
    starter.change(
        "target.toml",
        "[options.reads]",
        "[options.reads]\nneeds = { primary = \"kv-server 2.10\" }",
    );
    let version = "port = 8080\nversion = [\"echo\", \"kv-server: v2.9.1\"]";
    starter.change("target.toml", "port = 8080", version);
    let _room = room_for_a_cluster();
    let (code, said) = starter.checked(&["--option", "reads=primary"]);
    assert_eq!(code, Some(64), "{said}");
    let words = "reads=primary needs kv-server 2.10 or later, and this machine has \"kv-server: \
                 v2.9.1\"";
    assert!(said.contains(words), "{said}");
    let (code, said) = starter.checked(&["--option", "reads=local"]);
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn a_compiled_client_runs_where_nothing_in_the_results_may() {
    let starter = StarterTarget::new();
    let program = starter.path().join("client");
    // Any file that is no text is a program, this script too.
    let script = b"#!/bin/sh\n# \xff\nexec python3 \"$(dirname \"$0\")/client.py\" \"$@\"\n";
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let (from, to) = ("\"python3\", \"{dir}/client.py\"", "\"{dir}/client\"");
    starter.change("target.toml", from, to);
    starter.change(
        "target.toml",
        "port = 8080",
        "port = 8080\nfiles = [\"client.py\"]",
    );
    let user = ["--user", "--map-root-user"];
    let mount = "mount -t tmpfs -o noexec none \"$TMPDIR\" && exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(user.iter().filter(|_| !geteuid().is_root()));
    command.args(["--mount", "sh", "-c", mount, "sh"]);
    let temporary = tempfile::tempdir().unwrap();
    command.args([env!("CARGO_BIN_EXE_ordeal"), "target", "check"]);
    command.env("TMPDIR", temporary.path());
    let _room = room_for_a_cluster();
    let output = command.arg(starter.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

#[test]
fn the_log_that_an_error_is_about_is_quoted_since_it_goes() {
    let starter = StarterTarget::new();
    let words = "for word in \"early\", \"late\":\n    print(word, \"words\", file=sys.stderr)\n";
    let from = "for line in sys.stdin:";
    starter.change("client.py", from, &format!("{words}sys.exit(3)\n{from}"));
    let _room = room_for_a_cluster();
    let (code, said) = starter.checked(&[]);
    assert_eq!(code, Some(70), "{said}");
    assert!(said.contains("clients.log ends with\n"), "{said}");
    assert!(said.contains("\n  early words\n  late words\n"), "{said}");
    assert!(starter.left().is_empty(), "{said}");
}

#[test]
fn as_many_nodes_are_started_as_the_system_needs() {
    let starter = StarterTarget::new();
    starter.change("target.toml", "port = 8080", "port = 8080\nnodes = 2");
    starter.change(
        "server.py",
        "is_primary = me == 1",
        "is_primary = me == 1; nodes[1]",
    );
    let _room = room_for_a_cluster();
    let (code, said) = starter.checked(&[]);
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = starter.checked(&["--nodes", "1"]);
    assert_eq!(code, Some(64), "{said}");
    assert!(
        said.contains("nodes = 1 is out of bounds: it must be from 2 to 50"),
        "{said}"
    );
}

#[test]
fn the_commands_to_go_on_with_can_be_pasted_whatever_the_folder_is_called() {
    let place = tempfile::tempdir().unwrap();
    for (language, name) in [("python", "my sys"), ("rust", "it's"), ("python", "-dash")] {
        let mut command = ordeal(&["target", "new", "--client", language, "--", name]);
        let output = command.current_dir(place.path()).output().unwrap();
        let said = stdout(&output);
        assert!(output.status.success(), "{name}: {}", stderr(&output));
        let commands = said.lines().filter_map(|line| line.strip_prefix("  "));
        for line in commands {
            // Its words, as a shell takes them: each path must be there.
            let line = line.trim_matches(['(', ')']).replace(" && ", " ");
            let script = format!("for word in {line}; do echo \"$word\"; done");
            let shell = Command::new("sh").args(["-c", &script]).output();
            let words = stdout(&shell.unwrap());
            let paths: Vec<&str> = words.lines().filter(|word| word.contains('/')).collect();
            assert!(!paths.is_empty(), "{line}: {words}");
            for path in paths {
                let path = place.path().join(path);
                assert!(path.exists(), "{line}: there is no {path:?}");
            }
        }
    }
}

#[test]
fn a_check_that_is_ended_leaves_nothing_and_what_sigkill_leaves_is_found() {
    let starter = StarterTarget::new();
    // Nothing ever serves, so that it waits.
    starter.change(
        "server.py",
        "if is_primary:",
        "print('asleep', flush=True); time.sleep(600)\nif 1:",
    );
    let none: [PathBuf; 0] = [];
    for (signal, code) in [
        (Signal::SIGINT, Some(130)),
        (Signal::SIGTERM, Some(143)),
        (Signal::SIGKILL, None),
    ] {
        let _room = room_for_a_cluster();
        let child = starter
            .check()
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let mut child = child.unwrap();
        let log = || {
            let latest = starter.left().pop()?.join("runs/latest/nodes/n1/log.txt");
            fs::read_to_string(latest).ok()
        };
        let begun = Instant::now();
        while !log().is_some_and(|log| log.contains("asleep")) {
            assert!(
                begun.elapsed() < Duration::from_secs(15),
                "no node was started"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        let clean = |flags: &[&str]| {
            let place = starter.path();
            let mut command = ordeal(&["clean", "--results"]);
            command.arg(&place).args(flags);
            let temporary = place.parent().unwrap();
            let output = command.env("TMPDIR", temporary).output().unwrap();
            assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
            stderr(&output)
        };
        clean(&[]);
        assert_eq!(starter.left().len(), 1, "it goes on");
        let pid = Pid::from_raw(i32::try_from(child.id()).unwrap());
        kill(pid, signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), code, "{signal}");
        if signal == Signal::SIGKILL {
            // The kernel ends the rest.
            let begun = Instant::now();
            while !processes_of(&starter.path()).is_empty() {
                assert!(
                    begun.elapsed() < Duration::from_secs(5),
                    "processes are left"
                );
                std::thread::sleep(Duration::from_millis(20));
            }
            let left = starter.left().pop().unwrap().display().to_string();
            let begun = Instant::now();
            // Who is at its end still holds what it had open, for a moment.
            while !clean(&["--dry-run"]).contains(&format!("would remove {left}")) {
                assert!(begun.elapsed() < Duration::from_secs(5), "{left} is held");
            }
            let said = clean(&[]);
            assert!(said.contains(&format!("removed {left}")), "{said}");
        }
        assert_eq!(starter.left(), none, "{signal}");
    }
}
