//! Measures a Maelstrom test: its availability, its messages, and the time until values are stable.
//! A value in a set is *stable* once no later read lacks it.

use super::facts::{Availability, MessageCounts, Messages, Stability, Unavailable};
use super::settings::Settings;
use super::translation::message_type;
use crate::finding::check::Check;
use crate::time::latencies::Latencies;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;
use serde_json::Value;
use std::collections::BTreeMap;

/// In a run with faults, a type of request that never succeeded is a violation only if it was sent
/// this often. With fewer requests, each of them may have been hit by a fault.
const INVOKED_MIN: u64 = 20;

/// The state of the measurements during one pass over a history.
pub(crate) struct Measurements<'a> {
    settings: &'a Settings,
    /// The number of operations, without the probes for startup and recovery.
    operations: u64,
    /// The requests of the main phase, by type.
    types: BTreeMap<String, Outcomes>,
    /// The elements that are known to be in the set.
    elements: BTreeMap<i64, Element>,
}

#[derive(Default)]
struct Outcomes {
    invoked: u64,
    ok: u64,
    first_failure: Option<Anomaly>,
}

struct Element {
    /// The time at which the element was acknowledged or first read.
    known: Time,
    /// The invocation of the latest read that lacks it, or else `known`.
    last_absent: Time,
    /// Whether a final read lacks it.
    is_lost: bool,
}

impl<'a> Measurements<'a> {
    pub(crate) fn new(settings: &'a Settings) -> Self {
        Measurements {
            settings,
            operations: 0,
            types: BTreeMap::new(),
            elements: BTreeMap::new(),
        }
    }

    /// Records `operation`. Operations must arrive in the order of their completions.
    pub(crate) fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let workload = self.settings.workload;
        // Only the operations outside the main phase are labeled with a phase.
        let is_in_main_phase = invocation.phase.is_none();
        if is_in_main_phase || operation.is_final() {
            self.operations += 1;
        }

        if is_in_main_phase {
            let request = message_type(workload, &invocation.f).to_owned();
            let outcomes = self.types.entry(request.clone()).or_default();
            outcomes.invoked += 1;
            if operation.success().is_some() {
                outcomes.ok += 1;
            } else if outcomes.first_failure.is_none() {
                let error = operation
                    .completion
                    .as_ref()
                    .and_then(|completion| completion.error.as_ref());
                let facts = Unavailable {
                    request,
                    node: invocation.node.clone(),
                    error: error.map(|error| error.message.clone()),
                };
                let anomaly = Anomaly::new("unavailable", &facts).with_events([invocation.index]);
                outcomes.first_failure = Some(anomaly);
            }
        }

        if workload.is_set() {
            self.record_elements(operation);
        }
    }

    /// Records the element that `operation` added to the set, or those that it read and missed.
    fn record_elements(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let Some(completion) = operation.success() else {
            return;
        };
        // `present` has the argument of an add, or else the result of a read.
        let mut present = Vec::from_iter(invocation.value.as_i64());
        // The client has sorted the elements of a read, so a binary search can find them.
        if let Some(read) = completion.value.as_array() {
            present.extend(read.iter().filter_map(Value::as_i64));
            for (value, element) in &mut self.elements {
                if present.binary_search(value).is_err() {
                    element.last_absent = element.last_absent.max(invocation.time);
                    if operation.is_final() {
                        element.is_lost = true;
                    }
                }
            }
        }
        for value in present {
            self.elements.entry(value).or_insert(Element {
                known: completion.time,
                last_absent: completion.time,
                is_lost: false,
            });
        }
    }

    /// Returns a progress finding if a share of successes is required, or if some type of request
    /// never succeeded.
    #[allow(clippy::cast_precision_loss, reason = "the counts are far below 2^53")]
    pub(crate) fn availability(&self, has_faults: bool) -> Option<Finding> {
        let is_never_ok = |outcomes: &Outcomes| {
            outcomes.ok == 0 && (outcomes.invoked >= INVOKED_MIN || !has_faults)
        };
        let never_ok = self
            .types
            .iter()
            .filter(|(_, outcomes)| is_never_ok(outcomes));
        let facts = Availability {
            invoked: self.types.values().map(|outcomes| outcomes.invoked).sum(),
            ok: self.types.values().map(|outcomes| outcomes.ok).sum(),
            required: self.settings.availability,
            never_ok: never_ok.map(|(kind, _)| kind.clone()).collect(),
        };

        let share = facts.ok as f64 / facts.invoked as f64;
        let is_low = facts.required.is_some_and(|required| share < required);
        if !is_low && facts.never_ok.is_empty() {
            // A valid finding is reported only if the user required a share.
            let valid = Check::Availability.finding(Validity::Valid, &facts);
            return facts.required.and(Some(valid));
        }

        let mut finding = Check::Availability.finding(Validity::Invalid, &facts);
        let failed = self
            .types
            .values()
            .filter(|outcomes| is_low || is_never_ok(outcomes));
        finding.anomalies = failed
            .filter_map(|outcomes| outcomes.first_failure.clone())
            .collect();
        Some(finding)
    }

    /// Returns the coverage finding with the sum of the nodes' `counts`, unless there are none.
    #[allow(clippy::cast_precision_loss, reason = "the ratio is approximate")]
    pub(crate) fn messages(&self, counts: Vec<MessageCounts>) -> Option<Finding> {
        let counts = counts.into_iter().reduce(|sum, next| MessageCounts {
            client: sum.client.saturating_add(next.client),
            node: sum.node.saturating_add(next.node),
            service: sum.service.saturating_add(next.service),
            overflowed: sum.overflowed.saturating_add(next.overflowed),
        })?;
        let server_messages = counts.node as f64 + counts.service as f64;
        let facts = Messages {
            counts,
            operations: self.operations,
            per_operation: server_messages / self.operations.max(1) as f64,
        };
        Some(Check::Messages.finding(Validity::Valid, &facts))
    }

    /// Returns the coverage finding on the elements that became stable, unless there are none.
    pub(crate) fn stability(&self) -> Option<Finding> {
        let mut latencies = Latencies::default();
        let mut values = 0;
        for element in self.elements.values().filter(|element| !element.is_lost) {
            latencies.add(element.last_absent.0 - element.known.0);
            values += 1;
        }
        let ms = |percent| Some(latencies.percentile(percent)? / 1_000_000);
        let facts = Stability {
            values,
            median_ms: ms(50)?,
            p95_ms: ms(95)?,
            p99_ms: ms(99)?,
            max_ms: ms(100)?,
        };
        Some(Check::Stability.finding(Validity::Valid, &facts))
    }
}

#[cfg(test)]
mod tests {
    use super::super::network::tests::settings;
    use super::*;
    use serde_json::json;

    /// Returns an operation that takes 1 ms from `at_ms` on, and fails if it has no `result`.
    fn operation(at_ms: u64, f: &str, argument: &Value, result: Option<&Value>) -> Operation {
        let event = |kind: &str, ms: u64, value: Option<&Value>| {
            let event = json!({"index": ms, "time": ms * 1_000_000, "process": 1, "type": kind,
                               "f": f, "value": value});
            serde_json::from_value(event).unwrap()
        };
        let kind = if result.is_some() { "ok" } else { "fail" };
        Operation {
            invocation: event("invoke", at_ms, Some(argument)),
            completion: Some(event(kind, at_ms + 1, result)),
        }
    }

    #[test]
    fn value_is_stable_after_the_last_read_that_lacks_it() {
        let settings = settings("-w broadcast");
        let none = Value::Null;
        let mut measurements = Measurements::new(&settings);
        for (at_ms, value) in [(9, 1), (19, 2), (29, 3), (39, 4)] {
            measurements.record(&operation(at_ms, "add", &json!(value), Some(&none)));
        }
        for (at_ms, read) in [(60, json!([1, 3])), (110, json!([2, 3]))] {
            measurements.record(&operation(at_ms, "read-set", &none, Some(&read)));
        }
        let mut last = operation(900, "read-set", &none, Some(&json!([1, 2, 3])));
        last.invocation.phase = Some("final".to_owned());
        measurements.record(&last);
        let details = measurements.stability().unwrap().details;
        let figures = ["values", "median_ms", "max_ms"].map(|name| details[name].clone());
        assert_eq!(figures, [3, 40, 100]);
    }

    #[test]
    fn availability_needs_its_share_and_every_type_of_request() {
        let outcome = |flags: &str, failures: u64, has_faults| {
            let settings = settings(flags);
            let none = Value::Null;
            let mut measurements = Measurements::new(&settings);
            for count in 0..100 {
                let (f, result) = if count < failures {
                    ("cas", None)
                } else {
                    ("read", Some(&none))
                };
                measurements.record(&operation(count, f, &none, result));
            }
            let finding = measurements.availability(has_faults);
            finding.map(|finding| finding.validity)
        };
        assert_eq!(outcome("", 1, false), Some(Validity::Invalid));
        let validity = |flags, failures| outcome(flags, failures, true);
        assert_eq!(validity("", 19), None);
        assert_eq!(validity("", 20), Some(Validity::Invalid));
        assert_eq!(validity("--availability total", 0), Some(Validity::Valid));
        assert_eq!(validity("--availability total", 1), Some(Validity::Invalid));
        assert_eq!(validity("--availability 0.93", 7), Some(Validity::Valid));
        assert_eq!(validity("--availability 0.93", 8), Some(Validity::Invalid));
    }
}
