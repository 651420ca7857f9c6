//! Resolves names on the command line. A unique prefix is accepted, and a typo gets suggestions.

use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::WorkloadName;
use std::fmt;
use std::path::Path;

/// The minimum similarity of a suggestion, from 0 to 1.
const SIMILARITY_MIN: f64 = 0.6;
/// The maximum number of suggestions.
const SUGGESTED_MAX: usize = 4;
/// The built-in targets that were added after a release. The older ones take precedence if a
/// prefix is ambiguous, so that existing command lines keep their meaning.
const LATER_TARGETS: [&str; 7] = [
    "consul",
    "galera",
    "mongodb",
    "mongodb-sharded",
    "patroni",
    "rabbitmq",
    "valkey",
];

/// Names that Jepsen's tests use, each with the name to suggest.
const JEPSEN_NAMES: [(&str, &str); 10] = [
    ("list-append", "append"),
    ("txn-list-append", "append"),
    ("rw-register", "txn"),
    ("txn-rw-register", "txn"),
    ("wr", "txn"),
    ("lin-kv", "register"),
    ("linearizable-register", "register"),
    ("set-full", "set"),
    ("mutex", "lock"),
    ("kafka", "log"),
];

/// A name that is unknown, or an ambiguous prefix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) struct UnknownName {
    /// The kind of name that was expected, such as `nemesis`.
    kind: &'static str,
    /// The text that the user wrote.
    word: String,
    /// The names to suggest.
    likely: Vec<String>,
    /// Whether the input is a prefix of every name in `likely`.
    is_ambiguous: bool,
    known: Vec<String>,
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, word, .. } = self;
        let likely = self.likely.join(" or ");
        if self.is_ambiguous {
            return write!(f, "ambiguous {kind} {word:?}; it matches {likely}");
        }

        write!(f, "unknown {kind} {word:?}")?;
        if *kind == "target" && Path::new(word).join("target.toml").is_file() {
            return write!(f, "; to use the directory of that name, write ./{word}");
        }
        if *kind == "workload" && word.contains(',') {
            let shares = word
                .split_terminator(',')
                .map(|name| format!("{} = 1", name.trim()));
            let shares = Vec::from_iter(shares).join(", ");
            return write!(
                f,
                "; to run several, pass a .toml file with `shares = {{ {shares} }}`"
            );
        }

        if !likely.is_empty() {
            write!(f, " (did you mean {likely}?)")?;
        }
        if self.known.is_empty() {
            write!(f, "; none is available")
        } else {
            write!(f, "; expected one of: {}", self.known.join(", "))
        }
    }
}

impl UnknownName {
    /// Creates the error for `word`. `prefixed` has the `known` names that start with it, if it is
    /// ambiguous.
    fn new(kind: &'static str, word: &str, prefixed: &[&str], known: &[&str]) -> Self {
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        UnknownName {
            kind,
            word: word.to_owned(),
            is_ambiguous: !prefixed.is_empty(),
            likely: if prefixed.is_empty() {
                owned(&similar(word, known))
            } else {
                owned(prefixed)
            },
            known: owned(known),
        }
    }
}

/// Returns the name in `known` that equals `word`, or else the only one that starts with it.
///
/// # Errors
/// If no name or several names match.
pub(crate) fn meant<'a>(
    kind: &'static str,
    word: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, UnknownName> {
    let known: Vec<&str> = known.into_iter().collect();
    if let Some(exact) = known.iter().find(|name| **name == word) {
        return Ok(exact);
    }

    let prefixed = known.iter().filter(|name| name.starts_with(word));
    let prefixed: Vec<&str> = if word.is_empty() {
        Vec::new()
    } else {
        prefixed.copied().collect()
    };
    match prefixed[..] {
        [only] => Ok(only),
        _ => Err(UnknownName::new(kind, word, &prefixed, &known)),
    }
}

/// Returns the name in `known` that equals `word`. Files cannot use prefixes, because a later
/// version may add a name that makes one ambiguous.
///
/// # Errors
/// If no name matches.
pub(crate) fn exact<'a>(
    kind: &'static str,
    word: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, UnknownName> {
    let known: Vec<&str> = known.into_iter().collect();
    let found = known.iter().find(|name| **name == word).copied();
    found.ok_or_else(|| UnknownName::new(kind, word, &[], &known))
}

/// Returns the names that resemble or contain `word`, best match first.
fn similar<'a>(word: &str, known: &[&'a str]) -> Vec<&'a str> {
    let word = word.to_lowercase().replace('_', "-");
    let is_counterpart = |name: &&str| JEPSEN_NAMES.contains(&(word.as_str(), *name));
    if let Some(name) = known.iter().copied().find(is_counterpart) {
        return vec![name];
    }

    let similarity = |name: &str| {
        let name = name.to_lowercase().replace('_', "-");
        // A name that contains the word is a perfect match, unless the word is so short that most
        // would.
        if word.len() > 2 && name.contains(&word) {
            1.0
        } else {
            strsim::normalized_damerau_levenshtein(&word, &name)
        }
    };
    let scored = known.iter().map(|name| (similarity(name), *name));
    let mut scored: Vec<(f64, &str)> = scored
        .filter(|(score, _)| *score > SIMILARITY_MIN)
        .collect();
    scored.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    scored.truncate(SUGGESTED_MAX);
    scored.into_iter().map(|(_, name)| name).collect()
}

/// Returns the target in `known` that `word` names or abbreviates. A prefix that was unique in an
/// earlier release keeps its meaning.
///
/// # Errors
/// If no name or several names match.
pub(crate) fn target<'a>(
    word: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, UnknownName> {
    let known: Vec<&str> = known.into_iter().collect();
    let earlier = known.iter().filter(|name| !LATER_TARGETS.contains(name));
    meant("target", word, known.iter().copied())
        .or_else(|error| meant("target", word, earlier.copied()).or(Err(error)))
}

/// Returns the workload with exactly this name.
///
/// # Errors
/// If there is none.
pub(crate) fn workload(name: &str) -> Result<WorkloadName, UnknownName> {
    let name = exact("workload", name, workloads())?;
    Ok(name.parse().expect("the name is known"))
}

/// Expands each prefix in a comma-separated list of nemeses.
///
/// # Errors
/// If a prefix matches no name or several names.
pub(crate) fn expand_nemeses(list: &str, known: &[&str]) -> Result<String, UnknownName> {
    let names = list.split(',').map(|word| match word.trim() {
        // An empty name is reported when the plan is validated, together with the whole list.
        "" => Ok(""),
        // `known` may also have themes. If those make a prefix ambiguous, try the nemeses alone, so
        // that a prefix that an earlier release accepted keeps its meaning.
        word => meant("nemesis", word, known.iter().copied())
            .or_else(|error| meant("nemesis", word, nemeses()).or(Err(error))),
    });
    Ok(names.collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Returns the names of all workloads.
pub(crate) fn workloads() -> impl Iterator<Item = &'static str> {
    WorkloadName::all().map(WorkloadName::as_str)
}

/// Returns the names of all nemeses.
pub(crate) fn nemeses() -> impl Iterator<Item = &'static str> {
    Nemesis::ALL.into_iter().map(Nemesis::name)
}

/// Returns true if `word` is a path rather than the name of a built-in target or workload.
pub(crate) fn is_path(word: &str) -> bool {
    word.contains('/') || word == "." || word.ends_with(".toml")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(word: &str) -> Result<&'static str, UnknownName> {
        meant("nemesis", word, nemeses())
    }

    #[test]
    fn unique_prefix_resolves_and_exact_name_wins() {
        assert_eq!(resolve("client"), Ok("client-cut"));
        assert_eq!(resolve("kill"), Ok("kill"));
        assert_eq!(
            expand_nemeses("kill, part", &Vec::from_iter(nemeses())).unwrap(),
            "kill,partition"
        );
        let ambiguous = resolve("pause-").unwrap_err();
        assert!(ambiguous.is_ambiguous);
        assert_eq!(ambiguous.likely, ["pause-leader", "pause-all"]);
    }

    #[test]
    fn only_similar_names_are_suggested() {
        for (typo, name) in [
            ("isolate-laeder", "isolate-leader"),
            ("Kil", "kill"),
            ("power_loss", "power-loss"),
            ("partitions", "partition"),
        ] {
            assert_eq!(resolve(typo).unwrap_err().likely[0], name);
        }
        for unrelated in ["storm", ""] {
            assert!(resolve(unrelated).unwrap_err().likely.is_empty());
        }
        let errors = ["pause-", "Kil", "storm"].map(|word| resolve(word).unwrap_err().to_string());
        insta::assert_snapshot!(errors.join("\n"));
    }

    #[test]
    fn exact_lookup_rejects_prefixes() {
        assert!(exact("workload", "register", workloads()).is_ok());
        let error = exact("workload", "regis", workloads()).unwrap_err();
        assert!(!error.is_ambiguous);
        assert_eq!(error.likely, ["register"]);
    }
}
