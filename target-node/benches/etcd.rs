//! Compares the node's throughput and latency with etcd 3.4.23. Each runs as three nodes on
//! loopback, syncs its log to the same file system, and is driven by the same client.
//!
//! ```sh
//! cargo bench -p target-node --bench etcd                     # 5 rounds of 2 s per case
//! cargo bench -p target-node --bench etcd -- --rounds 3 --period-ms 1000 --only get
//! ```
//!
//! Both clusters run throughout and are measured alternately, so background load affects both. The
//! output shows medians over the rounds, and the median of the per-round ratios.
//!
//! The setup avoids putting etcd at a disadvantage:
//! - etcd is accessed over gRPC, its native protocol, with the same header compression as its own
//!   client. The gRPC client costs no more than the HTTP/1.1 client.
//! - Both use a 100 ms heartbeat interval, a 1 s election timeout, and otherwise their defaults.
//! - Clients are spread over all nodes, starting with the leader, so a single client uses the
//!   leader.
//! - Each client has one connection and one request in flight. Puts write 100 bytes to one of 1,000
//!   keys.
//!
//! etcd is taken from `PATH`.

#![allow(clippy::unwrap_used, reason = "benchmarks panic on unexpected errors")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "benchmarks measure time and start processes"
)]

#[path = "load/client.rs"]
mod client;
#[path = "etcd/cluster.rs"]
mod cluster;
#[path = "load/grpc.rs"]
mod grpc;
#[path = "load/http.rs"]
mod http;
#[allow(dead_code, reason = "the cluster tests use the rest of this module")]
#[path = "../tests/node/cluster/process.rs"]
mod process;
#[path = "etcd/table.rs"]
mod table;

use std::net::SocketAddr;
use std::time::Duration;

use clap::Parser;

use client::{Load, Operation, Protocol};
use cluster::Etcd;
use process::Cluster;
use table::{Cell, Sample, Table};

const CLIENTS: [usize; 3] = [1, 16, 64];

#[derive(Debug, Parser)]
struct Args {
    /// Number of measurements per case
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Duration of each measurement, in milliseconds
    #[arg(long, default_value_t = 2000)]
    period_ms: u64,
    /// Measure only this operation
    #[arg(long, value_enum)]
    only: Option<Operation>,
    /// Measure only this number of clients (1, 16 or 64)
    #[arg(long)]
    clients: Option<usize>,

    /// Measure only the bundled node
    #[arg(long)]
    alone: bool,
    /// Ignored; passed by `cargo bench`
    #[arg(long, hide = true)]
    bench: bool,
}

/// A running cluster to measure: its protocol and client addresses, with the leader first.
struct Subject {
    protocol: Protocol,
    nodes: Vec<SocketAddr>,
}

fn main() {
    let args = Args::parse();
    let bundled = Cluster::start(3, &["--profile", "etcd"]);
    let etcd = (!args.alone).then(Etcd::start);
    let mut subjects = vec![bundled_subject(&bundled)];
    if let Some(etcd) = &etcd {
        subjects.push(Subject {
            protocol: Protocol::Grpc,
            nodes: etcd.nodes(),
        });
        println!("etcd {}", etcd.version);
    }
    for subject in &subjects {
        client::fill(subject.protocol, subject.nodes[0]);
    }
    println!("{}", measure(&args, &subjects));
}

fn bundled_subject(cluster: &Cluster) -> Subject {
    let leader = cluster.elected_leader() - 1;
    let nodes = (0..3).map(|offset| cluster.nodes[(leader + offset) % 3].client);
    Subject {
        protocol: Protocol::Bundled,
        nodes: nodes.collect(),
    }
}

/// Measures each selected combination of operation and client count once per round.
fn measure(args: &Args, subjects: &[Subject]) -> Table {
    let mut table = Table::default();
    let period = Duration::from_millis(args.period_ms);
    for round in 0..args.rounds {
        for operation in [Operation::Put, Operation::Get] {
            if args.only.is_some_and(|only| only != operation) {
                continue;
            }
            for clients in CLIENTS {
                if args.clients.is_some_and(|only| only != clients) {
                    continue;
                }
                let mut order: Vec<usize> = (0..subjects.len()).collect();
                if round % 2 == 1 {
                    order.reverse();
                }
                for subject in order {
                    let Subject { protocol, nodes } = &subjects[subject];
                    let load = Load {
                        operation,
                        clients,
                        period,
                        protocol: *protocol,
                        nodes,
                    };
                    let sample = Sample::new(load.run(), period);
                    table.add(Cell { operation, clients }, subject, sample);
                }
            }
        }
    }
    table
}
