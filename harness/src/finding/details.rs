//! Reads the facts that several kinds of findings share, or that other crates define.
//!
//! `verdict.json` stores facts as `details`, in a released format. Each reader declares only the
//! fields that it needs, so it also accepts the files of older versions. To read the facts of one
//! check of the harness, use `details.get()` with their own type instead.

use super::facts::ShortTime;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::Time;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The variants of other crates' facts that the harness tells apart.
#[derive(PartialEq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Variant {
    TooFewRequests,
    Permitted,
    NoOrder,
}

#[derive(Deserialize)]
struct Timed {
    time: Time,
}

/// Returns true if `finding` is about a component of a mix that had too few requests to be checked.
pub(crate) fn has_too_few_requests(finding: &Finding) -> bool {
    finding.details.get() == Some(Variant::TooFewRequests)
}

/// Returns true if `finding` had anomalies, but the requested level permits all of them.
pub(crate) fn is_permitted(finding: &Finding) -> bool {
    finding.details.get() == Some(Variant::Permitted)
}

/// Returns the stored name of the outcome of `finding`, such as `nothing_read`.
pub(crate) fn outcome_name(finding: &Finding) -> Option<String> {
    #[derive(Deserialize)]
    struct Fields {
        #[serde(rename = "type")]
        name: String,
    }
    Some(finding.details.get::<Fields>()?.name)
}

/// Returns true if the history of a log lacks the result of a successful poll.
pub(crate) fn lacks_poll_results(finding: &Finding) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        polls_without_result: u64,
    }
    let fields = finding.details.get::<Fields>();
    fields.is_some_and(|fields| fields.polls_without_result > 0)
}

/// Returns the faults for which the `faults` finding says that no time was left.
pub(crate) fn short_time(finding: &Finding) -> Option<ShortTime> {
    #[derive(Deserialize)]
    struct Fields {
        short_time: ShortTime,
    }
    Some(finding.details.get::<Fields>()?.short_time)
}

/// Returns the time of an anomaly that happened at one moment, such as a crash.
pub(crate) fn time(anomaly: &Anomaly) -> Option<Time> {
    Some(anomaly.details.get::<Timed>()?.time)
}

/// Returns the time of the last failed operation of a node that did not recover.
pub(crate) fn last_failure_time(anomaly: &Anomaly) -> Option<Time> {
    #[derive(Deserialize)]
    struct Fields {
        last_failure: Timed,
    }
    Some(anomaly.details.get::<Fields>()?.last_failure.time)
}

/// Returns the number of operations that the checker blames. They come first in `anomaly`.
pub(crate) fn blamed_count(anomaly: &Anomaly) -> usize {
    #[derive(Deserialize)]
    struct Fields {
        repair: Repair,
    }
    #[derive(Deserialize)]
    struct Repair {
        operations: Vec<IgnoredAny>,
    }
    let fields = anomaly.details.get::<Fields>();
    fields.map_or(0, |fields| fields.repair.operations.len())
}

/// Returns true if a search for an order found `anomaly`, and so lists the operations that blocked.
pub(crate) fn is_from_search(anomaly: &Anomaly) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        blocked: Option<Vec<IgnoredAny>>,
    }
    let fields = anomaly.details.get::<Fields>();
    fields.is_some_and(|fields| fields.blocked.is_some())
}

/// Returns true if the transactions of `anomaly` have no valid order, but no single cycle shows it.
pub(crate) fn has_no_order(anomaly: &Anomaly) -> bool {
    anomaly.details.get() == Some(Variant::NoOrder)
}

/// Returns true if another final read reflects the write that `anomaly` misses.
pub(crate) fn is_write_kept(anomaly: &Anomaly) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        is_kept: bool,
    }
    let fields = anomaly.details.get::<Fields>();
    fields.is_some_and(|fields| fields.is_kept)
}

/// Returns true if the operation that shows `anomaly` comes first in it. Older verdicts, which have
/// no details, list the operations in no particular order.
pub(crate) fn lists_observer_first(anomaly: &Anomaly) -> bool {
    !anomaly.details.fields().is_null()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::facts::{FailedOperation, NodeDiagnosis};
    use ordeal_checker::finding::Validity;
    use serde_json::json;

    #[test]
    fn variant_is_recognized_among_other_fields() {
        let facts = json!({ "type": "too_few_requests", "requests": 5 });
        let finding = Finding::new("", Validity::Valid, &facts);
        assert!(has_too_few_requests(&finding) && !is_permitted(&finding));
    }

    #[test]
    fn last_failure_is_read_from_the_facts_of_a_node() {
        let failure = FailedOperation {
            f: "read".into(),
            key: None,
            time: Time(7),
            error: None,
        };
        let facts = NodeDiagnosis {
            last_failure: Some(failure),
            ..NodeDiagnosis::default()
        };
        let anomaly = Anomaly::new("", &json!(facts));
        assert_eq!(last_failure_time(&anomaly), Some(Time(7)));
        assert_eq!(time(&anomaly), None);
    }
}
