//! Tests the ready sets and the examples against etcd on ssh hosts and in containers, all of which
//! exist only in private namespaces. `.ci/engines` installs what they need and runs them.

use super::{assert_exit, plan, proofs};
use crate::script::wait_until;
use crate::{Finish, Results, anomalies, prerequisite, read, source, stdout};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

tests! {
    ssh_set_finds_stale_reads_and_always_heals:
        SlowAlone("takes two minutes; .ci/engines runs it") => test_ready_set(Engine::Ssh),
    container_set_finds_stale_reads_and_always_heals:
        SlowAlone("takes two minutes; .ci/engines runs it") => test_ready_set(Engine::Docker),
    kubectl_example_injects_its_faults_into_a_mock:
        SlowAlone("starts etcd on ssh hosts; .ci/engines runs it"),
    faults_of_another_tool_are_checked_without_privileges:
        SlowAlone("starts etcd on ssh hosts; .ci/engines runs it"),
    default_run_is_valid_in_a_default_container:
        SlowAlone("takes three minutes; .ci/engines runs it"),
}

/// The directories in which the private host finds its programs.
const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";
/// The expiry time in the tests of a killed controller.
const EXPIRY_S: u64 = 10;
/// The further time for the watchdog's second, for starting a node, and for looking at the result.
const SLACK: Duration = Duration::from_secs(8);

/// The way in which a cluster runs.
#[derive(Clone, Copy, PartialEq)]
enum Engine {
    Ssh,
    Docker,
    /// There is no cluster, only the daemon.
    Dockerd,
}

/// A running `tests/external/private-host.sh`, and a target for its cluster.
struct PrivateHost {
    script: Child,
    /// The id of a process in its namespaces.
    pid: String,
    engine: Engine,
    results: Results,
}

impl PrivateHost {
    /// Starts the cluster.
    fn start(engine: Engine) -> Self {
        let (name, daemon) = match engine {
            Engine::Ssh => ("ssh", "sshd"),
            Engine::Docker => ("docker", "dockerd"),
            Engine::Dockerd => ("dockerd", "dockerd"),
        };
        prerequisite::root();
        for program in [daemon, "nft", "etcd"] {
            prerequisite::program(program);
        }
        let results = Results::new();
        let mut script = Command::new("bash");
        script.arg(source("tests/external/private-host.sh"));
        script.arg(name).current_dir(results.path());
        let script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut script = script.unwrap();
        let mut lines = BufReader::new(script.stdout.take().unwrap()).lines();
        let mut line = || lines.next().expect("the private host failed").unwrap();
        let pid = line();
        assert_eq!(line(), "ready");
        let host = PrivateHost {
            script,
            pid,
            engine,
            results,
        };
        if engine != Engine::Dockerd {
            host.use_example(name);
        }
        host
    }

    /// Makes the example `name` the target, with the private host's own settings.
    fn use_example(&self, name: &str) {
        let (dir, examples) = (self.results.path(), source("examples/external"));
        let (at, text) = (dir.display(), examples.join(format!("{name}.toml")));
        let docker =
            format!("['docker', '--config={at}/docker', '--host=unix://{at}/docker.sock']");
        let text = read(text)
            .replace("[\"ssh\"]", &format!("['ssh', '-F', '{at}/ssh-config']"))
            .replace("[\"docker\"]", &docker)
            .replace(
                "systemctl show --value --property=MainPID etcd",
                "cat /run/etcd{id}.pid",
            )
            .replace("systemctl start --no-block etcd", "sh '/run/start{id}'")
            .replace("[external]", &format!("[external]\nexpiry = '{EXPIRY_S}s'"));
        fs::write(dir.join("target.toml"), text).unwrap();
        fs::copy(source("systems/etcd/client.py"), dir.join("client.py")).unwrap();
        fs::copy(examples.join("kubernetes.sh"), dir.join("kubernetes.sh")).unwrap();
    }

    /// Returns a command that runs the shell `script` on the private host. `$0` is ordeal.
    fn shell(&self, script: &str) -> Command {
        let (pid, dir) = (&self.pid, self.results.path());
        let mut command = Command::new("nsenter");
        command.args(["--target", pid, "--net", "--mount", "--uts", "--ipc"]);
        command.arg(format!("--pid=/proc/{pid}/ns/pid_for_children"));
        command.args(["sh", "-c", &format!("cd \"$HOME\" && {script}")]);
        command.arg(env!("CARGO_BIN_EXE_ordeal")).env_clear();
        command.env("PATH", format!("{}/bin:{PATH}", dir.display()));
        command.env("HOME", dir).stdin(Stdio::null());
        command
    }

    fn output(&self, script: &str) -> String {
        stdout(&self.shell(script).exits(0))
    }

    /// Returns a command that runs `plan`, and writes its process id to the file `controller`.
    fn run(&self, plan: &str, flags: &str) -> Command {
        self.results.write("input.toml", plan);
        let run = "run input.toml --target ./target.toml --results .";
        self.shell(&format!("echo $$ >controller && exec $0 {run} {flags}"))
    }

    /// Returns true if the node with this number acknowledges a write within a second.
    fn serves(&self, node: u8) -> bool {
        let url = format!("http://192.0.2.{node}:2379/v3/kv/put");
        let put = format!("urlopen('{url}', b'{{\\\"key\\\": \\\"eA==\\\"}}', 1)");
        let script = format!("python3 -c \"from urllib.request import urlopen; {put}\"");
        self.shell(&script).finish().status.success()
    }

    /// Returns the output of `nft ARGUMENTS` in the network namespace of each running node.
    fn nft(&self, arguments: &str) -> String {
        let each = format!("nsenter --net --target $pid nft {arguments} || :");
        self.output(&format!("for pid in $(pgrep -x etcd); do {each}; done"))
    }

    /// Returns the nftables tables and the leases that faults have left behind.
    fn leftovers(&self) -> String {
        self.nft("list tables inet") + &self.output("find /run -maxdepth 1 -name 'ordeal_*'")
    }

    /// Starts `faults` for ten minutes, and kills the controller after `delay`.
    fn kill_controller_during(&self, faults: &[&str], delay: Duration) {
        let planned = Vec::from_iter(faults.iter().map(|fault| (0, 600_000, *fault)));
        drop(fs::remove_file(self.results.latest("faults.jsonl")));
        let mut run = self.run(&plan("11m", &planned), "--allow-faults").start();
        wait_until("the faults", || {
            let events = fs::read_to_string(self.results.latest("faults.jsonl"));
            events.is_ok_and(|text| text.matches("\"installed\"").count() == faults.len())
        });
        std::thread::sleep(delay);
        self.output("kill -KILL $(cat controller)");
        run.wait().unwrap();
    }
}

impl Drop for PrivateHost {
    fn drop(&mut self) {
        // This closes the script's input first.
        drop(self.script.wait());
    }
}

/// Runs one schedule with each kind of read. A node is killed and restarted while it is isolated.
fn only_serializable_reads_are_stale(host: &PrivateHost) {
    let faults = [
        (0, 8000, "isolate n1"),
        (2000, 500, "kill n1"),
        (11_000, 1500, "pause n2"),
    ];
    host.run(&plan("15s", &faults), "--allow-faults").exits(0);
    assert_eq!(proofs(&host.results).len(), 3);
    let events = host.results.json_lines("faults.jsonl");
    let is_heal = |it: &&Value| it["fault"] == 1 && it["what"] == "healing";
    let heal_ns = events.iter().find(is_heal).unwrap()["time_ns"].as_u64();
    let last_second = heal_ns.unwrap() - 1_000_000_000..heal_ns.unwrap();
    let history = host.results.json_lines("history.jsonl").into_iter();
    let served = history.filter(|it| it["type"] == "ok" && it["node"] == "n1");
    let served = Vec::from_iter(served.map(|it| it["time"].as_u64().unwrap()));
    assert!(!served.is_empty() && !served.iter().any(|it| last_second.contains(it)));
    assert_eq!(host.leftovers(), "");

    let flags = "--allow-faults --option reads=serializable";
    let mut run = host.run(&plan("6s", &[(0, 5000, "isolate n1")]), flags);
    run.exits(1);
    let verdict = host.results.verdict();
    let is_stale = |it: &Value| it["details"]["stale_read"] == true;
    assert!(anomalies(&verdict).any(is_stale), "{verdict:#}");
}

fn faults_expire_without_the_controller(host: &PrivateHost) {
    // The faults outlast their expiry time as long as they are renewed.
    let expiry = Duration::from_secs(EXPIRY_S);
    let faults = ["isolate n1", "pause n2", "kill n3"];
    host.kill_controller_during(&faults, expiry + Duration::from_secs(2));
    let leases = host.output("ls -d /run/ordeal_*");
    let logs = host.output("cd runs/latest; cat faults.jsonl undo.jsonl; tail -40 commands.log");
    assert_eq!(leases.lines().count(), 5, "{leases}{logs}");
    let ended = wait_until("the expiry", || host.leftovers().is_empty());
    assert!(ended < expiry + SLACK, "{ended:?}");
    wait_until("service", || (1..=3).all(|node| host.serves(node)));
    eprintln!("all faults ended {ended:.1?} after SIGKILL, with an expiry of {expiry:?}");
    assert_exit(&host.shell("$0 heal .").finish(), 0, "healed");

    // The kernel ends a partition even if its watchdogs die too.
    host.kill_controller_during(&["isolate n1"], Duration::ZERO);
    let shells = "ps -C sh -o pid=,args= | awk '/ [p]artition inject / { print $1 }'";
    host.output(&format!("kill -KILL $({shells})"));
    assert!(host.nft("list ruleset inet").contains("expires"));
    let ended = wait_until("the expiry", || {
        !host.nft("list ruleset inet").contains("expires")
    });
    assert!(ended < expiry + SLACK, "{ended:?}");
    let served = ended + wait_until("service", || host.serves(1));
    eprintln!("the partition ended after {ended:.1?}, and n1 served after {served:.1?}");
    assert_ne!(host.leftovers(), "");
    assert_exit(&host.shell("$0 heal .").finish(), 0, "partition of n1");
    assert_eq!(host.leftovers(), "");
}

fn heal_ends_faults_before_they_expire(host: &PrivateHost) {
    host.output("sed -i 's/^expiry = .*/expiry = \"1h\"/' target.toml");
    host.kill_controller_during(&["isolate n1", "pause n2", "kill n3"], Duration::ZERO);
    assert!((1..=3).all(|node| !host.serves(node)));
    assert_exit(&host.shell("$0 heal .").finish(), 0, "kill of n3");
    assert_eq!(host.leftovers(), "");
    wait_until("service", || (1..=3).all(|node| host.serves(node)));
}

fn test_ready_set(engine: Engine) {
    let host = PrivateHost::start(engine);
    only_serializable_reads_are_stale(&host);
    faults_expire_without_the_controller(&host);
    heal_ends_faults_before_they_expire(&host);
    // The first node's commands go to the second.
    let swap = match host.engine {
        Engine::Ssh => "s/root@192.0.2.1/root@192.0.2.2/",
        _ => "s/etcd1/etcd2/",
    };
    host.output(&format!("sed -i {swap} target.toml"));
    let mut run = host.run(&plan("1s", &[(0, 100, "kill n1")]), "--allow-faults");
    assert_exit(&run.finish(), 70, "192.0.2.1 is not an address");
}

/// A `kubectl` that runs a command on the ssh host of a pod. Like a kubelet, it restarts a killed
/// process.
const KUBECTL: &str = r#"#!/bin/sh
[ "$2 $4 $5 $8 $9" = "staging etcd exec faults --" ] || exit 9
n=$((${6#etcd-} + 1)) && shift 9
case $* in
"pgrep -x etcd") exec cat /run/etcd$n.pid ;;
*until*) ip netns exec host$n sh /run/start$n && exec cat /run/etcd$n.pid ;;
esac
exec ip netns exec host$n "$@"
"#;

fn kubectl_example_injects_its_faults_into_a_mock() {
    let host = PrivateHost::start(Engine::Ssh);
    host.use_example("kubernetes");
    host.output(
        "mkdir bin; for n in 0 1 2; do echo 192.0.2.$((n + 1)) etcd-$n.etcd.etcd.svc; done >hosts",
    );
    host.output("mount --bind hosts /etc/hosts");
    host.results.program("bin/kubectl", KUBECTL);
    let faults = [(0, 5000, "isolate leader"), (7000, 1000, "kill n2")];
    host.run(&plan("10s", &faults), "--allow-faults").exits(0);
    assert_eq!(proofs(&host.results).len(), 2);
    assert_eq!(host.leftovers(), "");
}

fn faults_of_another_tool_are_checked_without_privileges() {
    let host = PrivateHost::start(Engine::Ssh);
    host.output("sed -i '/^.external.ssh/,$d' target.toml; chmod 777 .; cp $0 ordeal");
    let settings = plan("8s", &[]).replace("nemesis = 'none'\n", "");
    host.results.write("input.toml", settings);
    let nft = "ip netns exec host1 nft";
    let rules = "add table inet t; add chain inet t c { type filter hook input priority 0; }; \
                 add rule inet t c ip saddr { 192.0.2.2, 192.0.2.3 } drop";
    for (reads, code) in [("linearizable", 0), ("serializable", 1)] {
        let script = format!(
            "rm -rf runs; setpriv --reuid 65534 --regid 65534 --clear-groups ./ordeal run \
             input.toml --target ./target.toml --results . --option reads={reads} & \
             until grep -qs '\"ok\"' runs/latest/history.jsonl || ! kill -0 $!; do \
             sleep 0.1; done; \
             sleep 2; {nft} '{rules}'; sleep 4; {nft} delete table inet t; wait $!"
        );
        assert_exit(&host.shell(&script).finish(), code, "no faults");
    }
}

fn default_run_is_valid_in_a_default_container() {
    let host = PrivateHost::start(Engine::Dockerd);
    let docker = "docker --config docker --host unix://$PWD/docker.sock";
    host.output(&format!(
        "files=$(ldd $0 $(which sh sleep date sync) | grep -o '/[^ :]*' | sort -u); umask 22; \
         mkdir image; cp $0 image/ordeal; cp --parents $(echo \"$files\" | grep -vxF $0) image; \
         tar --create --directory image . | {docker} import - ordeal"
    ));
    for user in ["0", "23457"] {
        let volume = format!("--volume $PWD/{user}:/results");
        let run = format!("{docker} run --rm --user {user} {volume} ordeal /ordeal run");
        let mut run = host.shell(&format!("mkdir -m 777 {user}; {run} --results /results"));
        assert_exit(&run.finish(), 0, "--sandbox unprivileged");
        let verdict = host.output(&format!("cat {user}/runs/latest/verdict.json"));
        let verdict: Value = serde_json::from_str(&verdict).unwrap();
        let classes = &crate::finding(&verdict, "faults")["details"]["classes"];
        for class in ["kill", "pause", "partition"] {
            assert!(classes[class]["confirmed"].as_u64() > Some(0), "{classes}");
        }
    }
}
