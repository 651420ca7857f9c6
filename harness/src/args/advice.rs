//! Advice for common mistakes on the command line, such as the habits of Jepsen's users.

use crate::config::names;
use crate::plan::{self, THEMES};
use crate::target::Targets;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use std::ffi::OsString;
use std::path::Path;

/// Flags of Jepsen's tests and of elle-cli, each with the flag that has its purpose here.
const FOREIGN_FLAGS: [(&str, &str); 8] = [
    ("--consistency-models", "level"),
    ("--consistency-model", "level"),
    ("--expected-consistency-model", "level"),
    ("--time-limit", "time"),
    ("--test-count", "runs"),
    ("--node-count", "nodes"),
    ("--nemesis-interval", "fault-interval"),
    ("--faults", "nemesis"),
];

/// Suggests the counterpart of another tool's flag in `error`, if the subcommand of `cli` that
/// `args` select has one.
pub(crate) fn suggest_own_flag(error: &mut clap::Error, cli: &clap::Command, args: &[OsString]) {
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(written)) = error.get(ContextKind::InvalidArg)
        && let Some((_, own)) = FOREIGN_FLAGS
            .into_iter()
            .find(|(flag, _)| *flag == written.as_str())
        && let Some(command) = args.get(1).and_then(|name| cli.find_subcommand(name))
        && command
            .get_arguments()
            .any(|arg| arg.get_long() == Some(own) && !arg.is_hide_set())
    {
        error.insert(
            ContextKind::SuggestedArg,
            ContextValue::String(format!("--{own}")),
        );
        // Remove the tip and the usage line, which would show clap's own guess at the flag.
        error.remove(ContextKind::Suggested);
        error.remove(ContextKind::Usage);
    }
}

/// Returns the arguments to write instead of the plan `argument`, if that is no file but a built-in
/// name. `nemesis` is the value of `--nemesis`.
pub(super) fn instead_of_plan(
    argument: &Path,
    nemesis: Option<&str>,
    targets: &Targets,
) -> Option<String> {
    let word = argument.to_str().filter(|_| !argument.exists())?;
    let is_nemesis = |word: &str| {
        let themes = THEMES.iter().map(|(name, _)| *name);
        names::nemeses().chain(themes).any(|name| name == word)
    };
    if targets.names().any(|name| name == word) {
        Some(format!("--target {word}"))
    } else if word.split(',').all(is_nemesis) {
        Some(match nemesis {
            Some(list) => format!("--nemesis {},{word}", list.trim_end_matches(',')),
            None => format!("--nemesis {word}"),
        })
    } else if names::workload(word).is_ok() {
        Some(format!("--workload {word}"))
    } else {
        plan::is_built_in(argument).then(|| format!("ordeal scenario {word}"))
    }
}
