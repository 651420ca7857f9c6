//! The pace of the clients: their timeout, their rate and their number. The user's values come
//! first, then the target's, and a run derives the others from a measurement.
//!
//! A measurement only ever slows the defaults down. They are fast enough to find bugs, and more
//! requests would only cost CPU time.

use super::Plan;
use super::clients::Measurable;
use super::faults::Pacing;
use super::worker::has_default_rate;
use crate::config::span::Span;
use std::time::Duration;

pub(super) const DEFAULT_TIMEOUT: Span = Span::from_secs(1);
/// The longest timeout that a run derives.
const TIMEOUT_MAX: Span = Span::from_secs(10);
/// The timeout as a multiple of the latency. Readers and short-timeout workers get a quarter of it.
const LATENCIES_PER_TIMEOUT: u32 = 12;
/// The measured throughput is divided by this factor to get the request rate, because bursts of
/// requests double that rate.
const HEADROOM: u32 = 2;
/// The fewest long-timeout workers, and the fewest readers, that each node keeps.
const EXTRAS_PER_NODE_MIN: u32 = 3;

/// The speed of a system under its standard workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Measurement {
    /// The time within which nine of ten operations ended.
    pub(crate) latency: Duration,
    /// The completed operations per second.
    pub(crate) throughput: u32,
}

/// The pace of a plan's clients, and the settings of it that a run may still derive.
#[derive(Clone, Copy)]
pub(crate) struct Pace<'a> {
    plan: &'a Plan,
}

impl<'a> Pace<'a> {
    pub(crate) fn of(plan: &'a Plan) -> Self {
        Pace { plan }
    }

    /// Returns true if the rounds of episodes decide how fast the clients send requests. They do so
    /// unless the user chose a rate, which is any rate but the default, the target's or a measured
    /// one.
    pub(crate) fn is_set_by_faults(self) -> bool {
        let clients = &self.plan.clients;
        let declared = self
            .plan
            .cluster
            .system
            .as_ref()
            .and_then(|system| system.rate);
        let is_declared = declared.is_some_and(|rate| clients.rate == u32::from(rate.get()));
        let is_measured = clients.measured_rate == Some(clients.rate);
        let is_chosen_by_user = !(is_declared || is_measured || has_default_rate(clients));
        self.plan.faults.pacing() == Pacing::Rounds && !is_chosen_by_user
    }

    /// Returns true if the run has yet to derive `setting`. The plan lists such settings, but a
    /// user may have edited the value in a printed plan. A value other than the default is
    /// therefore kept.
    pub(crate) fn measures(self, setting: Measurable) -> bool {
        let clients = &self.plan.clients;
        let is_default = match setting {
            Measurable::OpTimeout => clients.op_timeout == DEFAULT_TIMEOUT,
            Measurable::Rate => has_default_rate(clients),
            Measurable::FullReadTimeout | Measurable::Clients => true,
        };
        is_default && clients.measure.contains(&setting)
    }

    /// Returns the longest timeout that requests may turn out to need.
    pub(crate) fn longest_timeout(self) -> Duration {
        if self.measures(Measurable::OpTimeout) {
            TIMEOUT_MAX.0
        } else {
            self.plan.clients.op_timeout.0
        }
    }

    /// Returns the timeout that suits a system with this `latency`, rounded up to 100 ms. It is
    /// never shorter than the plan's timeout, and equals it if the run does not derive the timeout.
    pub(crate) fn timeout_for(self, latency: Duration) -> Span {
        let needed_ms = Span(latency * LATENCIES_PER_TIMEOUT).as_millis();
        let rounded = Span::from_millis(needed_ms.next_multiple_of(100));
        rounded.clamp(self.plan.clients.op_timeout, Span(self.longest_timeout()))
    }

    /// Returns the plan with the settings that suit `measurement`.
    pub(crate) fn plan_for(self, measurement: Measurement) -> Plan {
        let old = &self.plan.clients;
        let mut plan = self.plan.clone();
        let new = &mut plan.clients;

        new.op_timeout = self.timeout_for(measurement.latency);
        if self.measures(Measurable::FullReadTimeout) {
            let slowdown = new.op_timeout.0.div_duration_f64(old.op_timeout.0);
            let scaled = old.full_read_timeout.0.mul_f64(slowdown);
            new.full_read_timeout = Span::from_secs(scaled.as_secs()).max(old.full_read_timeout);
        }

        let rate = (measurement.throughput / HEADROOM).max(1);
        if !self.measures(Measurable::Rate) || rate >= old.rate {
            return plan;
        }
        new.rate = rate;
        new.measured_rate = Some(rate);

        if self.measures(Measurable::Clients) {
            // The extra workers shrink in proportion to the rate, down to a minimum for each node.
            let nodes = u32::from(self.plan.cluster.topology().serving_count());
            let least = EXTRAS_PER_NODE_MIN * nodes;
            let reduced = |count: u32| (count * rate / old.rate).max(least).min(count);
            new.long_timeout_clients = reduced(old.long_timeout_clients);
            new.readers = reduced(old.readers);
        }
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
        assert_eq!(Pace::of(&plan).plan_for(fast), plan);
    }

    #[test]
    fn slow_system_gets_longer_timeouts_and_less_load() {
        let default = apply("", "seed = 1").unwrap();
        let plan = Pace::of(&default).plan_for(SLOW);
        assert_eq!(plan.clients.op_timeout, Span::from_secs(3));
        assert_eq!(plan.clients.full_read_timeout, Span::from_secs(30));
        assert_eq!(plan.clients.rate, 30);
        assert!(plan.clients.worker_count() < default.clients.worker_count());
        let stored = apply("", &plan.to_toml()).unwrap();
        assert!(Pace::of(&stored).is_set_by_faults());
    }

    #[test]
    fn values_of_the_user_are_never_replaced() {
        let printed = apply("", "seed = 1").unwrap().to_toml();
        for file in ["seed = 1", &printed] {
            let plan = apply("op_timeout = '1s'\nreaders = 12", file).unwrap();
            let paced = Pace::of(&plan).plan_for(SLOW);
            assert_eq!(paced.clients.op_timeout, Span::from_secs(1));
            assert_eq!(paced.clients.worker_count(), plan.clients.worker_count());
            assert_eq!(paced.clients.rate, 30);
        }
    }
}
