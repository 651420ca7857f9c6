//! The wording of findings: `Display` for the types in [`facts`](crate::facts).
//!
//! The first line of an anomaly is a sentence that stands alone. No other code may depend on the
//! wording.

mod anomalies;
mod summaries;
mod sums;

use crate::facts::{Acknowledged, ReadAt};
use std::fmt::{self, Display, Formatter};

/// Formats each of `items` and joins them with `separator`.
fn join<T: Display>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    let items = items.into_iter().map(|item| item.to_string());
    items.collect::<Vec<_>>().join(separator)
}

/// Formats `prefix` followed by `value`, or nothing if there is no value.
fn optional(prefix: &str, value: Option<impl Display>) -> String {
    value.map_or(String::new(), |value| format!("{prefix}{value}"))
}

impl Display for Acknowledged {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (node, term) = (
            self.node
                .as_ref()
                .map_or(String::new(), |node| format!(" (sent to {node})")),
            optional(" in term ", self.term),
        );
        write!(
            f,
            "acknowledged to {} at {}{term}{node}",
            self.process, self.at
        )
    }
}

impl Display for ReadAt {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the final read{} at {}",
            optional(" sent to ", self.node.as_ref()),
            self.at
        )
    }
}
