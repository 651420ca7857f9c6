//! The flags of `ordeal scenario`, and its argument: a built-in scenario or a file.

use crate::config::names::{UnknownName, is_path, meant};
use crate::evidence::resolve_plan;
use crate::plan;
use clap::Arg;
use std::path::{Path, PathBuf};

/// Scenario names of earlier releases, each with its current name.
const FORMER: [(&str, &str); 6] = [
    ("s04-disruptive-node", "disruptive-node"),
    ("s05-deadlock", "deadlock"),
    ("s11-stale-read", "stale-read"),
    ("s13-old-majority", "old-majority"),
    ("s20-lying-disk", "lying-disk"),
    ("s21-write-back", "write-back"),
];

/// The flags of `ordeal run` that choose faults or start many runs. A scenario is one run with
/// scripted faults, so its help hides them.
const INAPPLICABLE: &str = "nemesis fault-duration fault-interval runs budget jobs stop-at-first \
                            shard baseline regressions";

/// Adapts the help of one of the flags of `ordeal run`.
pub(super) fn arrange(arg: Arg) -> Arg {
    let arg = super::help::arrange(arg);
    match arg.get_long() {
        Some("time") => arg.help("Time limit for the steps [default: the scenario's]"),
        Some(flag) if INAPPLICABLE.split(' ').any(|name| name == flag) => arg.hide(true),
        _ => arg,
    }
}

/// Resolves `argument` to a scenario name or a plan file. An exact name takes precedence over an
/// existing path, and a path over a prefix of a name.
///
/// # Errors
/// If `argument` is neither a path nor a unique prefix of a name.
pub(super) fn scenario(argument: &Path) -> Result<PathBuf, UnknownName> {
    let all = plan::summaries();
    let names = all.iter().map(|(name, _)| *name);
    let text = argument.to_string_lossy();
    if let Some((_, name)) = FORMER.iter().find(|(former, _)| *former == text) {
        return Ok(name.into());
    }
    let is_file = argument.exists() || is_path(&text);
    if is_file && !names.clone().any(|name| name == text) {
        return Ok(resolve_plan(argument));
    }
    meant("scenario", &text, names).map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_names_paths_and_prefixes() {
        let found = |argument: &str| scenario(Path::new(argument));
        assert_eq!(found("s02").unwrap(), Path::new("s02-leader-crash"));
        assert_eq!(found("/dev/null").unwrap(), Path::new("/dev/null"));
        assert_eq!(found("/dev").unwrap(), Path::new("/dev/plan.toml"));
        let errors = ["s2", "figure-8"].map(|argument| found(argument).unwrap_err().to_string());
        insta::assert_snapshot!(errors.join("\n"));
    }

    #[test]
    fn resolves_numbers_and_former_names() {
        let found = |argument: &str| scenario(Path::new(argument)).unwrap();
        let all = plan::summaries();
        let is_numbered = |name: &&str| name[1..3].parse::<u8>().is_ok();
        let names = all.iter().map(|(name, _)| *name);
        let numbered: Vec<&str> = names.filter(is_numbered).collect();
        assert!(numbered.len() >= 15, "{numbered:?}");
        for name in numbered {
            assert_eq!(found(&name[..3]), Path::new(name));
        }
        for (former, name) in FORMER {
            assert_eq!(found(former), found(name));
        }
    }
}
