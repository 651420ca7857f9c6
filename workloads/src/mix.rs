//! The configuration of a mixed workload: its components, their weights and their key usage.
//! `mixed.rs` builds the workload from it.

use crate::catalogue::WorkloadName;
use crate::window::Windows;
use crate::workload::Workload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

pub use crate::window::{KeyLifetimes, RequestSettings};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::aliases::BadMix;

/// The relative weight of each component workload.
pub(crate) type Shares = BTreeMap<WorkloadName, u32>;

/// A validated configuration for running several workloads concurrently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "MixFile")]
pub struct Mix(MixFile);

/// The serialized form of a [`Mix`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MixFile {
    /// The number of keys that each component uses at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<u64>,
    /// The number of requests after which a worker moves to the next window of keys. If it is set,
    /// key lifetimes are fixed.
    #[serde(skip_serializing_if = "Option::is_none")]
    requests_per_key: Option<u64>,
    /// The bias toward the first keys of a window. 0 is uniform.
    #[serde(skip_serializing_if = "Option::is_none")]
    skew: Option<u32>,
    /// The maximum size, in bytes, of the large values in registers and queues.
    #[serde(skip_serializing_if = "Option::is_none")]
    padding: Option<u32>,
    /// The weights for the entire run. Mutually exclusive with `phases`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    shares: Shares,
    /// A sequence of weights that each worker cycles through.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    phases: Vec<Phase>,
}

/// A period during which a worker uses fixed weights.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Phase {
    /// The length of the phase, in requests per worker.
    pub(crate) requests: u64,
    pub(crate) shares: Shares,
}

const KEYS: RangeInclusive<u64> = 1..=1_000;
const REQUESTS: RangeInclusive<u64> = 1..=1_000_000;
/// Limits how fast a workload consumes keys, so that its range of a billion keys lasts for days:
/// `keys` may be at most this many times `requests_per_key`.
const KEYS_PER_REQUEST: u64 = 20;
const SKEW_MAX: u32 = 100;
const SHARE_MAX: u32 = 1_000;
/// The limit for `padding`. The bundled node accepts requests of up to one megabyte.
const PADDING_MAX: u32 = 500_000;

/// The reason why a mix configuration is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MixError {
    /// Both or neither of `shares` and `phases` are set.
    #[error(
        "set exactly one of `shares` and `phases`, for example `shares = {{ register = 3, queue \
         = 1 }}`"
    )]
    Shares,
    /// A setting is out of range. The fields are its name, minimum and maximum.
    #[error("`{0}` must be between {1} and {2}")]
    Bounds(&'static str, u64, u64),
    /// `keys` is so large relative to `requests_per_key` that a run could exhaust its keys.
    #[error("`keys` must be at most {KEYS_PER_REQUEST} times `requests_per_key`")]
    Hasty,
    /// All shares of a phase are zero.
    #[error("at least one share must be greater than 0")]
    Nothing,
    /// `mixed` is listed as a component.
    #[error("`mixed` cannot be part of a mix; list its workloads instead")]
    Mixed,
    /// Two workloads use the same keyless operation, and so would share one object.
    #[error(
        "`{0}` and `{1}` cannot be mixed because both use `{2}` without a key; remove one of them"
    )]
    OneObject(WorkloadName, WorkloadName, &'static str),
}

fn check_range(
    name: &'static str,
    value: u64,
    bounds: &RangeInclusive<u64>,
) -> Result<(), MixError> {
    if bounds.contains(&value) {
        Ok(())
    } else {
        Err(MixError::Bounds(name, *bounds.start(), *bounds.end()))
    }
}

impl TryFrom<MixFile> for Mix {
    type Error = MixError;

    fn try_from(file: MixFile) -> Result<Self, MixError> {
        if file.shares.is_empty() == file.phases.is_empty() {
            return Err(MixError::Shares);
        }
        check_range("keys", file.keys.unwrap_or(1), &KEYS)?;
        let requests = file.requests_per_key.unwrap_or(40);
        check_range("requests_per_key", requests, &REQUESTS)?;
        if file.keys.unwrap_or(1) > KEYS_PER_REQUEST * requests {
            return Err(MixError::Hasty);
        }
        let skew = file.skew.unwrap_or(0);
        check_range("skew", skew.into(), &(0..=SKEW_MAX.into()))?;
        let padding = file.padding.unwrap_or(0);
        check_range("padding", padding.into(), &(0..=PADDING_MAX.into()))?;
        let mix = Mix(file);
        for Phase { requests, shares } in mix.phases() {
            check_range("requests", requests, &REQUESTS)?;
            for share in shares.values() {
                check_range("shares", (*share).into(), &(0..=SHARE_MAX.into()))?;
            }
            if shares.values().sum::<u32>() == 0 {
                return Err(MixError::Nothing);
            }
        }
        let parts = mix.parts();
        if parts.iter().any(|part| part.is_mix()) {
            return Err(MixError::Mixed);
        }
        // A transaction has no key of its own, but its steps do.
        let keyless = parts.iter().flat_map(|part| {
            let forms = part.spec().requests.iter();
            let keyless = forms.filter(|form| !form.has_key && form.f != "txn");
            keyless.map(|form| (form.f, *part))
        });
        let mut users = BTreeMap::new();
        for (f, part) in keyless {
            if let Some(other) = users.insert(f, part) {
                return Err(MixError::OneObject(other, part, f));
            }
        }
        Ok(mix)
    }
}

impl Mix {
    pub(crate) fn with_shares(shares: Shares) -> Self {
        Mix(MixFile {
            shares,
            ..MixFile::default()
        })
    }

    /// Returns the workloads that have a nonzero share in some phase.
    pub fn parts(&self) -> BTreeSet<WorkloadName> {
        let phases = self.phases();
        let shares = phases.iter().flat_map(|phase| &phase.shares);
        let users = shares.filter(|(_, share)| **share > 0);
        users.map(|(name, _)| *name).collect()
    }

    /// Returns the share of `name` summed over all phases, weighted by phase length. It
    /// approximates the workload's relative number of requests.
    pub(crate) fn share_of(&self, name: WorkloadName) -> u64 {
        let phases = self.phases().into_iter();
        let weights = phases.map(|phase| {
            let share = phase.shares.get(&name).copied().unwrap_or(0);
            phase.requests * u64::from(share)
        });
        weights.sum()
    }

    /// Returns the phases. A mix with constant shares has a single phase, which repeats.
    pub(crate) fn phases(&self) -> Vec<Phase> {
        if self.0.phases.is_empty() {
            vec![Phase {
                requests: *REQUESTS.end(),
                shares: self.0.shares.clone(),
            }]
        } else {
            self.0.phases.clone()
        }
    }

    /// Returns the key usage for `workers` workers, with defaults for the settings that are absent.
    pub(crate) fn windows(&self, workers: u32, settings: RequestSettings) -> Windows {
        let default = Windows::for_workers(workers);
        Windows {
            settings: match self.0.requests_per_key {
                Some(_) => settings.with_key_lifetimes(KeyLifetimes::Fixed),
                None => settings,
            },
            keys: self.0.keys.unwrap_or(default.keys),
            length: self.0.requests_per_key.unwrap_or(default.length),
            skew: self.0.skew.or(default.skew),
            longest: self.0.padding.unwrap_or(default.longest),
            ..default
        }
    }
}

impl WorkloadName {
    /// Creates the workload for `workers` concurrent workers, with the requests of `settings`.
    pub fn build_with(self, workers: u32, settings: RequestSettings) -> Box<dyn Workload> {
        self.on(Windows {
            settings,
            ..Windows::for_workers(workers)
        })
    }
}

impl fmt::Display for Mix {
    /// Formats the shares of each phase: `register 3, queue 1; then queue 1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, phase) in self.phases().iter().enumerate() {
            f.write_str(if index > 0 { "; then " } else { "" })?;
            for (index, (name, share)) in phase.shares.iter().enumerate() {
                f.write_str(if index > 0 { ", " } else { "" })?;
                write!(f, "{name} {share}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn invalid_mixes_are_rejected() {
        let [set, session] = ["set", "session"].map(|name| name.parse().unwrap());
        let mut lines = Vec::new();
        for (value, expected) in [
            (json!({}), MixError::Shares),
            (json!({"shares": {"register": 0}}), MixError::Nothing),
            (json!({"shares": {"mixed": 1}}), MixError::Mixed),
            (
                json!({"shares": {"set": 1, "session": 1}}),
                MixError::OneObject(set, session, "read-set"),
            ),
            (json!({"shares": {"set": 1}, "keys": 900}), MixError::Hasty),
            (
                json!({"shares": {"set": 1}, "keys": 0}),
                MixError::Bounds("keys", 1, 1_000),
            ),
        ] {
            let file: MixFile = serde_json::from_value(value.clone()).unwrap();
            assert_eq!(Mix::try_from(file), Err(expected.clone()));
            lines.push(format!("{value} => {expected}"));
        }
        for value in [
            json!({"shares": {"sett": 1}}),
            json!({"shares": {"set": 1}, "size": 1}),
        ] {
            let error = serde_json::from_value::<Mix>(value.clone()).unwrap_err();
            lines.push(format!("{value} => {error}"));
        }
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn mix_round_trips_through_json() {
        let phase = |name: &str| json!({"requests": 9, "shares": {name: 1}});
        let file = json!({"skew": 2, "phases": [phase("queue"), phase("register")]});
        let mix: Mix = serde_json::from_value(file.clone()).unwrap();
        assert_eq!(json!(mix), file);
        insta::assert_snapshot!(mix.to_string());
        assert_eq!(mix.parts().len(), 2);
        let zero_share = json!({"shares": {"register": 0, "queue": 1}});
        let mix: Mix = serde_json::from_value(zero_share).unwrap();
        assert_eq!(mix.parts().len(), 1);
    }
}
