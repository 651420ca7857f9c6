//! Finds import cycles between directories, and in the harness also between files.
//!
//! ```text
//!   run/audit.rs ──▶ evidence.rs ──▶ run.rs      a cycle between `run` and `evidence`
//!   run/a.rs ◀──▶ run/b.rs                       allowed only outside the harness
//! ```
//!
//! `run.rs` and the files in `run/` count as one module. Imports from `compat` are ignored:
//! modules re-export its items at their released paths, and deprecation prevents other uses.

use crate::code::paths_in;
use crate::rule::{Offense, Source};
use std::collections::{BTreeMap, BTreeSet};

/// A module path relative to the crate root, such as `["run", "check"]`.
type Module = Vec<String>;

/// The imports between sibling modules, each with the file and line of its first occurrence.
type Imports<'a> = BTreeMap<(String, String), (&'a Source, usize)>;

/// Returns the imports that are part of a forbidden cycle in the crate in `directory`.
pub(crate) fn cycles(directory: &str, sources: &[Source]) -> Vec<Offense> {
    let files = sources.iter();
    let files = files.filter_map(|source| Some((module_of(&source.path, directory)?, source)));
    let files: BTreeMap<Module, &Source> = files.collect();
    let mut levels: BTreeMap<Module, Imports<'_>> = BTreeMap::new();
    for (from, source) in &files {
        for (line, path) in paths_in(source.code_without_tests()) {
            let Some(to) = imported(&path, from, &files) else {
                continue;
            };
            if to.first().is_some_and(|module| module == "compat") {
                continue;
            }
            let both = from.iter().zip(&to);
            let shared = both.take_while(|(one, other)| one == other).count();
            if let (Some(one), Some(other)) = (from.get(shared), to.get(shared)) {
                let level = levels.entry(from[..shared].to_vec()).or_default();
                let import = (one.clone(), other.clone());
                level.entry(import).or_insert((source, line));
            }
        }
    }
    let is_directory = |module: &[String]| {
        let mut files = files.keys();
        files.any(|file| file.len() > module.len() && file.starts_with(module))
    };
    let mut offenses = Vec::new();
    for (parent, imports) in &levels {
        for ((from, to), (source, line)) in imports {
            let cycle = cycle(from, to, imports);
            let module = |name: &&str| [parent.as_slice(), &[(*name).to_owned()]].concat();
            let is_forbidden = |name| directory == "harness" || is_directory(&module(name));
            if cycle.iter().any(is_forbidden) {
                let cycle = cycle.join(", ");
                let rule = format!("{cycle} import each other; extract the shared part");
                offenses.push(source.offense(*line, rule));
            }
        }
    }
    offenses
}

/// Returns the modules of the cycle that contains the import `from` → `to`, or none.
fn cycle<'a>(from: &str, to: &'a str, imports: &'a Imports<'_>) -> Vec<&'a str> {
    let needed = reached(to, imports).into_iter();
    let all = needed.filter(|module| reached(module, imports).contains(to));
    let all: Vec<&str> = all.collect();
    if all.contains(&from) { all } else { Vec::new() }
}

/// Returns the module that `path` defines, or `None` if it is a test module or outside the crate.
fn module_of(path: &str, directory: &str) -> Option<Module> {
    let file = path.strip_prefix(directory)?.strip_prefix("/src/")?;
    let module: Module = file
        .strip_suffix(".rs")?
        .split('/')
        .map(str::to_owned)
        .collect();
    match module.last()?.as_str() {
        "tests" => None,
        "lib" | "main" => Some(Module::new()),
        _ => Some(module),
    }
}

/// Resolves `path`, as used in `from`, to a module of the same crate.
fn imported(path: &str, from: &Module, files: &BTreeMap<Module, &Source>) -> Option<Module> {
    let mut module = match path.split("::").next()? {
        "crate" => Module::new(),
        "self" | "super" => from.clone(),
        _ => return None,
    };
    for step in path.split("::") {
        match step {
            "crate" | "self" => {}
            "super" => drop(module.pop()),
            step => module.push(step.to_owned()),
        }
    }
    while !files.contains_key(&module) {
        module.pop()?;
    }
    Some(module)
}

/// Returns the modules that `from` imports, directly or transitively.
fn reached<'a>(from: &'a str, imports: &'a Imports<'_>) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut open = vec![from];
    while let Some(at) = open.pop() {
        let next = imports.keys().filter(|(from, _)| from == at);
        open.extend(
            next.map(|(_, to)| to.as_str())
                .filter(|to| reached.insert(*to)),
        );
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(files: [(&str, &str); 3]) -> Vec<(String, usize)> {
        let sources = files.map(|(path, text)| Source::new(path, text));
        let found = cycles("harness", &sources).into_iter();
        found.map(|offense| (offense.file, offense.line)).collect()
    }

    #[test]
    fn reports_cycles_between_directories_and_harness_files() {
        let check = (
            "harness/src/run/check.rs",
            "//! A.\nuse crate::evidence::Evidence;\n",
        );
        let run = (
            "harness/src/run.rs",
            "//! A.\nmod check;\nuse check::check;\n",
        );
        let evidence = |text| ("harness/src/evidence.rs", text);
        assert_eq!(
            lines([run, check, evidence("use crate::{plan, run::check};\n")]),
            [
                ("harness/src/evidence.rs".to_owned(), 1),
                (check.0.to_owned(), 2)
            ]
        );
        let tests = "//! A.\n#[cfg(test)]\nmod tests {\n    use crate::run::check;\n}\n";
        assert_eq!(lines([run, check, evidence(tests)]), []);
        let cluster = ("harness/src/run/cluster.rs", "use super::check::Checker;\n");
        let check = (
            "harness/src/run/check.rs",
            "use super::{Setting, cluster::Cluster};\n",
        );
        assert_eq!(lines([run, check, cluster]).len(), 2);
    }
}
