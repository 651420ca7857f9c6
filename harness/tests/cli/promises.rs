//! Systems that promise less than linearizable, durable storage.

use crate::script::{assert_contains, assert_exit, script, timed};
use crate::{Results, copy_files, edit, prerequisite, stdout, words};
use serde_json::{Value, json};
use std::process::Output;

tests! {
    data_outside_the_disk_leaves_power_losses_untested: Cluster(8),
    writes_through_mapped_memory_use_every_kind_of_disk: Cluster(10),
    suggested_line_lets_a_store_with_local_reads_pass: Cluster(10),
    dropped_writes_need_no_fault_and_get_no_suggestion: Cluster(4),
    store_that_forgets_is_told_how_to_declare_it: Cluster(8),
}

/// A store whose primary, n1, keeps a log. The other nodes have copies in memory.
struct Store(Results);

impl Store {
    fn new() -> Self {
        prerequisite::python();
        let results = Results::new();
        copy_files("tests/released/e5442589/kv", &results.at("kv"));
        Store(results)
    }

    fn change(&self, file: &str, from: &str, to: &str) {
        edit(&self.0.at("kv").join(file), from, to);
    }

    /// Makes the primary run `statement` at its start, when `data` is its data directory.
    fn start_with(&self, statement: &str) {
        let first = "    path = os.path.join(data, \"log\")";
        self.change("server.py", first, &format!("    {statement}\n{first}"));
    }

    /// Adds `line` at the top of `target.toml`.
    fn declare(&self, line: &str) {
        self.change("target.toml", "", &format!("{line}\n"));
    }

    fn run(&self, flags: &str) -> Output {
        let target = self.0.at("kv").display().to_string();
        let flags = format!("{flags} --target {target}");
        self.0.run(&words(&flags))
    }

    /// Runs one node under one `fault`, and waits until it serves again.
    fn run_with_fault(&self, fault: &str, flags: &str) -> Output {
        let steps = format!(
            "wait = 'ok 20'\ninject = '{fault}'\nheal = 'all'\nwait = 'serves $all'\nwait = 'ok 60'"
        );
        let settings = "nodes = 1\nrate = 50\nrecovery_bound = '60s'";
        let plan = self.0.plan(&script(settings, &steps));
        self.run(&format!("{plan} {flags}"))
    }

    fn disk_use(&self) -> Value {
        self.0.json("course.json")["disk_use"].clone()
    }
}

/// Returns the standard output without its line breaks and margins.
fn unwrapped(output: &Output) -> String {
    Vec::from_iter(stdout(output).split_whitespace()).join(" ")
}

/// Writes a pid file and a configuration file, and then keeps the log next to the data directory.
const STORE_ELSEWHERE: &str = "print(os.getpid(), file=open(data + '/pid', 'w'), flush=True); \
    print('x' * 500, file=open(data + '/conf', 'w'), flush=True); data = os.path.dirname(data)";

fn data_outside_the_disk_leaves_power_losses_untested() {
    prerequisite::fuse();
    let store = Store::new();
    store.start_with(STORE_ELSEWHERE);

    let output = store.run_with_fault("power-loss n1", "");
    assert_exit(&output, 2);
    assert_eq!(store.disk_use(), json!({ "used": [], "unused": ["n1"] }));
    let setting = "guarantees.persistence = \"none\"";
    assert_contains(&unwrapped(&output), &["confirmed: 1 kill", setting]);

    store.declare(setting);
    assert_exit(&store.run_with_fault("power-loss n1", ""), 0);
}

fn writes_through_mapped_memory_use_every_kind_of_disk() {
    prerequisite::fuse();
    let store = Store::new();
    store.start_with(&format!(
        "import mmap; mapped = open(data + '/mapped', 'a+b'); mapped.truncate(1 << 20); \
         mapped = mmap.mmap(mapped.fileno(), 0); mapped[0] = 1; {STORE_ELSEWHERE}"
    ));
    let append = "        file.write(";
    let store_value = format!("        mapped[:16] = value[:16].ljust(16).encode()\n{append}");
    store.change("server.py", append, &store_value);

    for (fault, flags) in [
        ("power-loss n1", ""),
        ("pause n1", "--sandbox unprivileged"),
    ] {
        assert_exit(&store.run_with_fault(fault, flags), 0);
        assert_eq!(store.disk_use(), json!({ "used": ["n1"], "unused": [] }));
    }
}

fn suggested_line_lets_a_store_with_local_reads_pass() {
    let store = Store::new();
    store.change("server.py", "time.sleep(0.02)", "time.sleep(0.3)");

    let output = store.run("--nodes 3 --nemesis none --time 1s");
    assert_exit(&output, 1);
    let setting = "guarantees.reads = \"local\"";
    assert_contains(&unwrapped(&output), &["needed no fault", setting]);

    // After its restart, n2 has no values until n1 has sent them again.
    store.declare(setting);
    let plan = store.0.plan(&timed(
        "nodes = 3\ntime = '2s'\nrate = 100",
        &[(500, 100, "kill n2")],
    ));
    assert_exit(&store.run(&format!("{plan} --stop-on-violation")), 0);
    assert_eq!(store.0.verdict()["convergence"]["differing_reads"], 0);
    store.0.exits("check runs/latest --level linearizable", 1);
}

fn dropped_writes_need_no_fault_and_get_no_suggestion() {
    let store = Store::new();
    store.change("server.py", "        apply([key, value])\n", "");

    assert_exit(&store.run("--nodes 1 --nemesis none --time 1s"), 1);
    let hints = &store.0.verdict()["hints"];
    assert_eq!(*hints, json!([{ "type": "needed_no_fault" }]));
}

fn store_that_forgets_is_told_how_to_declare_it() {
    let store = Store::new();
    store.start_with("data = f'{data}/../{os.getpid()}'; os.mkdir(data)");

    let output = store.run_with_fault("kill n1", "");
    assert_exit(&output, 1);
    let setting = "guarantees.persistence = \"none\"";
    assert_contains(&unwrapped(&output), &[setting]);

    store.declare(setting);
    let output = store.run("--nodes 1 --nemesis swarm --time 5s");
    assert_exit(&output, 0);
    assert_contains(
        &unwrapped(&output),
        &["not tested kill, stop", "nothing is persisted"],
    );
}
