//! Runs data-driven test files.

use std::fs;
use std::path::Path;

use super::cluster::Cluster;
use super::cores::Core;

/// Runs the script `text`, and returns it with its actual output in place of the expected output.
fn run<C: Core>(text: &str) -> String {
    // Every script starts with a `cluster` command, which replaces this cluster.
    let mut cluster = Cluster::<C>::new("mode=sync");
    let (mut rewritten, mut output) = (String::new(), String::new());
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        rewritten += &format!("{line}\n");
        if line == "----" {
            while lines.next_if(|expected| !expected.is_empty()).is_some() {}
            rewritten += if output.is_empty() {
                "(no output)\n"
            } else {
                &output
            };
            output.clear();
        } else if !line.is_empty() && !line.starts_with('#') {
            output += &cluster.execute(line);
        }
    }
    rewritten + &output
}

/// Runs each test file in a subdirectory of `tests/testdata`, and panics if any output differs from
/// the expected output. With `INSTA_UPDATE=always`, rewrites the expected output instead.
pub(crate) fn run_all<C: Core>(directory: &str) {
    let is_update = std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata");
    let entries = fs::read_dir(root.join(directory)).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let files = Vec::from_iter(paths.filter(|path| path.is_file()));
    assert!(!files.is_empty(), "no test files in {directory:?}");
    let mut failures = String::new();
    for path in files {
        let expected = fs::read_to_string(&path).unwrap();
        let actual = run::<C>(&expected);
        let mut blocks = expected.split("\n\n").zip(actual.split("\n\n"));
        if is_update {
            fs::write(&path, actual).unwrap();
        } else if let Some((expected, actual)) = blocks.find(|(one, other)| one != other) {
            failures += &format!("{path:?}: expected\n{expected}\n\nactual\n{actual}\n\n");
        }
    }
    assert!(failures.is_empty(), "{failures}");
}
