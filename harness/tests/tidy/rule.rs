//! The rules. Each takes one file and returns the lines that break it.

use crate::code::{code_of, paths_in, split_comment};
use std::fmt;

/// For each crate: its directory, its package, and the packages that it may depend on.
const LAYERS: &[(&str, &str, &[&str])] = &[
    ("checker", "ordeal-checker", &[]),
    ("workloads", "ordeal-workloads", &["ordeal-checker"]),
    ("nemesis", "ordeal-nemesis", &[]),
    ("target-node", "target-node", &["ordeal-checker"]),
    ("harness", "ordeal", EVERY_OTHER),
];
const EVERY_OTHER: &[&str] = &[
    "ordeal-checker",
    "ordeal-workloads",
    "ordeal-nemesis",
    "target-node",
];
/// Crates whose results must depend only on their input.
const PURE: &[&str] = &["checker", "workloads"];
/// Packages that the [`PURE`] crates must not depend on.
const IMPURE_PACKAGES: &[&str] = &["tokio", "reqwest", "axum", "nix", "libc", "rustix"];
/// The items of `target_node` that the harness may use.
const NODE_INTERFACE: &[&str] = &["protocol", "NodeCommand", "run", "defect", "trace"];
/// Modules that the Raft core must not use. It receives time, I/O and randomness as inputs.
const RAFT_FORBIDDEN: &[&str] = &[
    "tokio",
    "axum",
    "std::fs",
    "std::time",
    "std::net",
    "std::io",
    "std::env",
    "std::thread",
    "rand::rng",
    "crate::storage",
    "crate::server",
    "crate::peer",
];
/// Items that the checks must not use. They receive the history and all other evidence as inputs.
const CHECKS_FORBIDDEN: &[&str] = &[
    "tokio",
    "std::fs",
    "std::io",
    "std::env",
    "std::process",
    "std::time::Instant",
    "std::time::SystemTime",
    "crate::time::clock::RunClock",
    "crate::run",
    "crate::store",
];
/// The modules that must be pure, each with the items that it must not use.
const PURE_CORES: &[(&str, &[&str])] = &[
    ("target-node/src/raft", RAFT_FORBIDDEN),
    ("harness/src/checks", CHECKS_FORBIDDEN),
];
/// The stored records, which only the timeline may decode for the verdict rules.
const STORED_RECORDS: &[&str] = &[
    "crate::evidence",
    "Confirmation",
    "EpisodeRecord",
    "FaultEffect",
    "FaultReport",
    "RoundRecord",
    "StepEvent",
];
/// Terms that are not used in the field, each with its replacement.
const NONSTANDARD_TERMS: &[(&str, &str)] = &[
    ("convict", "report a violation"),
    ("acquit", "pass"),
    ("condemn", "prove a violation"),
    ("mend", "fix"),
    ("ailment", "disk fault"),
    ("on trial", "under test"),
    ("whoever", "the node that"),
    ("anew", "again"),
    ("for ever", "forever"),
    ("all the same", "anyway"),
    ("in force", "active"),
    ("last words", "last line of output"),
];

pub(crate) const COLUMNS_MAX: usize = 100;
pub(crate) const README_LINES_MAX: usize = 200;

/// A line that breaks a rule.
#[derive(Debug, PartialEq)]
pub(crate) struct Offense {
    pub(crate) file: String,
    pub(crate) line: usize,
    rule: String,
}

impl fmt::Display for Offense {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.file, self.line, self.rule)
    }
}

/// A file of the repository.
pub(crate) struct Source {
    pub(crate) path: String,
    text: String,
    /// The text without comments, for a Rust file. It is empty for other files.
    code: String,
}

impl Source {
    pub(crate) fn new(path: &str, text: &str) -> Source {
        let rust = path.ends_with(".rs");
        let code = if rust { code_of(text) } else { String::new() };
        Source {
            path: path.into(),
            text: text.into(),
            code,
        }
    }

    fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns true for the files that spell out what the rules forbid.
    fn lists_bad_examples(&self) -> bool {
        self.path.starts_with("harness/tests/tidy/")
    }

    /// Returns the comments and string literals of a Rust file, or all of a Markdown file. Line
    /// numbers are preserved.
    fn prose(&self) -> String {
        if self.path.ends_with(".md") {
            return self.text.clone();
        }
        if !self.is_rust() {
            return String::new();
        }

        let mut prose = String::new();
        let mut continues_string = false;
        for line in self.text.lines() {
            let (code, comment) = split_comment(line);
            // The parts between quotes alternate between code and strings.
            let first_string = usize::from(!continues_string);
            let strings = code.split('"').skip(first_string).step_by(2);
            prose.extend(strings.flat_map(|string| [string, " "]));
            prose.extend([comment, "\n"]);
            continues_string = code.ends_with('\\');
        }
        prose
    }

    /// Returns the top-level directory, which identifies the crate.
    fn directory(&self) -> &str {
        self.path.split('/').next().unwrap_or_default()
    }

    fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the code that precedes the inline test module.
    pub(crate) fn code_without_tests(&self) -> &str {
        let end = self.code.find("mod tests {");
        &self.code[..end.unwrap_or(self.code.len())]
    }

    pub(crate) fn offense(&self, line: usize, rule: impl Into<String>) -> Offense {
        Offense {
            file: self.path.clone(),
            line,
            rule: rule.into(),
        }
    }

    /// Returns an offense for each line of `text` for which `breaks` returns a message.
    fn offenses(&self, text: &str, breaks: impl Fn(&str) -> Option<String>) -> Vec<Offense> {
        let lines = text.lines().enumerate();
        lines
            .filter_map(|(at, line)| Some(self.offense(at + 1, breaks(line)?)))
            .collect()
    }

    /// Like [`Source::offenses`], for a rule that only a line with one of `words` can break. Most
    /// files have none, which is much cheaper to rule out than line by line.
    fn offenses_with(
        &self,
        words: &[&str],
        text: &str,
        breaks: impl Fn(&str) -> Option<String>,
    ) -> Vec<Offense> {
        if words.iter().any(|word| text.contains(word)) {
            self.offenses(text, breaks)
        } else {
            Vec::new()
        }
    }
}

pub(crate) type Rule = fn(&Source) -> Vec<Offense>;

/// All rules, by name. A test requires a failing snippet for each.
pub(crate) const RULES: &[(&str, Rule)] = &[
    ("manifest", manifest),
    ("node_interface", node_interface),
    ("pure_core", pure_core),
    ("typed_rules", typed_rules),
    ("first_line", first_line),
    ("columns", columns),
    ("names", names),
    ("terminology", terminology),
    ("readme_length", readme_length),
    ("whitespace", whitespace),
    ("paths", paths),
];

/// Returns an error message if the crate in `directory` must not depend on `package`.
fn forbidden(directory: &str, package: &str) -> Option<String> {
    let (_, own, allowed) = LAYERS.iter().find(|(known, ..)| *known == directory)?;
    let is_workspace_crate = LAYERS.iter().any(|(_, known, _)| *known == package);
    let above = is_workspace_crate && package != *own && !allowed.contains(&package);
    let impure = PURE.contains(&directory) && IMPURE_PACKAGES.contains(&package);
    (above || impure)
        .then(|| format!("{directory} must not depend on {package}; see ARCHITECTURE.md"))
}

/// A manifest lists only permitted dependencies, and inherits the workspace's lints. The compiler
/// then keeps the code from using any other crate.
fn manifest(source: &Source) -> Vec<Offense> {
    let Some(directory) = source.path.strip_suffix("/Cargo.toml") else {
        return Vec::new();
    };
    // A package that is its own workspace is not part of ordeal.
    if source.text.contains("\n[workspace]\n") {
        return Vec::new();
    }
    if !LAYERS.iter().any(|(known, ..)| *known == directory) {
        return vec![source.offense(1, format!("{directory} is missing from LAYERS"))];
    }

    let mut section = "";
    let mut lints = false;
    let mut offenses = Vec::new();
    for (at, line) in source.text.lines().enumerate() {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']', ' ']);
        }
        lints |= section == "lints" && line.trim() == "workspace = true";
        let package = match section.rsplit_once("dependencies.") {
            Some((_, package)) if line.starts_with('[') => package,
            None if section.ends_with("dependencies") => {
                line.split(['.', '=', ' ']).next().unwrap_or_default()
            }
            _ => continue,
        };
        offenses.extend(forbidden(directory, package).map(|rule| source.offense(at + 1, rule)));
    }

    if !lints {
        offenses.push(source.offense(1, "add `[lints]` with `workspace = true`"));
    }
    offenses
}

/// The harness uses only the parts of the bundled node that [`NODE_INTERFACE`] lists.
fn node_interface(source: &Source) -> Vec<Offense> {
    let mut offenses = Vec::new();
    let is_checked = source.directory() == "harness" && !source.lists_bad_examples();
    if is_checked && source.code.contains("target_node") {
        for (line, path) in paths_in(&source.code) {
            let Some(rest) = path.strip_prefix("target_node::") else {
                continue;
            };
            let item = rest.split("::").next().unwrap_or_default();
            if !NODE_INTERFACE.contains(&item) {
                let rule = format!("the harness may use only {NODE_INTERFACE:?}, not {item}");
                offenses.push(source.offense(line, rule));
            }
        }
    }
    offenses
}

/// The [`PURE_CORES`] perform no I/O, and do not read clocks or generate random numbers.
fn pure_core(source: &Source) -> Vec<Offense> {
    let Some((core, forbidden)) = PURE_CORES.iter().find(|(core, _)| {
        let rest = source.path.strip_prefix(core);
        rest.is_some_and(|rest| rest.starts_with(['.', '/']))
    }) else {
        return Vec::new();
    };
    let mut offenses = Vec::new();
    for (line, path) in paths_in(&source.code) {
        let foreign = forbidden.iter().find(|foreign| {
            path.strip_prefix(**foreign)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        });
        if let Some(foreign) = foreign {
            offenses.push(source.offense(line, format!("{core} may not use {foreign}")));
        }
    }
    offenses
}

/// The verdict rules read the timeline, and no stored record. Their tests may build such records.
fn typed_rules(source: &Source) -> Vec<Offense> {
    if !source.path.starts_with("harness/src/checks") || source.path.contains("/tests") {
        return Vec::new();
    }
    let rules = source.code.split("mod tests {").next().unwrap_or_default();
    let mut offenses = Vec::new();
    for (line, path) in paths_in(rules) {
        if let Some(record) = STORED_RECORDS.iter().find(|it| path.contains(**it)) {
            let message = format!("a rule may not use {record}; add what it needs to the timeline");
            offenses.push(source.offense(line, message));
        }
    }
    offenses
}

/// Every Rust file starts with a module comment.
fn first_line(source: &Source) -> Vec<Offense> {
    if source.is_rust() && !source.text.starts_with("//! ") {
        return vec![source.offense(1, "start the file with a `//!` module comment")];
    }
    Vec::new()
}

/// Lines of Rust fit in [`COLUMNS_MAX`] columns, unless they contain a URL. rustfmt leaves
/// comments, string literals and macros as they are.
fn columns(source: &Source) -> Vec<Offense> {
    if !source.is_rust() {
        return Vec::new();
    }
    source.offenses(&source.text, |line| {
        let columns = line.chars().count();
        (columns > COLUMNS_MAX && !line.contains("https://"))
            .then(|| format!("{columns} columns, at most {COLUMNS_MAX}"))
    })
}

/// Types and modules do not have generic names such as `Manager` or `util`.
fn names(source: &Source) -> Vec<Offense> {
    const HUMPS: &[&str] = &["Manager", "Helper", "Util"];
    const MODULES: &[&str] = &[
        "manager", "helper", "helpers", "util", "utils", "data", "common",
    ];
    if !source.is_rust() || source.lists_bad_examples() {
        return Vec::new();
    }

    let mut offenses = source.offenses_with(HUMPS, &source.code, |line| {
        // The line editor requires an implementation of this trait.
        let line = line.replace("rustyline::Helper", "");
        let outside_strings = line.split('"').step_by(2);
        let mut words =
            outside_strings.flat_map(|part| part.split(|c: char| !c.is_alphanumeric() && c != '_'));
        let word = words.find(|word| HUMPS.iter().any(|hump| has_hump(word, hump)))?;
        Some(format!(
            "`{word}` is too generic; name it after its purpose"
        ))
    });

    let stem = source.name().trim_end_matches(".rs");
    if MODULES.contains(&stem) {
        offenses.push(source.offense(1, format!("`{stem}` is too generic; name its subject")));
    }
    offenses
}

/// Returns true if `hump` or its plural is a complete component of the camel-case `word`.
fn has_hump(word: &str, hump: &str) -> bool {
    word.match_indices(hump).any(|(at, _)| {
        let rest = &word[at + hump.len()..];
        let rest = rest.strip_prefix('s').unwrap_or(rest);
        !rest.starts_with(|c: char| c.is_lowercase())
    })
}

/// Prose uses the field's terms instead of those in [`NONSTANDARD_TERMS`].
fn terminology(source: &Source) -> Vec<Offense> {
    if source.lists_bad_examples() {
        return Vec::new();
    }

    // Most files contain none of the terms, which is much cheaper to rule out than line by line.
    let text = source.text.to_lowercase();
    let may_occur = |(term, _): &&(&str, &str)| text.contains(term);
    let candidates: Vec<_> = NONSTANDARD_TERMS.iter().filter(may_occur).collect();
    if candidates.is_empty() {
        return Vec::new();
    }

    source.offenses(&source.prose(), |line| {
        let outside_code = line.split('`').step_by(2);
        let words = outside_code.flat_map(|part| part.split(|c: char| !c.is_alphabetic()));
        let words = format!(" {} ", words.collect::<Vec<_>>().join(" ").to_lowercase());
        let is_used = |term: &str| {
            let mut forms = ["", "s", "ed", "ted"].iter();
            forms.any(|suffix| words.contains(&format!(" {term}{suffix} ")))
        };
        let (term, standard) = candidates.iter().find(|(term, _)| is_used(term))?;
        Some(format!("replace {term:?} with {standard:?}"))
    })
}

/// The main README has fewer than [`README_LINES_MAX`] lines, not counting tables.
fn readme_length(source: &Source) -> Vec<Offense> {
    let is_read = |line: &&str| !line.starts_with('|');
    let lines = source.text.lines().filter(is_read).count();
    if source.path == "README.md" && lines >= README_LINES_MAX {
        let rule = format!("{lines} lines outside tables, at most {README_LINES_MAX}");
        return vec![source.offense(README_LINES_MAX, rule)];
    }
    Vec::new()
}

/// Files have no tabs or trailing white space, and end with one newline. rustfmt checks Rust files.
fn whitespace(source: &Source) -> Vec<Offense> {
    if source.is_rust() {
        return Vec::new();
    }

    let mut offenses = source.offenses(&source.text, |line| {
        if line.contains('\t') {
            return Some("a tab: use spaces".into());
        }
        line.ends_with([' ', '\r'])
            .then(|| "trailing white space".into())
    });
    if !source.text.ends_with('\n') || source.text.ends_with("\n\n") {
        let rule = "end the file with one newline";
        offenses.push(source.offense(source.text.lines().count().max(1), rule));
    }
    offenses
}

/// Files contain no absolute path from a developer's machine.
fn paths(source: &Source) -> Vec<Offense> {
    const HOMES: &[&str] = &[
        concat!("/", "home/"),
        concat!("/", "root/"),
        concat!("/", "Users/"),
        concat!("/", "work/"),
        concat!("C:", "\\"),
    ];
    source.offenses_with(HOMES, &source.text, |line| {
        let found = HOMES.iter().find(|home| {
            line.match_indices(**home).any(|(at, _)| {
                let before = line[..at].chars().next_back();
                !before.is_some_and(|c| c.is_alphanumeric() || "._-/~}".contains(c))
            })
        });
        found.map(|home| format!("`{home}…` is a machine-specific path"))
    })
}
