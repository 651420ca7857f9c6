//! Starter targets with invalid descriptions and with faulty clients, under `ordeal target check`.

use crate::leaks::processes_of;
use crate::script::{LIGHT, assert_contains, assert_error, script};
use crate::{Finish, Results, copy_files, edit, ordeal, prerequisite, read, stderr, stdout};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::PathBuf;
use std::process::Command;

tests! {
    invalid_description_is_rejected_before_anything_starts,
    plan_names_a_target_relative_to_itself,
    missing_installation_is_one_line_and_leaves_no_run,
    limit_ends_a_version_command_that_hangs,
    server_with_its_own_user_works_below_a_private_directory: Cluster(3),
    server_with_its_own_user_starts_from_a_private_directory: Cluster(3),
    check_of_several_services_leaves_nothing_behind,
    check_detects_faulty_clients_and_keeps_only_their_logs: SlowAlone("takes 30 s"),
}

/// Returns a client for the starter's server that implements the protocol without `ordeal_client`,
/// so that a test can make it violate the protocol.
fn plain_client() -> String {
    include_str!("../released/e5442589/kv/client.py").replace("within_ms", "timeout_ms")
}

/// A target created by `ordeal target new` in a temporary directory, for a test to modify.
pub(crate) struct StarterTarget(pub(crate) Results);

impl StarterTarget {
    pub(crate) fn new() -> Self {
        prerequisite::python();
        let starter = StarterTarget(Results::new());
        ordeal(&["target", "new"]).arg(starter.path()).exits(0);
        starter
    }

    /// Returns a starter target whose client is [`plain_client`].
    pub(crate) fn with_plain_client() -> Self {
        let starter = StarterTarget::new();
        fs::write(starter.path().join("client.py"), plain_client()).unwrap();
        starter
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.at("kv")
    }

    /// Replaces the first occurrence of `from` in `file`. Panics if there is none.
    pub(crate) fn change(&self, file: &str, from: &str, to: &str) {
        edit(&self.path().join(file), from, to);
    }

    /// Adds `keys` to the top-level table of `target.toml`.
    pub(crate) fn declare(&self, keys: &str) {
        let port = "port = 8080";
        self.change("target.toml", port, &format!("{port}\n{keys}"));
    }

    /// Returns an `ordeal target check` command whose temporary files are created next to the
    /// target.
    pub(crate) fn check(&self) -> Command {
        let mut command = ordeal(&["target", "check"]);
        command.arg(self.path()).env("TMPDIR", self.0.path());
        command
    }

    /// Runs `ordeal target check`, asserts its exit code, and returns its combined output.
    #[track_caller]
    pub(crate) fn checked(&self, flags: &[&str], code: i32) -> String {
        let output = self.check().args(flags).exits(code);
        stdout(&output) + &stderr(&output)
    }

    /// Returns the temporary files that checks have left behind.
    pub(crate) fn left(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path()).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        paths.filter(|path| *path != self.path()).collect()
    }
}

/// Replacements that make `target.toml` invalid.
const INVALID_DESCRIPTIONS: [(&str, &str); 13] = [
    ("port = 8080", "port = eighty"),
    ("port = 8080", "prot = 8080"),
    ("port = 8080", "port = 80800"),
    ("\"{data}\"", "\"{dat}\""),
    ("\"{data}\"", "\"{data\""),
    ("\"register\"", "\"registers\""),
    ("command = [\"python3\"", "command = [\"python9\""),
    ("server.py", "sever.py"),
    ("{dir}/server.py", "server.py"),
    ("peers = \"{ip}", "peers = \"{seed}"),
    ("[options.reads]", "[options.peers]"),
    ("protocol = 2", "max_concurrent_requests = 0"),
    ("protocol = 2", "at_once = 2\nmax_concurrent_requests = 2"),
];

fn invalid_description_is_rejected_before_anything_starts() {
    let starter = StarterTarget::new();
    starter.declare("install = \"try it\"");
    let path = starter.path().join("target.toml");
    let text = read(&path);
    let mut errors = String::new();
    for (from, to) in INVALID_DESCRIPTIONS {
        assert!(text.contains(from), "{from}");
        fs::write(&path, text.replacen(from, to, 1)).unwrap();
        let message = starter.checked(&[], 64);
        errors += &format!("{to:?} => {}\n", message.trim_end());
    }
    let number = "[options.lag]\nnumber = true\ndefault = \"0\"\n[options.reads]";
    fs::write(&path, text.replace("[options.reads]", number)).unwrap();
    let target = starter.path().display().to_string();
    for option in ["raeds=local", "reads=prim", "reads", "lag=abc"] {
        let args = ["run", "--dry-run", "--target", &target, "--option", option];
        let output = ordeal(&args).exits(64);
        errors += &format!("--option {option} => {}\n", stderr(&output).trim_end());
    }
    let absolute = starter.path().canonicalize().unwrap().display().to_string();
    insta::assert_snapshot!(errors.replace(&absolute, "DIR").replace(&target, "DIR"));
}

fn plan_names_a_target_relative_to_itself() {
    let starter = StarterTarget::new();
    let plan = starter.0.write("kv/plan.toml", "target = './'\nseed = 1");
    let from_plan = ordeal(&["run", "--dry-run", &plan]).exits(0);
    let mut from_flag = ordeal(&["run", "--dry-run", "--seed", "1", "--target"]);
    let from_flag = from_flag.arg(starter.path()).exits(0);
    assert_eq!(stdout(&from_plan), stdout(&from_flag));
}

fn missing_installation_is_one_line_and_leaves_no_run() {
    let starter = StarterTarget::new();
    starter.declare("version = ['python3', '-c', 'import absent_driver']");
    let target = starter.path().display().to_string();
    let error = stderr(&starter.0.command(&["--target", &target]).exits(64));
    assert!(error.contains("No module named 'absent_driver'"), "{error}");
    assert!(!error.contains("Traceback"), "{error}");
    assert_eq!(fs::read_dir(starter.0.at("runs")).unwrap().count(), 0);
}

fn check_of_several_services_leaves_nothing_behind() {
    prerequisite::python();
    if !cfg!(target_arch = "x86_64") {
        prerequisite::missing("x86_64", "the stored image has this architecture");
    }
    let (files, temporary) = (Results::new(), Results::new());
    copy_files("tests/released/e3926801", files.path());
    // The image lacks its program, so the check ends once the services have their host names.
    let mut check = files.ordeal("target check ./image");
    let error = stderr(&check.env("TMPDIR", temporary.path()).exits(70));
    assert!(error.contains("exited during startup"), "{error}");

    // The logs of a failed check stay until they are cleaned.
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 1);
    let mut clean = files.ordeal("clean");
    clean.env("TMPDIR", temporary.path()).exits(0);
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
}

/// Modifications of `client.py`: the old and the new code, the exit code of the check, and for exit
/// code 70 a value that the error must quote.
const CLIENTS: [(&str, &str, i32, &str); 18] = [
    ("print(\"ready\"", "print(\"hello\"", 70, "hello"),
    (
        "print(\"ready\", flush=True)",
        "import time; time.sleep(60)",
        70,
        "20s",
    ),
    (
        "print(\"ready\"",
        "sys.exit(\"no luck\")\nprint(\"ready\"",
        70,
        "no luck",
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
        "\"timeout_ms\":1000",
    ),
    (
        "**answer(request)}",
        "**answer(request), \"really\": 1}",
        70,
        "`ok`",
    ),
    (
        "print(json.dumps({\"id\": request[\"id\"], **answer(request)})",
        "print(answer(request)",
        70,
        "{'",
    ),
    ("flush=True)\n", "flush=True); print(1)\n", 70, "\"1\""),
    (
        "    print(json.dumps({\"id\"",
        "    print(json.dumps({\"id\": request[\"id\"], \"ok\": 1}))\n    print(json.dumps({\"id\"",
        70,
        "\\\"id\\\"",
    ),
    (
        "status == 200}\n    return",
        "str(status)}\n    return",
        70,
        "\"cas\"",
    ),
    ("{\"info\": repr(error)}", "{\"fail\": repr(error)}", 1, ""),
    (
        "{\"info\": repr(error)}",
        "{\"fail\" if isinstance(error, TimeoutError) else \"info\": repr(error)}",
        1,
        "",
    ),
    ("{\"info\": repr(error)}", "{\"ok\": True}", 1, ""),
    ("int(body)", "body.decode()", 70, "\"read\""),
    (
        "return None, {\"info\": repr(error)}",
        "return ask(request)",
        1,
        "",
    ),
    (
        "return None, {\"info\": repr(error)}",
        "raise",
        70,
        "{\"id\":",
    ),
    // An orphaned child in its own session must not outlive the check.
    (
        "print(\"ready\"",
        "import os, time\nif os.fork() == 0:\n    os.setsid(); time.sleep(600)\nprint(\"ready\"",
        0,
        "",
    ),
    // The parent exits, and its child keeps serving requests.
    (
        "print(\"ready\"",
        "import os\nif os.fork():\n    os._exit(0)\nprint(\"ready\"",
        0,
        "",
    ),
];

fn check_detects_faulty_clients_and_keeps_only_their_logs() {
    let mut failures = Vec::new();
    for batch in CLIENTS.chunks(4) {
        std::thread::scope(|scope| {
            let checks = batch
                .iter()
                .map(|client| scope.spawn(|| check_client(*client)));
            let checks: Vec<_> = checks.collect();
            failures.extend(checks.into_iter().filter_map(|check| check.join().unwrap()));
        });
    }
    insta::assert_snapshot!(failures.join("\n"));
}

/// Checks a modified client. Returns the first failed check, if any, with numbers masked.
fn check_client((from, to, exit_code, value): (&str, &str, i32, &str)) -> Option<String> {
    let starter = StarterTarget::with_plain_client();
    starter.change("client.py", from, to);
    let message = starter.checked(&["--nodes", "1"], exit_code);
    assert!(message.contains(value), "{to}: {message}");
    // Clients run from the check's temporary directory, which is next to the target.
    let left = processes_of(starter.0.path());
    assert!(left.is_empty(), "{to} left {left:?}");

    // A failed check keeps its logs, and prints their location.
    let kept = starter.left();
    assert_eq!(kept.len(), usize::from(exit_code != 0), "{to}: {kept:?}");
    for directory in kept {
        assert_contains(&message, &[directory.to_str().unwrap()]);
    }

    let failure = message.lines().find(|line| line.starts_with("WRONG"));
    let failure = failure.filter(|_| exit_code == 1)?;
    // The client's own reason, in parentheses, depends on when the connection broke.
    let failure = match (failure.find('('), failure.rfind(')')) {
        (Some(start), Some(end)) => [&failure[..=start], &failure[end..]].concat(),
        _ => failure.to_owned(),
    };
    let words = failure.split_whitespace();
    let words = words.map(|word| word.replace(|c: char| c.is_ascii_digit(), ""));
    Some(format!("{to} => {}", words.collect::<Vec<_>>().join(" ")))
}

fn limit_ends_a_version_command_that_hangs() {
    let starter = StarterTarget::new();
    starter.declare("version = ['sleep', '600']");

    let output = starter.0.exits("run --target ./kv --limit 5s", 2);
    assert_contains(&stderr(&output), &["`version`", "--limit"]);
    assert!(!starter.0.at("results").exists());
}

fn server_with_its_own_user_works_below_a_private_directory() {
    prerequisite::root();
    let (home, starter) = (Results::new(), StarterTarget::new());
    starter.declare("user = '1234'");
    let plan = home.plan(&script(&format!("{LIGHT}\nnodes = 1"), "wait = 'ok 30'"));
    let target = starter.path();
    let run_with_mode = |mode| {
        chown(home.path(), Some(1001), Some(1001)).unwrap();
        fs::set_permissions(home.path(), fs::Permissions::from_mode(mode)).unwrap();
        home.run(&[&plan, "--target", target.to_str().unwrap()])
    };

    home.assert_no_violation(&run_with_mode(0o750));
    let advice = format!("chmod o+x {}", home.path().display());
    assert_error(&run_with_mode(0o700), 70, &[&advice]);
}

fn server_with_its_own_user_starts_from_a_private_directory() {
    prerequisite::root();
    let (results, starter) = (Results::new(), StarterTarget::new());
    let (home, target) = (starter.0.path(), starter.path());
    starter.declare("user = '1234'");
    // The run copies the target's directory, but not a server that lies next to it.
    let server = home.join("server.py");
    fs::rename(target.join("server.py"), &server).unwrap();
    starter.change("target.toml", "{dir}/server.py", server.to_str().unwrap());
    chown(home, Some(1001), Some(1001)).unwrap();
    fs::set_permissions(home, fs::Permissions::from_mode(0o750)).unwrap();

    let plan = results.plan(&script(&format!("{LIGHT}\nnodes = 1"), "wait = 'ok 30'"));
    results.assert_no_violation(&results.run(&[&plan, "--target", target.to_str().unwrap()]));
}
