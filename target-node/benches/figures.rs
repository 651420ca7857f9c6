//! Measures the node's startup time, failover time, restart time, memory use and catch-up time.
//!
//! ```sh
//! cargo bench -p target-node --bench figures                 # all, in about two minutes
//! cargo bench -p target-node --bench figures -- failover     # one measurement
//! ```
//!
//! The nodes are real processes with the `fast` profile (10 ms ticks, 300 ms election timeout),
//! timed externally. The output shows the median, the worst value, and the limit for the median.

#![allow(clippy::unwrap_used, reason = "benchmarks panic on unexpected errors")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "benchmarks measure time and start processes"
)]
#![allow(
    dead_code,
    reason = "other benchmarks and tests use the rest of the shared modules"
)]

#[path = "load/client.rs"]
mod client;
#[path = "load/grpc.rs"]
mod grpc;
#[path = "load/http.rs"]
mod http;
#[path = "../tests/node/cluster/process.rs"]
mod process;

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use serde_json::json;

use client::Protocol;
use process::{Cluster, exchange};

/// The delay before retrying a failed request, which limits the resolution of the timings.
const RETRY: Duration = Duration::from_millis(2);

/// The minimum election timeout of the `fast` profile, in milliseconds.
const ELECTION_MS: f64 = 300.0;

#[derive(Debug, Parser)]
struct Args {
    /// Measurements to run (default: all)
    #[arg(value_enum)]
    only: Vec<Figure>,
    /// Ignored; passed by `cargo bench`
    #[arg(long, hide = true)]
    bench: bool,
}

/// A quantity to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Figure {
    /// Time from starting three nodes to the first acknowledged write
    Start,
    /// Time from killing the leader to the next acknowledged write
    Failover,
    /// Time from restarting a node that has written a million entries to its first read
    Restart,
    /// Resident memory of an idle node
    Memory,
    /// Time from starting a follower that needs a snapshot until it has caught up
    CatchUp,
}

impl Figure {
    /// Runs this measurement and prints its table rows.
    fn measure(self) {
        match self {
            Self::Start => start(),
            Self::Failover => failover(),
            Self::Restart => {
                let label = "restart, 1,000,000 entries, default snapshots";
                row(label, "ms", Some(3000.0), restarts(&[]));
                let label = "restart, 1,000,000 entries, no snapshot";
                row(label, "ms", None, restarts(WITHOUT_SNAPSHOTS));
            }
            Self::Memory => memory(),
            Self::CatchUp => catch_up(),
        }
    }
}

const WITHOUT_SNAPSHOTS: &[&str] = &["--snapshot-entries", "100000000"];

fn main() {
    let args = Args::parse();
    println!("| measurement | runs | median | worst | limit |");
    println!("|---|---:|---:|---:|---:|");
    for figure in Figure::value_variants() {
        if args.only.is_empty() || args.only.contains(figure) {
            figure.measure();
        }
    }
}

/// Prints one table row. `bound` is the documented limit for the median, if there is one.
fn row(label: &str, unit: &str, bound: Option<f64>, mut values: Vec<f64>) {
    values.sort_by(f64::total_cmp);
    let runs = values.len();
    let (median, worst) = (values[runs / 2], values[runs - 1]);
    let bound = bound.map_or_else(String::new, |bound| format!("{bound:.0} {unit}"));
    println!("| {label} | {runs} | {median:.1} {unit} | {worst:.1} {unit} | {bound} |");
}

fn start() {
    let run = |seed: usize| {
        let begin = Instant::now();
        let cluster = Cluster::start(3, &["--seed", &seed.to_string()]);
        let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.client).collect();
        first_write(&nodes);
        milliseconds(begin)
    };
    let values = (0..20).map(run).collect();
    row(
        "three nodes started, first write",
        "ms",
        Some(500.0),
        values,
    );
}

/// Measures failover time. Each cluster gets its own seed, because a restarted node repeats its
/// sequence of random election timeouts.
fn failover() {
    let values = (0..10).flat_map(|seed| {
        let mut cluster = Cluster::start(3, &["--seed", &seed.to_string()]);
        [(); 2].map(|()| lose_leader(&mut cluster))
    });
    let bound = Some(2.0 * ELECTION_MS);
    row("leader killed, next write", "ms", bound, values.collect());
}

fn lose_leader(cluster: &mut Cluster) -> f64 {
    let leader = cluster.elected_leader();
    let others = (1..=3).filter(|&id| id != leader);
    let others: Vec<SocketAddr> = others.map(|id| cluster.node(id).client).collect();
    cluster.kill(leader);
    let begin = Instant::now();
    first_write(&others);
    let elapsed = milliseconds(begin);
    cluster.restart(leader);
    elapsed
}

fn restarts(flags: &[&str]) -> Vec<f64> {
    const ENTRIES: usize = 1_000_000;
    let mut cluster = Cluster::start(1, flags);
    cluster.elected_leader();
    let node = cluster.node(1).client;
    client::put_many(Protocol::Bundled, &[node], ENTRIES, 256);
    let mut run = || {
        cluster.kill(1);
        let begin = Instant::now();
        cluster.restart(1);
        let body = json!({"key": "key-0001"}).to_string();
        until_ok(&[node], "/v1/kv/get", &body);
        milliseconds(begin)
    };
    (0..5).map(|_| run()).collect()
}

fn memory() {
    let cluster = Cluster::start(3, &[]);
    cluster.elected_leader();
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.client).collect();
    client::fill(Protocol::Bundled, nodes[0]);
    let values = cluster.nodes.iter().map(|node| {
        let pid = node.status().unwrap()["pid"].as_u64().unwrap();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .unwrap();
        let kilobytes: f64 = line.trim().trim_end_matches(" kB").parse().unwrap();
        kilobytes / 1024.0
    });
    let label = "idle node, 1,000 keys, resident";
    row(label, "MiB", Some(30.0), values.collect());
}

fn catch_up() {
    const MISSED: usize = 30_000;
    let mut cluster = Cluster::start(3, &[]);
    let mut run = || {
        let lagging = cluster.follower();
        cluster.kill(lagging);
        let leader = cluster.node(cluster.elected_leader()).client;
        client::put_many(Protocol::Bundled, &[leader], MISSED, 256);
        let applied = cluster.node(cluster.elected_leader()).status().unwrap()["applied"].as_u64();
        let begin = Instant::now();
        cluster.restart(lagging);
        wait(|| {
            cluster
                .node(lagging)
                .status()
                .is_some_and(|status| status["applied"].as_u64() >= applied)
        });
        let elapsed = milliseconds(begin);
        let status = cluster.node(lagging).status().unwrap();
        let installed = status["installed"].as_u64();
        assert!(
            installed > Some(0),
            "the follower caught up without a snapshot"
        );
        elapsed
    };
    let values = (0..5).map(|_| run()).collect();
    let label = "follower 30,000 entries behind, by snapshot";
    row(label, "ms", None, values);
}

fn first_write(nodes: &[SocketAddr]) {
    until_ok(
        nodes,
        "/v1/kv/put",
        &json!({"key": "first", "value": 1}).to_string(),
    );
}

/// Sends a request to each of `nodes` in turn until one succeeds.
fn until_ok(nodes: &[SocketAddr], path: &str, body: &str) {
    let mut rotation = nodes.iter().cycle();
    wait(|| {
        let node = *rotation.next().unwrap();
        let response = exchange(node, "POST", path, body.as_bytes(), Duration::from_secs(1));
        response.is_ok_and(|response| response.status == 200)
    });
}

fn wait(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out after 60 s");
        thread::sleep(RETRY);
    }
}

fn milliseconds(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1e3
}
