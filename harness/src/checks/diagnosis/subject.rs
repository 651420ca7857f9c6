//! Finds the keys and the elements that an anomaly is about, in the details of any check.

use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Event;
use serde::Deserialize;
use serde_json::Value;

/// The parts of an anomaly's operations that matter. A transaction has other steps too, and a
/// collection other elements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) keys: Vec<Value>,
    pub(crate) elements: Vec<Value>,
}

/// The fields under which the checks store keys and elements. Each check has a few of them.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    key: Value,
    observed_key: Value,
    element: Value,
    value: Value,
    /// The duplicated message of a log.
    message: Value,
    /// The write that a transaction missed.
    missed: Value,
    /// The change that another watch saw in place of `value`.
    other: Value,
    difference: Option<Difference>,
    /// The edges of a dependency cycle.
    edges: Vec<Fields>,
}

/// The elements at which two reads of a list first differ.
#[derive(Deserialize)]
struct Difference {
    read: Value,
    other: Value,
}

impl Subject {
    pub(crate) fn of(anomaly: &Anomaly) -> Self {
        let mut subject = Subject::default();
        subject.add(anomaly.details.get().unwrap_or_default());
        subject
    }

    fn add(&mut self, fields: Fields) {
        let is_scalar = |value: &Value| value.is_number() || value.is_string();
        let keys = [fields.key, fields.observed_key];
        self.keys.extend(keys.into_iter().filter(is_scalar));
        let named = [
            fields.element,
            fields.value,
            fields.message,
            fields.missed,
            fields.other,
        ];
        let differing = fields.difference.into_iter();
        let differing = differing.flat_map(|difference| [difference.read, difference.other]);
        let elements = named.into_iter().chain(differing);
        self.elements.extend(elements.filter(is_scalar));
        for edge in fields.edges {
            self.add(edge);
        }
    }

    /// If no key is known yet, adds the first key to which `invocation` writes one of the elements.
    /// Some checks name only the elements.
    pub(crate) fn add_keys_of(&mut self, invocation: &Event) {
        for (key, element) in written_elements(invocation) {
            if self.keys.is_empty() && !key.is_null() && self.elements.contains(element) {
                self.keys.push(key.clone());
            }
        }
    }

    /// Returns true if `invocation` writes one of the elements, to one of the keys if any are
    /// known.
    pub(crate) fn is_written_by(&self, invocation: &Event) -> bool {
        written_elements(invocation)
            .into_iter()
            .any(|(key, element)| {
                (self.keys.is_empty() || self.keys.contains(key)) && self.elements.contains(element)
            })
    }
}

/// Returns each key and element that `invocation` writes. The key is null if there is none.
pub(crate) fn written_elements(invocation: &Event) -> Vec<(&Value, &Value)> {
    let key = invocation.key.as_ref().unwrap_or(&Value::Null);
    match (invocation.f.as_str(), &invocation.value) {
        ("txn", Value::Array(steps)) => {
            // Each step is `[function, key, value]`, and the function `r` is a read.
            let writes = steps.iter().filter(|step| step[0] != "r");
            writes.map(|step| (&step[1], &step[2])).collect()
        }
        ("add" | "add-once" | "enqueue" | "send" | "write", element) => vec![(key, element)],
        // The argument is `[expected, new]`.
        ("cas", values) => vec![(key, &values[1])],
        _ => Vec::new(),
    }
}
