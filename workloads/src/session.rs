//! The `session` workload: each write is sent twice and must take effect once. It tests client
//! sessions and idempotency keys.

use crate::adapter::normalized;
use crate::check::Axis;
use crate::form::RequestForm;
use crate::set::{READ_SET, SetWorkload, sample, set_consistency, set_durability};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};

use ordeal_checker::history::Event;
use serde_json::json;
use std::borrow::Cow;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "session",
    summary: "set insertions that are each sent twice, checked for duplicates and lost elements",
    functions: "add-once, read-set (including duplicates)",
    requests: &[
        RequestForm::write(
            "add-once",
            "5",
            "`null`. The client must send the write twice, using the system's deduplication \
             mechanism, such as a session or an idempotency key",
        ),
        READ_SET,
    ],
    share: Share::Optional(1),
    detects: DetectionAxes {
        stale_response: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "send each write twice",
        guarantee: "exactly-once writes",
        text: "`add-once` adds an element to the set. The client sends it twice, with the same \
             session sequence number or idempotency key. The final `read-set` must contain each \
             acknowledged element exactly once.",
        valid: || sample("add-once", json!([5])),
        violation: "the retry was applied as a second write.",
        invalid: || sample("add-once", json!([5, 5])),
    },
    checks: &[
        (Axis::Consistency, || normalized(set_consistency(), as_set)),
        (Axis::Durability, || normalized(set_durability(), as_set)),
    ],
    build: |_| {
        Box::new(SetWorkload {
            add: "add-once",
            has_removals: false,
            examples: &[16],
            spec: &SPEC,
        })
    },
};

/// Renames `add-once` to `add`, so that the checks of the `set` workload apply.
fn as_set(event: &Event) -> Cow<'_, Event> {
    match event.f.as_str() {
        "add-once" => Cow::Owned(Event {
            f: "add".into(),
            ..event.clone()
        }),
        _ => Cow::Borrowed(event),
    }
}
