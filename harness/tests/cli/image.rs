//! Tests nodes that run in container images. All images are built from this machine's programs.

pub(crate) mod builder;
pub(crate) mod sources;

use crate::rootless::Rootless;
use crate::script::{assert_contains, script, timed};
use crate::{Finish, Results, finding, ordeal, prerequisite, read, source, transcript, words};
use builder::{Image, Layer};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

tests! {
    image_runs_as_declared: Cluster(9) => assert_runs_as_declared(&User::current()),
    image_runs_as_declared_without_root:
        Cluster(9) => assert_runs_as_declared(&User::unprivileged()),
    mounts_and_seccomp_faults_reach_the_container: Cluster(5),
    any_user_of_a_container_reports_protocol_events: Cluster(8),
    power_loss_is_unconfirmed_with_data_outside_the_volumes: Cluster(13),
    etcd_image_confirms_every_fault: Slow("takes 50 s"),
    etcd_image_passes_default_runs: Slow("six default runs of etcd"),
}

/// A shell command that sends Antithesis's `setup_complete`.
pub(crate) const SETUP_COMPLETE: &str =
    r#"echo '{"antithesis_setup":{"status":"complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;

/// A user with a private cache of images, and a directory for files and results.
pub(crate) enum User {
    Current(Results),
    Unprivileged(Rootless),
}

impl User {
    pub(crate) fn current() -> Self {
        User::Current(Results::new())
    }

    pub(crate) fn unprivileged() -> Self {
        User::Unprivileged(Rootless::new("0666"))
    }

    pub(crate) fn results(&self) -> &Results {
        match self {
            User::Current(results) => results,
            User::Unprivileged(user) => &user.results,
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.results().path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        self.results().program(name, text);
    }

    pub(crate) fn read(&self, file: &str) -> String {
        self.results().read(file)
    }

    /// Returns an `ordeal` command that runs in the user's directory.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = match self {
            User::Current(_) => ordeal(&[]),
            User::Unprivileged(user) => user.command(&user.binary()),
        };
        command.args(words(line));
        self.results().enter(command)
    }

    /// Runs `ordeal`, asserts that it exits with `code`, and returns its output.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, line: &str) -> String {
        transcript(&self.command(line).exits(code))
    }

    /// Writes `plan.toml` with the top-level `keys`, and `faults` with their start and duration.
    pub(crate) fn write_plan(&self, keys: &str, faults: &[(u64, u64, &str)]) {
        self.write("plan.toml", &timed(&format!("seed = 1\n{keys}"), faults));
    }

    /// Returns the classes of the latest run's confirmed faults.
    pub(crate) fn confirmed(&self) -> BTreeSet<String> {
        let faults = self.results().finding("faults");
        let classes = faults["details"]["classes"].as_object().unwrap().iter();
        let classes = classes.filter(|(_, it)| it["confirmed"] != 0);
        classes.map(|(class, _)| class.clone()).collect()
    }

    /// Runs the etcd in `directory` with three consecutive seeds and otherwise default settings.
    /// Asserts that no run has a new finding, and that they confirm the main fault classes.
    pub(crate) fn pass_default_runs(&self, directory: &str) {
        // Debian's etcd has stale reads (etcd issue 20418) under a theme that this plan leaves out.
        self.write(
            "plan.toml",
            &read(source("../results/libraries/before.toml")),
        );
        let known = read(source("../results/libraries/known/etcd.toml"));
        self.write(&format!("{directory}/known.toml"), &known);
        let mut confirmed = BTreeSet::new();
        for seed in 1..=3 {
            let line = format!("run plan.toml --results . --target {directory} --seed {seed}");
            self.expect(0, &line);
            confirmed.extend(self.confirmed());
        }
        println!("confirmed: {confirmed:?}");
        for class in words("kill pause partition packet clock disk power-loss") {
            assert!(confirmed.contains(class), "{confirmed:?}");
        }
    }
}

/// Saves an image whose node runs `script`, and a `target.toml` with test commands and `keys`. The
/// run begins when the script calls `ready`.
fn write_scripted_target(user: &User, script: &str, keys: &str) {
    let script = format!("ready() {{ {SETUP_COMPLETE}; }}\n{script}");
    let layer = Layer::default().script("node", &script);
    let layer = layer.script("opt/antithesis/test/v1/t/serial_driver_idle", "sleep 0.3");
    let config = json!({"Cmd": ["/node"], "Volumes": {"/data": {}}});
    Image::new(&config, &[Layer::base(), layer]).save(&user.path("image.tar"));
    let description = format!("name = 't'\nimage = 'image.tar'\ntest_commands = true\n{keys}");
    user.write("target.toml", &description);
}

/// Reports its environment and its volume at every start, and then writes two files.
const REPORTER: &str = r#"
trap 'echo stopped by USR1; exit 0' USR1
echo "start: $(id -u):$(id -g) $PWD $HOME $GREETING $OWN $(cat /proc/sys/kernel/hostname) $*"
echo "files:" /old/* /var/lib/app/* "$(cat /var/lib/app/*)" >/dev/stdout
[ -c /dev/tty ] && { echo "terminals:" /dev/pts/*; } </dev/ptmx
echo 1 >/proc/sys/kernel/hostname && echo escaped
echo kept >/var/lib/app/synced; sync /var/lib/app/synced /var/lib/app
echo "memory:" /memory/*; echo >/memory/file; echo >/tmp/file
READY
while [ ! -e /shared/driver ]; do sleep 0.1; done
echo lost >/var/lib/app/unsynced
while :; do sleep 0.1; done"#;

/// Asserts that a node honors the settings of its Dockerfile, and loses unsynced data.
fn assert_runs_as_declared(user: &User) {
    prerequisite::fuse();
    let first = Layer::base()
        .file("old/removed", "")
        .file("var/lib/app/hidden", "");
    let second = Layer::default()
        .file("old/.wh.removed", "")
        .file("old/added", "");
    let second = second.script("entrypoint", &REPORTER.replace("READY", SETUP_COMPLETE));
    let third = Layer::default()
        .directory("var/lib/app")
        .file("var/lib/app/seed", "seed ");
    let driver = "id -u >/shared/driver; sleep 0.3";
    let third = third.file("var/lib/app/.wh..wh..opq", "");
    let third = third.script("opt/antithesis/test/v1/t/serial_driver_write", driver);
    let config = json!({
        "User": "app", "WorkingDir": "/srv", "Entrypoint": ["/entrypoint", "a"], "Cmd": ["b"],
        "Env": ["PATH=/bin", "GREETING=hello", "OWN=image"], "StopSignal": "SIGUSR1",
        "Volumes": {"/var/lib/app": {}, "/tmp": {}},
    });
    Image::new(&config, &[first, second, third]).lay_out(&user.path("layout"));
    let keys = "name = 't'\nimage = 'layout#latest'\ntest_commands = true\n\
                hostnames = ['host{id}']\nenv = { OWN = 'role' }\n\
                mounts = { '/shared' = '{shared}', '/memory' = 'tmpfs' }";
    user.write("target.toml", keys);
    let faults = [(2000, 100, "power-loss n1"), (4500, 100, "stop n1")];
    user.write_plan("nodes = 1\ntime = '6s'\nwarm_up = '1s'", &faults);
    user.expect(0, "run plan.toml --results . --target .");
    let log = user.read("nodes/n1/log.txt");
    let lines = |start| Vec::from_iter(log.lines().filter(|it| it.starts_with(start)));
    let start = "start: 999:999 /srv /app hello role host1 a b";
    assert_eq!(lines("start"), [start; 3], "{log}");
    assert_eq!(lines("memory"), ["memory: /memory/*"; 3], "{log}");
    let terminals = "terminals: /dev/pts/0 /dev/pts/ptmx";
    assert_eq!(lines("terminals"), [terminals; 3], "{log}");
    assert_eq!(user.read("shared/driver"), "999\n");
    let files = [
        "files: /old/added /var/lib/app/seed seed ",
        "files: /old/added /var/lib/app/seed /var/lib/app/synced seed kept",
    ];
    assert_eq!(lines("files")[..2], files, "{log}");
    assert_eq!(lines("stopped").len(), 2, "{log}");
    assert!(lines("escaped").is_empty(), "{log}");
    assert_eq!(Vec::from_iter(user.confirmed()), ["power-loss", "stop"]);
    let proofs = user.results().json_lines("faults.jsonl");
    let lost = |it: &Value| it["proof"]["nodes"][0]["lost"]["names"].as_u64() > Some(0);
    assert!(proofs.iter().any(lost), "{proofs:?}");
}

fn mounts_and_seccomp_faults_reach_the_container() {
    let user = User::current();
    let parent = user.results().path().strip_prefix("/").unwrap();
    let script = "cat /seeded/file /key";
    let write = "while :; do echo >>/data/log || echo failed; sleep 0.05; done";
    let closed = (parent.to_str().unwrap(), "");
    let layer = Layer::default().entry(tar::EntryType::Directory, closed, (0o700, 0), b"");
    let layer = layer.script("node", &format!("{script}\n{SETUP_COMPLETE}\n{write}"));
    let layer = layer.script("opt/antithesis/test/v1/t/serial_driver_idle", "");
    let layer = layer.file("seeded/file", "seed ").directory("data");
    let config = json!({"Cmd": ["/node"], "User": "app", "Volumes": {"/data": {}}});
    Image::new(&config, &[Layer::base(), layer]).save(&user.path("image.tar"));
    let key = user.path("key");
    user.write("key", "secret\n");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o400)).unwrap();
    // Without root, the container's user owns every file.
    let _ = std::os::unix::fs::chown(&key, Some(999), None);
    let keys = format!(
        "name = 't'\nimage = 'image.tar'\ntest_commands = true\n\
         mounts = {{ '/seeded' = '{{shared}}/seeded', '/key' = {key:?} }}"
    );
    user.write("target.toml", &keys);
    let keys = "nodes = 1\ntime = '2500ms'\nwarm_up = '0s'\ndisk = 'seccomp'";
    user.write_plan(keys, &[(0, 2000, "disk n1: write-error")]);
    user.expect(0, "run plan.toml --results . --target .");
    let log = user.read("nodes/n1/log.txt");
    assert_contains(&log, &["seed secret", "failed"]);
}

fn any_user_of_a_container_reports_protocol_events() {
    prerequisite::fuse();
    let user = User::current();
    let event = r#"{"event":"leader","member":"n1","term":1}"#;
    let node = format!("ready; while :; do echo '{event}' >>$ORDEAL_EVENTS; sleep 0.05; done");
    write_scripted_target(&user, &node, "user = 'app'");

    // The first plan uses the ordinary file, and the second the mount.
    for fault in ["pause n1", "stall n1 at event leader"] {
        let keys = "nodes = 1\ntime = '3s'\nwarm_up = '500ms'";
        user.write_plan(keys, &[(0, 1000, fault)]);
        let printed = user.expect(0, "run plan.toml --results . --target . --keep-data");

        assert_eq!(Vec::from_iter(user.confirmed()), ["pause"], "{printed}");
        assert!(user.read("nodes/n1/trace/events.jsonl").starts_with(event));
    }
}

fn power_loss_is_unconfirmed_with_data_outside_the_volumes() {
    prerequisite::fuse();
    let user = User::current();
    let script = "mkdir -p /db; echo same >/generated.conf; echo id >/data/id\n\
                  ready; while :; do echo row >>/db/table; sleep 0.05; done";
    let keys = "nodes = 1\ntime = '1500ms'\nwarm_up = '500ms'";
    user.write_plan(keys, &[(500, 100, "power-loss n1")]);
    write_scripted_target(&user, script, "");
    let printed = user.expect(2, "run plan.toml --results . --target .");
    assert_contains(&printed, &["/db/table"]);
    assert!(user.confirmed().is_empty(), "{printed}");
    write_scripted_target(&user, script, "volumes = ['/db']");
    user.expect(0, "run plan.toml --results . --target .");
    user.write("app.conf", "not data");
    let keys = "guarantees.persistence = 'none'\nmounts = { '/app.conf' = '{dir}/app.conf' }";
    write_scripted_target(&user, "ready; exec sleep 99", keys);
    user.expect(0, "run plan.toml --results . --target .");
}

/// Writes a target for the etcd image with the built-in client.
fn write_etcd_target(user: &User) {
    Image::etcd().save(&user.path("etcd.tar"));
    user.write("client.py", &read(source("systems/etcd/client.py")));
    let description = r#"
        name = "etcd-image"
        image = "etcd.tar"
        workloads = ["register", "set"]
        port = 2379
        lists.peers = "{host}=http://{host}:2380"
        [env]
        ETCD_NAME = "{host}"
        ETCD_LISTEN_PEER_URLS = "http://0.0.0.0:2380"
        ETCD_INITIAL_ADVERTISE_PEER_URLS = "http://{host}:2380"
        ETCD_LISTEN_CLIENT_URLS = "http://0.0.0.0:2379"
        ETCD_ADVERTISE_CLIENT_URLS = "http://{node}"
        ETCD_INITIAL_CLUSTER = "{peers}"
        [client]
        command = ["python3", "{dir}/client.py", "{node}", "--reads=linearizable"]
        reports_leader = true
        max_concurrent_requests = 8
    "#;
    user.write("target.toml", description);
}

fn etcd_survives_one_fault_of_each_class(user: &User) {
    write_etcd_target(user);
    let steps = [
        ("kill n1", "down n1"),
        ("pause n2", "silent n2"),
        ("isolate n3", "ok 10"),
        ("packets all: delay 10ms", "ok 10"),
        ("clock n1: +3600s", "4s"),
        ("power-loss n1", "down n1"),
        ("disk n2: fsync-error", "down n2"),
        ("kill n3 after fsync var_lib_etcd/member/wal/*", "ok 10"),
        ("stop n2", "down n2"),
    ];
    let steps = steps.map(|(fault, effect)| {
        format!("inject = '{fault}'\nwait = '{effect}'\nheal = 'all'\nwait = 'serves $all'\n")
    });
    let keys = "seed = 1\nnodes = 3\nrate = 40\nconcurrency = 6";
    user.write("plan.toml", &script(keys, &steps.concat()));
    user.expect(0, "run plan.toml --results . --target .");
    let verdict = user.results().verdict();
    let anomaly = &finding(&verdict, "faults")["anomalies"][0];
    assert!(anomaly.is_null(), "{verdict:#}");
    assert_eq!(user.confirmed().len(), 8, "{verdict:#}");
}

fn etcd_image_confirms_every_fault() {
    etcd_survives_one_fault_of_each_class(&User::current());
    etcd_survives_one_fault_of_each_class(&User::unprivileged());
}

fn etcd_image_passes_default_runs() {
    for user in [User::current(), User::unprivileged()] {
        write_etcd_target(&user);
        user.pass_default_runs(".");
    }
}
