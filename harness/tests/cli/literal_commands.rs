//! Targets whose nodes start with literal commands, in their own project directory.

use crate::leaks::{processes_with, send};
use crate::rootless::Rootless;
use crate::script::{LIGHT, assert_contains, assert_error, assert_exit, script, wait_until};
use crate::{Finish, Results, has_text, prerequisite, read, source, stderr};
use nix::sys::signal::Signal;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

tests! {
    writes_land_on_the_simulated_disk: Cluster(6),
    writes_of_an_ordinary_user_land_on_the_disk: Cluster(6),
    writes_land_in_the_run_without_a_simulated_disk: Cluster(4),
    relative_writes_land_in_the_run_without_namespaces: Unprivileged(4),
    deletions_survive_a_power_loss_but_not_a_wipe: Cluster(4),
    power_loss_drops_unsynced_changes_to_the_project: Cluster(4),
    disk_faults_reach_the_project_on_both_backends: Cluster(6),
    replay_needs_the_project_and_shows_its_commands: Cluster(3),
    unusable_commands_are_rejected_before_a_run,
    after_start_is_repeated_and_follows_every_start: Cluster(4),
    failing_after_start_is_quoted: Cluster(3),
    secrets_end_with_a_killed_run: Cluster(4),
}

const CLIENT: &str = "name = 'kv'\nworkloads = ['register']\nfailover = false\n\
                      client.command = ['python3', '{dir}/client.py', '{ip}', '{port}']\n\
                      client.unsupported = ['cas']\nclient.protocol = 2";

/// Makes the directory of `results` a project with these `keys` in its `target.toml`. Returns the
/// path of a plan with one node, the `settings` and the `steps`.
fn project(results: &Results, keys: &str, settings: &str, steps: &str) -> String {
    prerequisite::python();
    for name in ["server.py", "client.py"] {
        results.write(name, read(source("tests/literal").join(name)));
    }
    results.write("state/conf", "c");
    let target = results.write("target.toml", format!("{CLIENT}\n{keys}"));

    // An ordinary user can change only its own files.
    let owner = results.path().metadata().unwrap();
    for name in ["state", "state/conf"] {
        chown(results.at(name), Some(owner.uid()), Some(owner.gid())).unwrap();
    }
    let settings = format!("target = '{target}'\nnodes = 1\nseed = 1\n{settings}\n{LIGHT}");
    results.plan(&script(&settings, steps))
}

/// Returns the keys of one node that runs `line`, with the port as `$PORT`.
fn one_node(line: &str) -> String {
    format!("commands = ['''export PORT=28471; {line}''']\nports = [28471]")
}

/// Returns the steps that inject `fault` between two periods in which the only node serves.
fn interrupt(fault: &str) -> String {
    format!("wait = 'ok 10'\ninject = '{fault}'\nheal = 'all'\nwait = 'ok 20'\n")
}

/// Returns the lines in which the server has printed its files.
fn found(results: &Results) -> Vec<String> {
    let log = results.read("nodes/n1/log.txt");
    let lines = log.lines().filter_map(|line| line.strip_prefix("found "));
    lines.map(str::to_owned).collect()
}

/// Runs a node that appends to files all over the machine, and restarts it with each of `faults`.
/// `run` starts ordeal without arguments.
fn assert_writes_are_redirected(
    results: &Results,
    mut run: Command,
    settings: &str,
    faults: &[&str],
) {
    let name = results.path().file_name().unwrap().display();
    let outside = ["/tmp", "/var/tmp", "/var/lib", ""].map(|root| format!("{root}/{name}.d/1"));
    let home = Results::new();
    let owner = results.path().metadata().unwrap();
    chown(home.path(), Some(owner.uid()), Some(owner.gid())).unwrap();

    let files = format!(
        "new state/new $PWD/absolute ~/.kv {{data}}/1 {}",
        outside.join(" ")
    );
    let keys = one_node(&format!("python3 server.py $PORT state/conf {files} &"));
    let steps = String::from_iter(faults.iter().copied().map(interrupt));
    let plan = project(results, &keys, settings, &steps);
    run.args(["run", &plan, "--keep-data", "--results"])
        .arg(results.path());
    results.assert_survived(&run.env("HOME", home.path()).finish());

    let expected = (0..=faults.len()).map(|starts| {
        let marks = "x".repeat(starts);
        let others = format!(" {}", if starts == 0 { "-" } else { &marks });
        format!("c{marks}{}", others.repeat(9))
    });
    assert_eq!(found(results), Vec::from_iter(expected));
    assert!(has_text(
        results.latest("nodes/n1/data/project/state/log"),
        "write"
    ));

    assert_eq!(read(results.at("state/conf")), "c");
    let inside = ["new", "state/new", "state/log", "absolute"].map(|name| results.at(name));
    for path in outside
        .map(PathBuf::from)
        .iter()
        .chain(&inside)
        .chain([&home.at(".kv")])
    {
        assert!(!path.exists(), "{path:?}");
    }
}

fn writes_land_on_the_simulated_disk() {
    prerequisite::fuse();
    let results = Results::new();
    let faults = ["power-loss n1", "kill n1", "stop n1"];
    assert_writes_are_redirected(&results, results.ordeal(""), "", &faults);
}

fn writes_of_an_ordinary_user_land_on_the_disk() {
    prerequisite::fuse();
    let user = Rootless::new("0666");
    let run = user.command(&user.binary());
    assert_writes_are_redirected(&user.results, run, "", &["power-loss n1"]);
}

fn writes_land_in_the_run_without_a_simulated_disk() {
    let user = Rootless::new("0600");
    let run = user.command(&user.binary());
    assert_writes_are_redirected(&user.results, run, "", &["kill n1"]);
    // The user can remove the run.
    user.command(Path::new("rm"))
        .arg("-r")
        .arg(user.results.at("runs"))
        .exits(0);
}

fn relative_writes_land_in_the_run_without_namespaces() {
    let results = Results::new();
    let keys = one_node("cd state && python3 ../server.py $PORT conf ../new");
    let plan = project(
        &results,
        &keys,
        "sandbox = 'unprivileged'",
        &interrupt("kill n1"),
    );
    let output = results.run(&[&plan]);

    results.assert_survived(&output);
    assert_contains(&stderr(&output), &["copy of the project"]);
    assert_eq!(found(&results), ["c -", "cx x"]);
    assert_eq!(read(results.at("state/conf")), "c");
    assert!(!results.at("new").exists());
}

fn deletions_survive_a_power_loss_but_not_a_wipe() {
    prerequisite::fuse();
    let results = Results::new();
    results.write("old", "o");
    let keys = one_node("cat old; mv old moved; sync .; python3 server.py $PORT state/conf moved");
    // The wipe loses the data, so the verdict is of no interest.
    let steps = interrupt("power-loss n1") + &interrupt("damage n1: wipe");
    let plan = project(&results, &keys, "", &steps);
    let output = results.run(&[&plan, "--directories", "strict", "--unsurvivable"]);
    assert!(
        results.latest("verdict.json").exists(),
        "{}",
        stderr(&output)
    );

    let log = results.read("nodes/n1/log.txt");
    assert_eq!(log.matches("ofound c o\n").count(), 2, "{log}");
    assert_eq!(found(&results), ["cx ox"], "{log}");
    assert_eq!(read(results.at("old")), "o");
}

fn power_loss_drops_unsynced_changes_to_the_project() {
    prerequisite::fuse();
    let results = Results::new();
    results.write("unsynced", "u");
    let keys = one_node(
        "echo found $(cat unsynced); printf x >>unsynced; python3 server.py $PORT >/dev/null",
    );
    let steps = interrupt("kill n1") + &interrupt("power-loss n1");
    results.assert_survived(&results.run(&[&project(&results, &keys, "", &steps)]));

    // The disks are flushed before the first fault, so only the second start's change is lost.
    assert_eq!(found(&results), ["u", "ux", "ux"]);
}

fn disk_faults_reach_the_project_on_both_backends() {
    prerequisite::fuse();
    for backend in ["fuse", "seccomp"] {
        let results = Results::new();
        let steps = "wait = 'ok 10'\ninject = 'disk n1: slow-fsync 5ms'\nwait = 'ok 30'";
        let plan = project(&results, &one_node("python3 server.py $PORT"), "", steps);
        results.assert_survived(&results.run(&[&plan, "--disk", backend]));
        assert_eq!(results.proofs().len(), 1, "{backend}");
    }
}

fn replay_needs_the_project_and_shows_its_commands() {
    let (sources, results) = (Results::new(), Results::new());
    let keys = one_node("python3 server.py $PORT");
    let plan = project(&sources, &keys, "", &interrupt("pause n1"));
    results.assert_survived(&results.run(&[&plan]));
    assert_contains(
        &results.read("plan.toml"),
        &[sources.path().to_str().unwrap()],
    );

    let replayed = results.exits("run runs/latest/plan.toml --results .", 0);
    assert_contains(&stderr(&replayed), &["python3 server.py $PORT"]);
    drop(sources);
    let failed = results
        .ordeal("run runs/latest/plan.toml --results .")
        .finish();
    assert_error(&failed, 64, &["the project's directory", "was not found"]);
}

fn unusable_commands_are_rejected_before_a_run() {
    let results = Results::new();
    for (commands, nodes, expected) in [
        ("'A=1 ./kv', './kv'", "2", "kv does not exist"),
        ("'./server.py'", "1", "not an executable file"),
        ("'server.py'", "1", "write ./server.py"),
        ("'cat', 'cat'", "3", "`nodes` is 3"),
    ] {
        project(
            &results,
            &format!("port = 80\ncommands = [{commands}]"),
            "",
            "",
        );
        let target = results.at("target.toml");
        let output = results.run(&["--target", target.to_str().unwrap(), "--nodes", nodes]);
        assert_error(&output, 64, &[expected]);
        results.assert_no_run();
    }
}

fn after_start_is_repeated_and_follows_every_start() {
    let results = Results::new();
    // Every second attempt fails, and all do until a client has written to the secrets.
    let keys = r#"
        port = 8080
        workdir = "{data}/current"
        command = ["python3", "{dir}/server.py", "{port}", "here"]
        after_start = '''
            test -e {secrets}/client && cd "$ORDEAL_SECRETS" || exit 1
            if rm failed 2>/dev/null; then echo 'joined {"id": {id}}'; else touch failed; false; fi
        '''
        client.has_setup = true
    "#;
    let steps = interrupt("kill n1") + "inject = 'pause n1'\nheal = 'all'\nwait = '1s'";
    let plan = project(&results, keys, "", &format!("wait = '2s'\n{steps}"));
    results.assert_survived(&results.run(&[&plan, "--keep-data"]));

    let log = results.read("nodes/n1/after_start.log");
    assert_eq!(log.matches(r#"joined {"id": 1}"#).count(), 2, "{log}");
    assert_eq!(results.read("nodes/n1/data/current/here"), "xx");
    assert!(!results.latest("secrets").exists());
}

fn failing_after_start_is_quoted() {
    let results = Results::new();
    let keys = one_node("python3 server.py $PORT")
        + "\nafter_start = ['cat', 'absent-{id}']\ntimeouts.startup = '1s'";
    let output = results.run(&[&project(&results, &keys, "", "wait = '1s'")]);
    assert_exit(&output, 70);
    assert_contains(
        &stderr(&output),
        &["`cat absent-{id}` exited with 1: cat: absent-1"],
    );
}

fn secrets_end_with_a_killed_run() {
    for sandbox in ["namespaces", "unprivileged"] {
        let (results, temporary) = (Results::new(), Results::new());
        let keys = one_node("python3 server.py $PORT")
            + "\nafter_start = 'echo hidden >{secrets}/key && echo {secrets}/key'";
        let plan = project(
            &results,
            &keys,
            &format!("sandbox = '{sandbox}'"),
            "wait = '100s'",
        );
        let mut run = results
            .command(&[&plan])
            .env("TMPDIR", temporary.path())
            .start();
        let log = || results.latest("nodes/n1/after_start.log");
        wait_until("the secret", || has_text(log(), "succeeded"));
        let secret = PathBuf::from(read(log()).lines().next().unwrap());

        let pids = processes_with(plan.as_ref()).into_iter();
        // Without namespaces, the process that the user started removes the secrets.
        let is_victim = |pid: &u32| (*pid == run.id()) == (sandbox == "namespaces");
        pids.filter(is_victim)
            .take(1)
            .for_each(|pid| send(pid, Signal::SIGKILL));
        run.wait().unwrap();
        assert!(!secret.exists(), "{sandbox}");
        assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
    }
}
