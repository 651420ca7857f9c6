//! Translates the flags of `ordeal maelstrom test` into the settings of a plan.

use super::MaelstromArgs;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use crate::failure::Failure;
use crate::maelstrom::{MaelstromWorkload, Settings, describe};
use crate::plan::Draft;
use ordeal_checker::check::Level;
use ordeal_nemesis::network::NODES_MAX;
use ordeal_workloads::internal::meaning;
use std::time::Duration;

/// The time that a client waits for a reply.
const TIMEOUT: Duration = Duration::from_secs(5);

impl MaelstromArgs {
    /// Returns the settings of the test's plan, which are not validated yet.
    pub(crate) fn draft(&self) -> Result<Draft, Failure> {
        let mut settings = self.settings.clone();
        // As in Maelstrom, `--node-count` numbers the nodes from n0, and overrides Jepsen's lists
        // of node ids. Without any of these flags, there are five nodes.
        settings.ids_from_zero = self.node_count.is_some();
        let mut nodes = self.node_count.map_or(5, u32::from);
        if let (None, Some(ids)) = (self.node_count, self.jepsen.node_ids()?) {
            if !(1..=NODES_MAX.into()).contains(&ids.len()) {
                return Err(Failure::usage(format!(
                    "--nodes, --node and --nodes-file must name 1 to {NODES_MAX} nodes, got {}",
                    ids.len()
                )));
            }
            nodes = u32::try_from(ids.len()).expect("the count is within NODES_MAX");
            settings.node_ids = ids;
        }

        // Nodes that may lag get time to converge, or settle, before the final reads.
        let workload = settings.workload;
        let needs_settle_time = workload.is_eventual() || workload == MaelstromWorkload::Kafka;
        let settle = needs_settle_time.then_some(self.settle_time);
        let (clients, is_per_node) = self.concurrency;

        let nemesis = nemesis(&self.nemesis, nodes);
        // Faults and the pauses between them last from half to 1.5 times the mean. The mean is at
        // most half of the run, so that a short run still has time for a whole fault.
        let mean_ms = self.nemesis_interval.min(self.time_limit / 2).as_millis();
        let fault_range = format!("{}ms..{}ms", (mean_ms / 2).max(1), (mean_ms * 3 / 2).max(1));
        let fault_range = if nemesis == "none" {
            None
        } else {
            fault_range.parse().ok()
        };

        let op_timeout = op_timeout(&settings);
        // The final read of a Kafka log takes many polls, whose results may lag by the settle time.
        let full_read = match workload {
            MaelstromWorkload::Kafka => {
                (self.settle_time + TIMEOUT * 2).min(Duration::from_secs(600))
            }
            _ => op_timeout,
        };

        let system = describe(&self.bin, nodes, settle.unwrap_or_default());
        Ok(Draft {
            system: Some(system.map_err(Failure::usage)?),
            node_flags: Some(self.arguments.clone()),
            level: level(self)?.map(|level| RequestedLevels(vec![(None, level)])),
            nodes: Some(nodes),
            time: Some(Span(self.time_limit)),
            warm_up: Some(Span(Duration::ZERO)),
            rate: Some(self.rate),
            concurrency: Some(clients.saturating_mul(if is_per_node { nodes } else { 1 })),
            op_timeout: Some(Span(op_timeout)),
            full_read_timeout: Some(Span(full_read)),
            fault_duration: fault_range,
            fault_interval: if nemesis == "flip-flop" {
                None
            } else {
                fault_range
            },
            nemesis: Some(nemesis),
            final_restart: Some(false),
            seed: self.seed,
            sandbox: self.sandbox,
            maelstrom: Some(settings),
            ..Draft::default()
        })
    }
}

/// Returns the time that a client waits for a reply. For `lin-kv`, it grows with the simulated
/// latency.
fn op_timeout(settings: &Settings) -> Duration {
    match settings.workload {
        MaelstromWorkload::LinKv => {
            let millis = u64::from(settings.latency) * 10;
            Duration::from_millis(millis.clamp(1_000, 60_000))
        }
        _ => TIMEOUT,
    }
}

/// Translates Maelstrom's nemesis `names` into a list of ordeal's.
///
/// Maelstrom's `partition` never affects clients, so it becomes the partition shapes between nodes
/// that fit the cluster's size. A single node cannot be partitioned.
fn nemesis(names: &[String], nodes: u32) -> String {
    let expand = |name| match (name, nodes) {
        ("", _) | ("partition", 1) => None,
        ("partition", 2 | 3) => Some("isolate"),
        ("partition", _) => Some("halves,isolate,ring"),
        _ => Some(name),
    };
    match Vec::from_iter(names.iter().map(|name| name.trim()).filter_map(expand)) {
        names if names.is_empty() => "none".to_owned(),
        names => names.join(","),
    }
}

/// Returns the consistency level at which the workload is checked, or `None` for its default. For
/// transactions, that is the one among `--consistency-models` that implies all the others.
fn level(args: &MaelstromArgs) -> Result<Option<Level>, Failure> {
    let workload = args.settings.workload;
    if !workload.is_transactional() {
        return Ok(workload.is_eventual().then_some(Level::Eventual));
    }
    let txn = "txn".parse().expect("the workload exists");
    let models = || args.consistency_models.0.iter();
    let levels = || models().map(|(_, level)| meaning(txn, *level));
    let strongest = levels().find(|level| levels().all(|other| level.implies(other)));
    strongest.map(Some).ok_or_else(|| {
        Failure::usage(format!(
            "--consistency-models {}: none of these implies all others; name one, and check the \
             run for another with `ordeal check RUN --level LEVEL`",
            String::from(args.consistency_models.clone())
        ))
    })
}
