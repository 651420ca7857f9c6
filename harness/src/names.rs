//! Names as people type them: a beginning is enough where only one name has it, and a slip gets a
//! suggestion.

use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::WorkloadName;
use std::fmt;
use std::path::Path;

/// Names that are this like what was typed are suggested; 1 is the same.
const LIKENESS: f64 = 0.6;
/// How many are.
const SUGGESTED_MAX: usize = 4;

/// What was typed is no name, or the beginning of several.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) struct UnknownName {
    /// What it should name: `nemesis`.
    kind: &'static str,
    word: String,
    /// What may be meant.
    likely: Vec<String>,
    /// Whether all of these begin so.
    is_beginning: bool,
    known: Vec<String>,
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, word, .. } = self;
        let likely = self.likely.join(" or ");
        if self.is_beginning {
            return write!(f, "{kind} {word:?} is not unique: it may be {likely}");
        }
        write!(f, "there is no {kind} {word:?}")?;
        if *kind == "target" && Path::new(word).join("target.toml").is_file() {
            return write!(f, "; for the folder of that name write ./{word}");
        }
        if !likely.is_empty() {
            write!(f, " (did you mean {likely}?)")?;
        }
        if self.known.is_empty() {
            write!(f, "; there is none")
        } else {
            write!(f, "; there are: {}", self.known.join(", "))
        }
    }
}

impl UnknownName {
    fn new(kind: &'static str, word: &str, begun: &[&str], known: &[&str]) -> Self {
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        UnknownName {
            kind,
            word: word.to_owned(),
            is_beginning: !begun.is_empty(),
            likely: if begun.is_empty() {
                owned(&like(word, known))
            } else {
                owned(begun)
            },
            known: owned(known),
        }
    }
}

/// The name that is meant: the one typed, or the only one that begins so.
///
/// # Errors
/// If it is none, or could be several.
pub(crate) fn meant<'a>(
    kind: &'static str,
    word: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, UnknownName> {
    let known: Vec<&str> = known.into_iter().collect();
    if let Some(exact) = known.iter().find(|name| **name == word) {
        return Ok(exact);
    }
    let begun = known.iter().filter(|name| name.starts_with(word));
    let begun: Vec<&str> = begun.filter(|_| !word.is_empty()).copied().collect();
    match begun[..] {
        [only] => Ok(only),
        _ => Err(UnknownName::new(kind, word, &begun, &known)),
    }
}

/// That very name: a file has to mean the same tomorrow, when there are more names.
///
/// # Errors
/// If there is none.
pub(crate) fn exact<'a>(
    kind: &'static str,
    word: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, UnknownName> {
    let known: Vec<&str> = known.into_iter().collect();
    let found = known.iter().find(|name| **name == word).copied();
    found.ok_or_else(|| UnknownName::new(kind, word, &[], &known))
}

/// The names that look like it, or have it in them, best first.
fn like<'a>(word: &str, known: &[&'a str]) -> Vec<&'a str> {
    let word = word.to_lowercase().replace('_', "-");
    let likeness = |name: &str| {
        let name = name.to_lowercase().replace('_', "-");
        if word.len() > 2 && name.contains(&word) {
            1.0
        } else {
            strsim::normalized_damerau_levenshtein(&word, &name)
        }
    };
    let scored = known.iter().map(|name| (likeness(name), *name));
    let mut scored: Vec<(f64, &str)> = scored.filter(|(score, _)| *score > LIKENESS).collect();
    scored.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    scored.truncate(SUGGESTED_MAX);
    scored.into_iter().map(|(_, name)| name).collect()
}

/// The workload of that very name.
///
/// # Errors
/// If there is none.
pub(crate) fn workload(name: &str) -> Result<WorkloadName, UnknownName> {
    let name = exact("workload", name, workloads())?;
    Ok(name.parse().expect("a name that is known"))
}

/// The nemesis of that very name.
///
/// # Errors
/// If there is none.
pub(crate) fn nemesis(name: &str) -> Result<Nemesis, UnknownName> {
    let name = exact("nemesis", name, nemeses())?;
    Ok(name.parse().expect("a name that is known"))
}

/// The names of the workloads.
pub(crate) fn workloads() -> impl Iterator<Item = &'static str> {
    WorkloadName::all().map(WorkloadName::as_str)
}

/// The names of the nemeses.
pub(crate) fn nemeses() -> impl Iterator<Item = &'static str> {
    Nemesis::ALL.into_iter().map(Nemesis::name)
}

/// Whether a target is meant that somebody has described himself.
pub(crate) fn is_path(word: &str) -> bool {
    word.contains('/') || word == "." || word.ends_with(".toml")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(word: &str) -> String {
        match meant("nemesis", word, nemeses()) {
            Ok(name) => name.to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_unique_beginning_is_enough_and_a_whole_name_wins() {
        assert_eq!(resolved("client"), "client-cut");
        assert_eq!(resolved("kill"), "kill");
        assert_eq!(
            resolved("pause-"),
            "nemesis \"pause-\" is not unique: it may be pause-leader or pause-all"
        );
    }

    #[test]
    fn a_slip_gets_a_suggestion_and_a_stranger_none() {
        for (slip, name) in [
            ("isolate-laeder", "isolate-leader"),
            ("Kil", "kill"),
            ("power_loss", "power-loss"),
            ("partitions", "partition"),
        ] {
            let words = resolved(slip);
            assert!(
                words.contains(&format!("did you mean {name}")),
                "{slip}: {words}"
            );
            assert!(words.contains("there are: none, kill, "), "{words}");
        }
        let stranger = resolved("storm");
        assert!(
            stranger.starts_with("there is no nemesis \"storm\"; there are: "),
            "{stranger}"
        );
        assert!(resolved("").starts_with("there is no nemesis \"\"; there are: "));
    }

    #[test]
    fn a_file_needs_the_whole_name() {
        assert!(exact("workload", "register", workloads()).is_ok());
        let error = exact("workload", "regis", workloads()).unwrap_err();
        let all = workloads().collect::<Vec<_>>().join(", ");
        let words = "there is no workload \"regis\" (did you mean register?); there are: ";
        assert_eq!(error.to_string(), format!("{words}{all}"));
    }
}
