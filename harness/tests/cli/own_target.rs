//! Targets of one's own: from `ordeal target new` to a verdict, and all that can be wrong with a
//! description or a client.

use crate::trace::processes_of;
use crate::{ordeal, room_for, stderr, stdout};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A starter of its own, to be spoilt.
pub(crate) struct StarterTarget(TempDir);

impl StarterTarget {
    pub(crate) fn new() -> Self {
        let folder = TempDir::with_prefix("ordeal-test-").unwrap();
        let starter = StarterTarget(folder);
        let made = ordeal(&["target", "new"])
            .arg(starter.path())
            .output()
            .unwrap();
        assert!(made.status.success(), "{}", stderr(&made));
        starter
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.path().join("kv")
    }

    /// Replaces a text that must be there.
    pub(crate) fn change(&self, file: &str, from: &str, to: &str) {
        let path = self.path().join(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{file} has no {from:?}");
        fs::write(path, text.replacen(from, to, 1)).unwrap();
    }

    /// A check of it, whose temporary files are beside it.
    pub(crate) fn check(&self) -> Command {
        let mut command = ordeal(&["target", "check"]);
        command.arg(self.path()).env("TMPDIR", self.0.path());
        command
    }

    /// How a check of it ends, and all that it says.
    pub(crate) fn checked(&self, flags: &[&str]) -> (Option<i32>, String) {
        let output = self.check().args(flags).output().unwrap();
        (output.status.code(), stdout(&output) + &stderr(&output))
    }

    /// All that checks have left.
    pub(crate) fn left(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path()).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        paths.filter(|path| *path != self.path()).collect()
    }
}

/// What is wrong in `target.toml`, and what is said of it before anything starts.
const DESCRIPTIONS: [(&str, &str, &str); 12] = [
    ("port = 8080", "port = ", "does not describe a target"),
    ("port = 8080", "prot = 8080", "unknown field `prot`"),
    (
        "port = 8080",
        "port = 80800",
        "invalid value: integer `80800`",
    ),
    (
        "\"{data}\"",
        "\"{dat}\"",
        "command: there is nothing called {dat} (did you mean {data}?)",
    ),
    (
        "\"{data}\"",
        "\"{data\"",
        "command: the brace at \"{data\" names nothing",
    ),
    (
        "\"register\"",
        "\"registers\"",
        "there is no workload \"registers\"",
    ),
    (
        "[\"register\"]",
        "[]",
        "workloads: name at least one of register, set",
    ),
    (
        "command = [\"python3\"",
        "command = [\"python9\"",
        "python9 is not on this machine: try it",
    ),
    (
        "server.py",
        "sever.py",
        "sever.py, which the description names; put it there, or build it first",
    ),
    (
        "peers = \"{ip}",
        "peers = \"{data}",
        "lists.peers: there is nothing called {data}",
    ),
    (
        "[options.reads]",
        "[options.peers]",
        "options.peers: is taken",
    ),
    (
        "\"{node}\"]",
        "\"{node}\"]\nat_once = 0",
        "client.at_once: must be from 1 to 1024",
    ),
];

#[test]
fn a_description_that_cannot_be_is_refused_before_anything_starts() {
    let starter = StarterTarget::new();
    starter.change(
        "target.toml",
        "port = 8080",
        "port = 8080\ninstall = \"try it\"",
    );
    let path = starter.path().join("target.toml");
    let text = fs::read_to_string(&path).unwrap();
    for (from, to, words) in DESCRIPTIONS {
        assert!(text.contains(from), "{from}");
        fs::write(&path, text.replacen(from, to, 1)).unwrap();
        let (code, said) = starter.checked(&[]);
        assert_eq!(code, Some(64), "{to}: {said}");
        assert!(said.contains(words), "{to}: {said}");
    }
    let number = "[options.lag]\nnumber = true\ndefault = \"0\"\n[options.reads]";
    fs::write(&path, text.replace("[options.reads]", number)).unwrap();
    let place = starter.path().display().to_string();
    for (option, words) in [
        (
            "raeds=local",
            "there is no option \"raeds\" (did you mean reads?)",
        ),
        ("reads=prim", "there is no value of the option \"prim\""),
        ("reads", "write it as NAME=VALUE"),
        (
            "lag=abc",
            "--option lag=abc: \"abc\" is no whole number from 0",
        ),
    ] {
        let args = ["run", "--dry-run", "--target", &place, "--option", option];
        let output = ordeal(&args).output().unwrap();
        assert_eq!(output.status.code(), Some(64), "{option}");
        assert!(
            stderr(&output).contains(words),
            "{option}: {}",
            stderr(&output)
        );
    }
}

/// What is wrong in `client.py`, how the check ends, and what is said of it.
const CLIENTS: [(&str, &str, i32, &str); 18] = [
    (
        "print(\"ready\"",
        "print(\"hello\"",
        70,
        "began with \"hello\", not `ready`",
    ),
    (
        "print(\"ready\", flush=True)",
        "import time; time.sleep(60)",
        70,
        "did not say `ready` within 8s",
    ),
    (
        "print(\"ready\"",
        "sys.exit(\"no luck\")\nprint(\"ready\"",
        70,
        "its last words: no luck",
    ),
    (
        "import http.client",
        "import htp.client",
        70,
        "No module named 'htp'",
    ),
    (
        "    print(json.dumps({\"id\": request[\"id\"], **answer(request)}), flush=True)",
        "    pass",
        70,
        "no answer within 1s",
    ),
    (
        "**answer(request)}",
        "**answer(request), \"really\": 1}",
        70,
        "an answer has one of `ok`",
    ),
    (
        "print(json.dumps({\"id\": request[\"id\"], **answer(request)})",
        "print(answer(request)",
        70,
        "which is no answer: no JSON",
    ),
    (
        "flush=True)\n",
        "flush=True); print(1)\n",
        70,
        "said \"1\", which is no answer",
    ),
    (
        "    print(json.dumps({\"id\"",
        "    print(json.dumps({\"id\": request[\"id\"], \"ok\": 1}))\n    print(json.dumps({\"id\"",
        70,
        "nobody asked, or it was answered before",
    ),
    (
        "status == 200}\n    return",
        "str(status)}\n    return",
        70,
        "cas answers true or false",
    ),
    (
        "{\"info\": repr(error)}",
        "{\"fail\": repr(error)}",
        1,
        "after a request went out only `info`",
    ),
    (
        "{\"info\": repr(error)}",
        "{\"fail\" if isinstance(error, TimeoutError) else \"info\": repr(error)}",
        1,
        "after a request went out only `info`",
    ),
    (
        "{\"info\": repr(error)}",
        "{\"ok\": True}",
        1,
        "that has not happened: the connection broke before the request reached the node",
    ),
    ("int(body)", "body.decode()", 70, "stands for a number"),
    (
        "return None, {\"info\": repr(error)}",
        "return ask(request)",
        1,
        "it asked again by itself",
    ),
    (
        "return None, {\"info\": repr(error)}",
        "raise",
        70,
        "ended when it was asked",
    ),
    // A child that nobody waits for, in a session of its own: the check's own end takes it along.
    (
        "print(\"ready\"",
        "import os, time\nif os.fork() == 0:\n    os.setsid(); time.sleep(600)\nprint(\"ready\"",
        0,
        "never `fail` for what happened",
    ),
    // The child serves on.
    (
        "print(\"ready\"",
        "import os\nif os.fork():\n    os._exit(0)\nprint(\"ready\"",
        0,
        "never `fail` for what happened",
    ),
];

#[test]
fn a_client_that_does_not_keep_its_word_is_told_so_and_an_odd_one_leaves_nothing() {
    let _room = room_for(3);
    for some in CLIENTS.chunks(4) {
        std::thread::scope(|all| {
            for client in some {
                all.spawn(|| is_told_so(*client));
            }
        });
    }
}

fn is_told_so((from, to, ends, words): (&str, &str, i32, &str)) {
    let starter = StarterTarget::new();
    starter.change(
        "target.toml",
        "[client]",
        "[times]\nstart = \"8s\"\n[client]",
    );
    starter.change("client.py", from, to);
    let (code, said) = starter.checked(&[]);
    assert_eq!(code, Some(ends), "{to}: {said}");
    assert!(said.contains(words), "{to}: {said}");
    // Clients run from the check's own folder, which is beside the target's.
    let left = processes_of(starter.0.path());
    assert!(left.is_empty(), "{to} left {left:?}");
    assert_eq!(starter.left(), [] as [PathBuf; 0], "{to}");
}
