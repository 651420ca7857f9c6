//! Which workloads run at once, how many requests each has, and on which keys: as a file says it.
//! The workload that this makes is in `mixed.rs`.

use crate::catalogue::WorkloadName;
use crate::window::Windows;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

/// Of how many requests each workload has how many.
pub(crate) type Shares = BTreeMap<WorkloadName, u32>;

/// Several workloads at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "MixFile")]
pub struct Mix(MixFile);

/// A mix as it stands in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MixFile {
    /// How many keys each workload has in use at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<u64>,
    /// How many requests a worker makes before it goes on to the next keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    requests_per_key: Option<u64>,
    /// How much more the first of those keys are used than the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    skew: Option<u32>,
    /// Some values of registers and elements of queues are texts of so many letters at the most.
    #[serde(skip_serializing_if = "Option::is_none")]
    padding: Option<u32>,
    /// The same shares all the while.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    shares: Shares,
    /// Or others one after another, and then from the first on again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    phases: Vec<Phase>,
}

/// What a worker does for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Phase {
    /// So many requests long.
    pub(crate) requests: u64,
    pub(crate) shares: Shares,
}

const KEYS: RangeInclusive<u64> = 1..=1_000;
const REQUESTS: RangeInclusive<u64> = 1..=1_000_000;
/// Each workload has a billion keys: enough for days.
const KEYS_PER_REQUEST: u64 = 20;
const SKEW_MAX: u32 = 100;
const SHARE_MAX: u32 = 1_000;
/// The bundled node takes requests of a megabyte.
const PADDING_MAX: u32 = 500_000;

/// A mix that cannot be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMix {
    /// It says nothing, or all twice.
    #[error("say either `shares = {{ register = 3, queue = 1 }}` or `phases`")]
    Shares,
    /// A number is out of its bounds.
    #[error("`{0}` is {1} to {2}")]
    Bounds(&'static str, u64, u64),
    /// Keys would run out.
    #[error("`keys` is {KEYS_PER_REQUEST} times `requests_per_key` at the most")]
    Hasty,
    /// Nobody would ask for anything.
    #[error("one share at least is above 0")]
    Nothing,
    /// It is no workload of its own.
    #[error("`mixed` is a mix itself: name its workloads")]
    Mixed,
    /// What they ask for would be in one place.
    #[error("`{0}` and `{1}` both ask for `{2}` of all that there is: leave out one of them")]
    OneObject(WorkloadName, WorkloadName, &'static str),
}

fn within(name: &'static str, value: u64, bounds: &RangeInclusive<u64>) -> Result<(), BadMix> {
    if bounds.contains(&value) {
        Ok(())
    } else {
        Err(BadMix::Bounds(name, *bounds.start(), *bounds.end()))
    }
}

impl TryFrom<MixFile> for Mix {
    type Error = BadMix;

    fn try_from(written: MixFile) -> Result<Self, BadMix> {
        if written.shares.is_empty() == written.phases.is_empty() {
            return Err(BadMix::Shares);
        }
        within("keys", written.keys.unwrap_or(1), &KEYS)?;
        let requests = written.requests_per_key.unwrap_or(40);
        within("requests_per_key", requests, &REQUESTS)?;
        if written.keys.unwrap_or(1) > KEYS_PER_REQUEST * requests {
            return Err(BadMix::Hasty);
        }
        let skew = written.skew.unwrap_or(0);
        within("skew", skew.into(), &(0..=SKEW_MAX.into()))?;
        let padding = written.padding.unwrap_or(0);
        within("padding", padding.into(), &(0..=PADDING_MAX.into()))?;
        let mix = Mix(written);
        for Phase { requests, shares } in mix.phases() {
            within("requests", requests, &REQUESTS)?;
            for share in shares.values() {
                within("shares", (*share).into(), &(0..=SHARE_MAX.into()))?;
            }
            if shares.values().sum::<u32>() == 0 {
                return Err(BadMix::Nothing);
            }
        }
        let parts = mix.parts();
        if parts.iter().any(|part| part.is_mix()) {
            return Err(BadMix::Mixed);
        }
        // Transactions have keys in their steps.
        let of_all = parts.iter().flat_map(|part| {
            let forms = part.spec().requests.iter();
            let of_all = forms.filter(|form| !form.has_key && form.f != "txn");
            of_all.map(|form| (form.f, *part))
        });
        let mut asked = BTreeMap::new();
        for (f, part) in of_all {
            if let Some(other) = asked.insert(f, part) {
                return Err(BadMix::OneObject(other, part, f));
            }
        }
        Ok(mix)
    }
}

impl Mix {
    pub(crate) fn usual(shares: Shares) -> Self {
        Mix(MixFile {
            shares,
            ..MixFile::default()
        })
    }

    /// The workloads that it has.
    pub fn parts(&self) -> BTreeSet<WorkloadName> {
        let phases = self.phases();
        let shares = phases.iter().flat_map(|phase| &phase.shares);
        let asked = shares.filter(|(_, share)| **share > 0);
        asked.map(|(name, _)| *name).collect()
    }

    /// How much of all that is asked is for that one, roughly.
    pub(crate) fn share_of(&self, name: WorkloadName) -> u64 {
        let phases = self.phases().into_iter();
        let of_phase = phases.map(|phase| {
            let share = phase.shares.get(&name).copied().unwrap_or(0);
            phase.requests * u64::from(share)
        });
        of_phase.sum()
    }

    /// One after another; one without an end where it is always the same.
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

    /// The keys of so many workers.
    pub(crate) fn windows(&self, workers: u32) -> Windows {
        let usual = Windows::for_workers(workers);
        Windows {
            keys: self.0.keys.unwrap_or(usual.keys),
            length: self.0.requests_per_key.unwrap_or(usual.length),
            skew: self.0.skew.or(usual.skew),
            longest: self.0.padding.unwrap_or(usual.longest),
            ..usual
        }
    }
}

impl fmt::Display for Mix {
    /// `register 3, queue 1; then queue 1`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, phase) in self.phases().iter().enumerate() {
            f.write_str(if place > 0 { "; then " } else { "" })?;
            for (place, (name, share)) in phase.shares.iter().enumerate() {
                f.write_str(if place > 0 { ", " } else { "" })?;
                write!(f, "{name} {share}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn what_cannot_be_is_refused_in_words() {
        let why = |value: Value| {
            serde_json::from_value::<Mix>(value)
                .unwrap_err()
                .to_string()
        };
        for (value, words) in [
            (json!({}), "say either"),
            (json!({"shares": {"register": 0}}), "above 0"),
            (json!({"shares": {"mixed": 1}}), "is a mix itself"),
            (
                json!({"shares": {"set": 1, "session": 1}}),
                "`read-set` of all",
            ),
            (json!({"shares": {"set": 1}, "keys": 900}), "20 times"),
            (
                json!({"shares": {"set": 1}, "keys": 0}),
                "`keys` is 1 to 1000",
            ),
            (json!({"shares": {"sett": 1}}), "no workload \"sett\""),
            (json!({"shares": {"set": 1}, "size": 1}), "unknown field"),
        ] {
            let why = why(value);
            assert!(why.contains(words), "{words}: {why}");
        }
    }

    #[test]
    fn a_mix_reads_back_as_it_was_written() {
        let phase = |name: &str| json!({"requests": 9, "shares": {name: 1}});
        let written = json!({"skew": 2, "phases": [phase("queue"), phase("register")]});
        let mix: Mix = serde_json::from_value(written.clone()).unwrap();
        assert_eq!(json!(mix), written);
        assert_eq!(mix.to_string(), "queue 1; then register 1");
        assert_eq!(mix.parts().len(), 2);
        let unasked = json!({"shares": {"register": 0, "queue": 1}});
        let mix: Mix = serde_json::from_value(unasked).unwrap();
        assert_eq!(mix.parts().len(), 1);
    }
}
