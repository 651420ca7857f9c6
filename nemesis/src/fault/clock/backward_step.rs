//! The effect of a clock fault that outlasts its heal.
//!
//! Healing a clock that is ahead steps it backward. As on any Linux machine, every deadline that a
//! process holds then moves into the future by the size of the step.

use crate::fault::{ActionSpec, Skew, injection::FaultReport};

impl FaultReport {
    /// Returns the time at which the healed clocks again show the time that they showed just before
    /// the heal. Until then, a correct process may oversleep. The result is in nanoseconds on the
    /// harness's clock, and is `None` if the fault stepped no clock backward.
    pub fn backward_step_end_ns(&self) -> Option<u64> {
        let ActionSpec::Clock(fault) = &self.planned.fault.action else {
            return None;
        };
        let (start_ns, healed_ns) = self.window_ns?;
        // A clock that is behind or slow steps forward instead, which yields `None` here.
        let ahead_ns = match fault.skew {
            Skew::Offset { ns } | Skew::Strobe { ns, .. } => u64::try_from(ns).ok()?,
            Skew::Rate { millionths } => {
                // A rate of 1 is 1,000,000 millionths, and each millionth above that gains 1 ns
                // per millisecond of the fault.
                let gain_ns_per_ms = u64::from(millionths.checked_sub(1_000_000)?);
                (healed_ns.saturating_sub(start_ns) / 1_000_000).saturating_mul(gain_ns_per_ms)
            }
        };
        Some(healed_ns.saturating_add(ahead_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{clock::ClockUsage, fault::ScheduledFault, proof::FaultEffect};

    #[test]
    fn only_a_clock_that_was_ahead_outlasts_its_heal() {
        const SECOND: u64 = 1_000_000_000;
        for (fault, end) in [
            ("clock n1: +30s", Some(35)),
            ("clock n1: strobe +3600s every 5ms", Some(3605)),
            ("clock n1: rate 1.5", Some(7)),
            ("clock n1: rate 0.5", None),
            ("clock n1: -30s", None),
            ("pause n1", None),
        ] {
            let report = FaultReport {
                planned: ScheduledFault::of(1, 0, 1, fault),
                nodes: Vec::new(),
                window_ns: Some((SECOND, 5 * SECOND)),
                effect: FaultEffect::NoEffect(String::new()),
                healed: true,
                met_by: Vec::new(),
                began_ns: None,
                clock_usage: ClockUsage::default(),
                was_needless: false,
            };
            let expected = end.map(|end| end * SECOND);
            assert_eq!(report.backward_step_end_ns(), expected, "{fault}");
        }
    }
}
