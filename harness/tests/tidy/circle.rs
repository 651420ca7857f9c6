//! Circles of imports between folders: nobody can read one of them without all the others.
//!
//! ```text
//!   run/judge.rs ──▶ evidence.rs ──▶ run.rs      `run` and `evidence` need each other
//!   run/rig.rs ◀──▶ run/live.rs                  files of one folder may
//! ```
//!
//! `run.rs` and what is in `run/` are one module, which may know its own parts, and they it.

use crate::code::paths_in;
use crate::rule::{Offence, Source};
use std::collections::{BTreeMap, BTreeSet};

/// A module, from its crate on: `["run", "judge"]`.
type Module = Vec<String>;

/// What modules of one parent import of each other, each with where it stands first.
type Imports<'a> = BTreeMap<(String, String), (&'a Source, usize)>;

/// The imports in the files of one crate that close a circle between folders.
pub(crate) fn circles(folder: &str, sources: &[Source]) -> Vec<Offence> {
    let files = sources.iter();
    let files = files.filter_map(|source| Some((module_of(&source.path, folder)?, source)));
    let files: BTreeMap<Module, &Source> = files.collect();
    let mut levels: BTreeMap<Module, Imports<'_>> = BTreeMap::new();
    for (from, source) in &files {
        for (line, path) in paths_in(source.code_without_tests()) {
            let Some(to) = imported(&path, from, &files) else {
                continue;
            };
            let both = from.iter().zip(&to);
            let shared = both.take_while(|(one, other)| one == other).count();
            if let (Some(one), Some(other)) = (from.get(shared), to.get(shared)) {
                let level = levels.entry(from[..shared].to_vec()).or_default();
                let import = (one.clone(), other.clone());
                level.entry(import).or_insert((source, line));
            }
        }
    }
    let is_folder = |module: &[String]| {
        let mut files = files.keys();
        files.any(|file| file.len() > module.len() && file.starts_with(module))
    };
    let mut offences = Vec::new();
    for (parent, imports) in &levels {
        for ((from, to), (source, line)) in imports {
            let circle = circle(from, to, imports);
            let module = |name: &&str| [parent.as_slice(), &[(*name).to_owned()]].concat();
            if circle.iter().any(|name| is_folder(&module(name))) {
                let circle = circle.join(", ");
                let rule = format!("{circle} import each other: move what all need below them");
                offences.push(source.offence(*line, rule));
            }
        }
    }
    offences
}

/// The modules in a circle that this import closes, if it does.
fn circle<'a>(from: &str, to: &'a str, imports: &'a Imports<'_>) -> Vec<&'a str> {
    let needed = reached(to, imports).into_iter();
    let all = needed.filter(|module| reached(module, imports).contains(to));
    let all: Vec<&str> = all.collect();
    if all.contains(&from) { all } else { Vec::new() }
}

/// The module that a file of the crate is; none for one of tests.
fn module_of(path: &str, folder: &str) -> Option<Module> {
    let file = path.strip_prefix(folder)?.strip_prefix("/src/")?;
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

/// The module that a path in `from` leads to, if it is one of the same crate.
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

/// All that a module needs, directly or not.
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
        let found = circles("harness", &sources).into_iter();
        found.map(|offence| (offence.file, offence.line)).collect()
    }

    #[test]
    fn folders_that_need_each_other_are_named_and_files_of_one_folder_are_not() {
        let judge = (
            "harness/src/run/judge.rs",
            "//! A.\nuse crate::evidence::Evidence;\n",
        );
        let run = (
            "harness/src/run.rs",
            "//! A.\nmod judge;\nuse judge::judge;\n",
        );
        let evidence = |text| ("harness/src/evidence.rs", text);
        assert_eq!(
            lines([run, judge, evidence("use crate::{plan, run::judge};\n")]),
            [
                ("harness/src/evidence.rs".to_owned(), 1),
                (judge.0.to_owned(), 2)
            ]
        );
        let tests = "//! A.\n#[cfg(test)]\nmod tests {\n    use crate::run::judge;\n}\n";
        assert_eq!(lines([run, judge, evidence(tests)]), []);
        let rig = ("harness/src/run/rig.rs", "use super::judge::Judge;\n");
        let judge = (
            "harness/src/run/judge.rs",
            "use super::{Setting, rig::Rig};\n",
        );
        assert_eq!(lines([run, judge, rig]), []);
    }
}
