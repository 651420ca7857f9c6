//! What may be chosen for a run, by `--option NAME=VALUE`.

use super::SystemError;
use ordeal_nemesis::network::NODES_MAX;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;

/// What may be chosen for a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TargetOption {
    /// What it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) summary: String,
    /// All there is to choose from; any text where there are none.
    #[serde(
        default,
        deserialize_with = "at_least_one",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub(crate) values: Vec<String>,
    /// It is a whole number from 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) number: bool,
    /// That number is one of replicas: a run has at least one node more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replicas: bool,
    /// What it is where nobody chooses; else the first value.
    pub(crate) default: Option<String>,
    /// The oldest version that knows a value, as its last word: `nats-server 2.10`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) needs: BTreeMap<String, String>,
}

/// A list that is written out has something in it.
fn at_least_one<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let values = Vec::deserialize(deserializer)?;
    if values.is_empty() {
        Err(D::Error::custom(
            "`values` is empty: name at least one, or leave it out where any text will do",
        ))
    } else {
        Ok(values)
    }
}

impl TargetOption {
    /// What there is to choose, the usual one first, and what it does.
    pub(crate) fn in_words(&self) -> String {
        let usual = self.usual();
        let others = self.values.iter().filter(|value| *value != usual);
        let values: Vec<&str> = [usual]
            .into_iter()
            .chain(others.map(String::as_str))
            .collect();
        format!("{}: {}", values.join(" | "), self.summary)
    }

    pub(in crate::target::system) fn usual(&self) -> &str {
        let first = self.values.first();
        self.default.as_ref().or(first).map_or("", String::as_str)
    }

    /// Why it cannot be one.
    pub(super) fn check(&self) -> Result<(), String> {
        let usual = self.usual();
        if self.number && !self.values.is_empty() {
            return Err("has `values`, and is a `number`: choose one of both".to_owned());
        }
        if self.replicas && !self.number {
            return Err("counts `replicas`, and is no number: add `number = true`".to_owned());
        }
        if self.number && !is_number(usual) {
            return Err(format!("the default {usual:?} is no whole number"));
        }
        if !self.values.is_empty() && !self.values.iter().any(|value| value == usual) {
            return Err(format!("the default {usual:?} is none of its values"));
        }
        match self.needs.iter().find(|(_, what)| version(what).is_empty()) {
            Some((value, what)) => Err(format!("needs.{value}: {what:?} has no version in it")),
            None => Ok(()),
        }
    }

    /// Whether this option, which has that name, may have the value.
    pub(super) fn take(&self, name: &str, value: &str) -> Result<(), SystemError> {
        if !self.values.is_empty() {
            let values = self.values.iter().map(String::as_str);
            crate::names::exact("value of the option", value, values)?;
        }
        let why = match self.number && !is_number(value) {
            true => format!("{value:?} is no whole number from 0"),
            false if self.nodes(value) > u32::from(NODES_MAX) => {
                format!("a run has at most {NODES_MAX} nodes, one of them no replica")
            }
            false => return Ok(()),
        };
        Err(SystemError::wrong(format!("--option {name}={value}"), why))
    }

    /// How many nodes a run needs with this value.
    pub(super) fn nodes(&self, value: &str) -> u32 {
        let replicas = self.replicas.then(|| value.parse().unwrap_or(0));
        replicas.map_or(1, |count: u32| count.saturating_add(1))
    }

    /// What this value needs that a system of this version is too old for.
    pub(in crate::target::system) fn lacks(&self, value: &str, found: &str) -> Option<&str> {
        let (needed, found) = (self.needs.get(value)?, version(found));
        // Where it does not tell, it will find out by itself.
        let is_older = !found.is_empty() && found < version(needed);
        is_older.then_some(needed)
    }
}

/// Short enough for whoever reads it: replicas, milliseconds, bytes.
fn is_number(value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_digit()) && value.parse::<u32>().is_ok()
}

/// The first version in a text: `nats-server: v2.9.10` has 2, 9 and 10.
fn version(text: &str) -> Vec<u64> {
    let words = text.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let versions = words.map(|word| word.trim_matches('.').split('.').map(str::parse));
    let mut versions = versions.filter_map(|parts| parts.collect::<Result<Vec<u64>, _>>().ok());
    versions.find(|parts| parts.len() > 1).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice(text: &str) -> TargetOption {
        toml::from_str(text).unwrap()
    }

    #[test]
    fn a_number_is_refused_where_it_is_none() {
        let wait = choice("number = true\ndefault = '0'");
        assert_eq!(wait.check(), Ok(()));
        assert!(wait.take("wait", "12").is_ok());
        for value in ["abc", "-1", "+1", "1.5", "", " 1", "99999999999"] {
            let refused = wait.take("wait", value).unwrap_err().to_string();
            let words = format!("--option wait={value}: {value:?} is no whole number from 0");
            assert_eq!(refused, words);
        }
        let default = choice("number = true\ndefault = 'x'").check();
        assert_eq!(default.unwrap_err(), "the default \"x\" is no whole number");
        assert!(choice("number = true").check().is_err());
        assert!(choice("number = true\nvalues = ['1']").check().is_err());
    }

    #[test]
    fn a_list_of_values_has_some() {
        let refused = toml::from_str::<TargetOption>("values = []").unwrap_err();
        assert!(
            refused.to_string().contains("name at least one"),
            "{refused}"
        );
        assert!(choice("default = 'a'").take("any", "b").is_ok());
    }

    #[test]
    fn replicas_need_one_node_more() {
        let wait = choice("number = true\nreplicas = true\ndefault = '0'");
        assert_eq!(["0", "1", "49"].map(|value| wait.nodes(value)), [1, 2, 50]);
        assert!(wait.take("wait", "49").is_ok());
        for value in ["50", "4294967295"] {
            let refused = wait.take("wait", value).unwrap_err().to_string();
            assert!(refused.contains("at most 50 nodes"), "{refused}");
        }
        assert_eq!(choice("number = true\ndefault = '0'").nodes("7"), 1);
        assert!(choice("replicas = true\ndefault = 'a'").check().is_err());
    }

    #[test]
    fn an_older_version_lacks_what_a_newer_one_knows() {
        let sync =
            choice("values = ['default', 'always']\nneeds = { always = 'nats-server 2.10' }");
        assert_eq!(sync.check(), Ok(()));
        let lacks = |found| sync.lacks("always", found);
        assert_eq!(lacks("nats-server: v2.9.10"), Some("nats-server 2.10"));
        for found in [
            "nats-server: v2.10.0",
            "v3.0",
            "nats-server 2.10",
            "unknown",
        ] {
            assert_eq!(lacks(found), None, "{found}");
        }
        assert_eq!(sync.lacks("default", "nats-server: v2.9.10"), None);
        let vague = choice("values = ['a']\nneeds = { a = 'a new one' }").check();
        assert_eq!(
            vague.unwrap_err(),
            "needs.a: \"a new one\" has no version in it"
        );
    }
}
