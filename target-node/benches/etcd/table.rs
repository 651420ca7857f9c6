//! Summarizes latency measurements as a Markdown table.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::client::Operation;

/// A benchmark case: an operation and a number of concurrent clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
}

/// The throughput and latency percentiles from one measurement of one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    per_second: f64,
    p50_us: f64,
    p99_us: f64,
}

impl Sample {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "the index is at most a few hundred thousand"
    )]
    pub(crate) fn new(mut latencies: Vec<Duration>, period: Duration) -> Self {
        latencies.sort_unstable();
        let count = latencies.len();
        let at = |share: f64| {
            let index = (count as f64 * share) as usize;
            latencies[index.min(count - 1)].as_secs_f64() * 1e6
        };
        Self {
            per_second: count as f64 / period.as_secs_f64(),
            p50_us: at(0.5),
            p99_us: at(0.99),
        }
    }
}

/// The samples for each case: those of the bundled node first, then those of etcd.
#[derive(Debug, Default)]
pub(crate) struct Table {
    cells: BTreeMap<Cell, [Vec<Sample>; 2]>,
}

impl Table {
    pub(crate) fn add(&mut self, cell: Cell, subject: usize, sample: Sample) {
        self.cells.entry(cell).or_default()[subject].push(sample);
    }
}

/// A metric's name, its accessor, and whether higher values are better.
type Metric = (&'static str, fn(&Sample) -> f64, bool);

const METRICS: [Metric; 3] = [
    ("per second", |sample| sample.per_second, true),
    ("p50 µs", |sample| sample.p50_us, false),
    ("p99 µs", |sample| sample.p99_us, false),
];

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| operation | clients | metric | target-node | etcd | speedup |"
        )?;
        writeln!(f, "|---|---:|---|---:|---:|---:|")?;
        for (Cell { operation, clients }, [node_samples, etcd_samples]) in &self.cells {
            for (name, value_of, is_higher_better) in METRICS {
                let node = median(node_samples.iter().map(value_of));
                write!(f, "| {operation:?} | {clients} | {name} | {node:.0} |")?;
                if etcd_samples.is_empty() {
                    writeln!(f, " | |")?;
                    continue;
                }
                let etcd = median(etcd_samples.iter().map(value_of));
                let ratios = node_samples.iter().zip(etcd_samples).map(|(node, etcd)| {
                    if is_higher_better {
                        value_of(node) / value_of(etcd)
                    } else {
                        value_of(etcd) / value_of(node)
                    }
                });
                let ratio = median(ratios);
                writeln!(f, " {etcd:.0} | {ratio:.2} |")?;
            }
        }
        Ok(())
    }
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
