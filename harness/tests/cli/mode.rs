//! Tests that ordeal detects the anomalies that the bundled node's weaker replication modes allow.

use crate::script::assert_contains;
use crate::simulation::{Behavior, EARLY_ACK, simulated};
use crate::{Results, read, stderr, words};
use ordeal::target::Targets;
use std::fs;

tests! {
    async_replication_loses_writes_on_failover,
    each_mode_provides_its_expected_guarantees:
        SlowAlone("runs every workload in every mode, which takes several minutes"),
}

fn async_replication_loses_writes_on_failover() {
    let behavior = Behavior {
        defects: vec![EARLY_ACK],
        needs_promotion: true,
        ..Behavior::default()
    };
    let plan = "nodes = 3\nworkload = 'set'\nnemesis = 'isolate-leader'\ntime = '6s'\nrate = 40\n\
                promote_after = '300ms'";
    let (results, _) = simulated(behavior, plan, 1);
    results.assert_validity("durability", "invalid");
    assert_contains(&results.read("cluster.jsonl"), &["promoted to epoch"]);
}

const MODES: [&str; 5] = ["raft", "sync", "semisync", "async", "quorum"];
const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target-node/MODES.md");

/// Runs `workload` in the replication `mode` while leaders are isolated and others are promoted.
/// Returns the cell for the table in `MODES.md`.
fn run_cell(mode: &str, workload: &str) -> &'static str {
    let results = Results::new();
    let flag = format!("--node-flag=--replication={mode}");
    let arguments = format!(
        "{flag} --nodes 3 --seed 1 --rate 100 --time 6s --nemesis isolate-leader --promote-after \
         300ms --workload {workload}"
    );
    let output = results.run(&words(&arguments));
    if output.status.code() == Some(64) {
        let printed = stderr(&output);
        assert!(printed.contains(workload), "{arguments}: {printed}");
        return "refused";
    }
    let verdict = results.verdict();
    let axes = ["consistency", "durability"].map(|axis| verdict[axis]["validity"].clone());
    if axes.iter().any(|validity| validity == "invalid") {
        "**broken**"
    } else if axes.iter().all(|validity| validity == "valid") {
        "kept"
    } else {
        "unknown"
    }
}

/// Measures the table in `target-node/MODES.md`. If `ORDEAL_MODES` is a comma-separated list of
/// workloads, it runs only their rows, one cluster at a time. `INSTA_UPDATE=always` writes the
/// results to the table.
fn each_mode_provides_its_expected_guarantees() {
    let selection = std::env::var("ORDEAL_MODES").unwrap_or_else(|_| "1".to_owned());
    let manual = read(TABLE);
    let (before, rest) = manual.split_once("<!-- tried -->\n").unwrap();
    let (old_table, after) = rest.split_once("<!-- end -->").unwrap();
    let cells = |workload: &str, column: usize, mode: &str| {
        let row = format!("| `{workload}` | ");
        if selection == "1" || selection.split(',').any(|name| name == workload) {
            return run_cell(mode, workload).to_owned();
        }
        let known = old_table.lines().find_map(|line| line.strip_prefix(&row));
        let known = known.and_then(|cells| cells.trim_end_matches(" |").split(" | ").nth(column));
        known.unwrap_or("–").to_owned()
    };
    let workloads = served_workloads();
    let row = |workload: &String| {
        std::thread::scope(|scope| {
            let (cells, modes) = (&cells, MODES.into_iter().enumerate());
            let start = |(column, mode)| scope.spawn(move || cells(workload, column, mode));
            let row = modes.map(start);
            let join = |cell: std::thread::ScopedJoinHandle<'_, String>| cell.join().unwrap();
            if selection == "1" {
                Vec::from_iter(Vec::from_iter(row).into_iter().map(join))
            } else {
                row.map(join).collect()
            }
        })
    };
    let table: Vec<Vec<String>> = workloads.iter().map(row).collect();
    let head = format!(
        "| workload | `{}` |\n|---{}|\n",
        MODES.join("` | `"),
        "|---".repeat(5)
    );
    let rows = workloads.iter().zip(&table);
    let rows = rows.map(|(workload, cells)| format!("| `{workload}` | {} |\n", cells.join(" | ")));
    let text = head + &rows.collect::<String>();
    let manual = format!("{before}<!-- tried -->\n{text}<!-- end -->{after}");
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(TABLE, manual).unwrap();
    }
    for (column, mode) in MODES.into_iter().enumerate() {
        let is_broken = table.iter().any(|cells| cells[column] == "**broken**");
        let is_weak = ["semisync", "async"].contains(&mode);
        assert_eq!(is_broken, is_weak, "{mode}:\n{text}");
    }
}

/// Returns the names of the workloads that the bundled node supports.
fn served_workloads() -> Vec<String> {
    let workloads = Targets::default().get("raft").unwrap().serves();
    workloads.iter().map(ToString::to_string).collect()
}
