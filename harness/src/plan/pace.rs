//! The pace of the clients: their timeout, their rate and their number. The user's values come
//! first, then the target's, and a run derives the others from a measurement.
//!
//! A measurement only ever slows the defaults down. They are fast enough to find bugs, and more
//! requests would only cost CPU time.

use super::{Draft, Plan};
use crate::config::span::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const DEFAULT_TIMEOUT: Span = Span::from_secs(1);
/// The longest timeout that a run derives.
const TIMEOUT_MAX: Span = Span::from_secs(10);
/// The timeout as a multiple of the latency. The least patient workers wait a quarter of it.
const LATENCIES_PER_TIMEOUT: u32 = 12;
/// The throughput as a multiple of the rate, which bursts double.
const HEADROOM: u32 = 2;
/// The fewest long-timeout workers, and the fewest readers, that each node keeps.
const EXTRAS_PER_NODE_MIN: u32 = 3;

/// A setting that a run may derive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Measurable {
    OpTimeout,
    FullReadTimeout,
    Rate,
    /// The numbers of long-timeout workers and readers.
    Clients,
}

/// The speed of a system under its standard workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Measurement {
    /// The time within which nine of ten operations ended.
    pub(crate) latency: Duration,
    /// The completed operations per second.
    pub(crate) throughput: u32,
}

impl Draft {
    /// Fills the unset keys of the pace from the target's description.
    /// Its readers apply only to a workload that `has_reads`.
    pub(super) fn inherit_pace(&mut self, has_reads: bool) {
        let Some(system) = &self.system else { return };
        self.op_timeout = self.op_timeout.or(system.op_timeout);
        self.full_read_timeout = self.full_read_timeout.or(system.full_read_timeout);
        self.rate = self.rate.or(system.rate.map(|rate| rate.get().into()));

        // The user's `concurrency` replaces all of the target's workers.
        if self.concurrency.is_none() {
            self.concurrency = system.concurrency;
            self.long_timeout_clients = self.long_timeout_clients.or(system.long_timeout_clients);
            self.readers = self.readers.or(system.readers.filter(|_| has_reads));
        }
    }

    /// Returns the settings for which the draft has no value.
    pub(super) fn unset_pace(&self) -> BTreeSet<Measurable> {
        let clients = self
            .concurrency
            .or(self.long_timeout_clients)
            .or(self.readers);
        let settings = [
            (Measurable::OpTimeout, self.op_timeout.is_none()),
            (
                Measurable::FullReadTimeout,
                self.full_read_timeout.is_none(),
            ),
            (Measurable::Rate, self.rate.is_none()),
            (Measurable::Clients, clients.is_none()),
        ];
        settings
            .into_iter()
            .filter_map(|(setting, is_unset)| is_unset.then_some(setting))
            .collect()
    }

    /// Returns the settings that the run should derive. Faults that the user has written may rely
    /// on the defaults, and Maelstrom's flags define the load of its tests.
    pub(super) fn measurable(&self) -> BTreeSet<Measurable> {
        let keeps_defaults = self.lists_faults() || self.maelstrom.is_some();
        match &self.measure {
            _ if self.warm_up().0.is_zero() => BTreeSet::new(),
            Some(listed) => listed.clone(),
            None if keeps_defaults => BTreeSet::new(),
            None => self.unset_pace(),
        }
    }
}

impl Plan {
    /// Returns true if the run has yet to derive `setting`. A value that the user has edited in a
    /// printed plan stays.
    pub(crate) fn measures(&self, setting: Measurable) -> bool {
        let is_default = match setting {
            Measurable::OpTimeout => self.clients.op_timeout == DEFAULT_TIMEOUT,
            Measurable::Rate => self.has_default_rate(),
            Measurable::FullReadTimeout | Measurable::Clients => true,
        };
        is_default && self.clients.measure.contains(&setting)
    }

    /// Returns the longest timeout that requests may turn out to need.
    pub(crate) fn longest_timeout(&self) -> Duration {
        if self.measures(Measurable::OpTimeout) {
            TIMEOUT_MAX.0
        } else {
            self.clients.op_timeout.0
        }
    }

    /// Returns the timeout that suits a system with this `latency`, unless it is set.
    pub(crate) fn timeout_for(&self, latency: Duration) -> Span {
        let needed_ms = Span(latency * LATENCIES_PER_TIMEOUT).as_millis();
        Span::from_millis(needed_ms.next_multiple_of(100))
            .clamp(self.clients.op_timeout, Span(self.longest_timeout()))
    }

    /// Returns the plan with the settings that suit `measurement`.
    pub(crate) fn paced_for(&self, measurement: Measurement) -> Plan {
        let mut plan = self.clone();
        let clients = &mut plan.clients;

        clients.op_timeout = self.timeout_for(measurement.latency);
        if self.measures(Measurable::FullReadTimeout) {
            let slowdown = clients
                .op_timeout
                .0
                .div_duration_f64(self.clients.op_timeout.0);
            clients.full_read_timeout =
                Span::from_secs(clients.full_read_timeout.0.mul_f64(slowdown).as_secs())
                    .max(clients.full_read_timeout);
        }

        let rate = (measurement.throughput / HEADROOM).max(1);
        if !self.measures(Measurable::Rate) || rate >= clients.rate {
            return plan;
        }
        if self.measures(Measurable::Clients) {
            let least = EXTRAS_PER_NODE_MIN * u32::from(self.topology().serving_count());
            for count in [&mut clients.long_timeout_clients, &mut clients.readers] {
                *count = (*count * rate / clients.rate).max(least).min(*count);
            }
        }
        clients.rate = rate;
        clients.measured_rate = Some(rate);
        plan
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::layer::tests::apply;

    const SLOW: Measurement = Measurement {
        latency: Duration::from_millis(250),
        throughput: 60,
    };

    #[test]
    fn fast_system_keeps_the_defaults() {
        let plan = apply("", "seed = 1").unwrap();
        let fast = Measurement {
            latency: Duration::from_millis(5),
            throughput: 4000,
        };
        assert_eq!(plan.paced_for(fast), plan);
    }

    #[test]
    fn slow_system_gets_longer_timeouts_and_less_load() {
        let default = apply("", "seed = 1").unwrap();
        let plan = default.paced_for(SLOW);
        assert_eq!(plan.clients.op_timeout, Span::from_secs(3));
        assert_eq!(plan.clients.full_read_timeout, Span::from_secs(30));
        assert_eq!(plan.clients.rate, 30);
        assert!(plan.workers() < default.workers());
        assert!(apply("", &plan.to_toml()).unwrap().is_paced_by_faults());
    }

    #[test]
    fn values_of_the_user_are_never_replaced() {
        let printed = apply("", "seed = 1").unwrap().to_toml();
        for file in ["seed = 1", &printed] {
            let plan = apply("op_timeout = '1s'\nreaders = 12", file).unwrap();
            let paced = plan.paced_for(SLOW);
            assert_eq!(paced.clients.op_timeout, Span::from_secs(1));
            assert_eq!(paced.workers(), plan.workers());
            assert_eq!(paced.clients.rate, 30);
        }
    }
}
