//! Writes that are sent twice, and must happen once: what sessions are for, or idempotency keys.

use crate::adapter::normalized;
use crate::check::Axis;
use crate::form::RequestForm;
use crate::set::{READ_SET, SetLoad, added, set_consistency, set_durability, whole};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};

use ordeal_checker::history::Event;
use serde_json::json;
use std::borrow::Cow;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "session",
    summary: "each element is sent twice, as one write; is any there twice, or lost?",
    functions: "add-once, and read-set of all with repetitions",
    requests: &[
        RequestForm::write(
            "add-once",
            "5",
            "`null`. The client sends it twice, in whatever way the system has to make one write \
             of both",
        ),
        READ_SET,
    ],
    share: Share::WhereServed(1),
    detects: DetectionAxes {
        old_answer: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "send each write twice",
        promise: "it happens once",
        text: "`add-once` puts an element into the set, and is sent twice by its client, as one \
               write of one session (or with one idempotency key). `read-set` at the end has each \
               element once.",
        right: || vec![added("add-once"), (2, whole(), Some(json!([5])), "final")],
        fault: "The second request was taken for another write.",
        wrong: || {
            vec![
                added("add-once"),
                (2, whole(), Some(json!([5, 5])), "final"),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, || normalized(set_consistency(), as_set)),
        (Axis::Durability, || normalized(set_durability(), as_set)),
    ],
    build: |_| {
        Box::new(SetLoad {
            add: "add-once",
            examples: &[16],
            spec: &SPEC,
        })
    },
};

/// For the checks of a set it does not matter how elements came in.
fn as_set(event: &Event) -> Cow<'_, Event> {
    match event.f.as_str() {
        "add-once" => Cow::Owned(Event {
            f: "add".into(),
            ..event.clone()
        }),
        _ => Cow::Borrowed(event),
    }
}
