//! The settings that select the requests of a workload. The defaults give the request streams of
//! the first releases, so that their plans stay reproducible.

use serde::{Deserialize, Serialize};

/// The rule for when workers stop writing a key and create a new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum KeyLifetimes {
    /// Each worker moves to new keys after a fixed number of its own requests.
    #[default]
    Fixed,
    /// All workers share the current keys, and each key is replaced after a number of writes that
    /// has a Zipf distribution. Many keys are short-lived, so workers contend on creating them.
    ///
    /// The generators of one workload and seed share this state while any of them exists. The key
    /// of a request therefore also depends on the order in which workers ask for requests.
    Zipf,
}

/// The choices that apply to the requests of every workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestSettings {
    /// The rule for replacing the keys of registers, lists, counters and locks. With
    /// [`KeyLifetimes::Zipf`], the workers of `long-fork` also share their keys.
    pub key_lifetimes: KeyLifetimes,
    /// Whether the `register` workload sends `delete`, and the `set` workload `remove`.
    pub deletes: bool,
}

impl RequestSettings {
    /// Returns these settings with the given rule for replacing keys.
    #[must_use]
    pub fn with_key_lifetimes(self, key_lifetimes: KeyLifetimes) -> Self {
        RequestSettings {
            key_lifetimes,
            ..self
        }
    }

    /// Returns these settings with deletes turned on or off.
    #[must_use]
    pub fn with_deletes(self, deletes: bool) -> Self {
        RequestSettings { deletes, ..self }
    }
}
