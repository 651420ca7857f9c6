//! Parses and runs data-driven test files.

use std::fs;
use std::path::{Path, PathBuf};

/// One block of a test file: the preceding comments, the commands, and the expected output.
struct Block {
    comments: String,
    commands: Vec<String>,
    expected: String,
}

fn parse(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut comments = String::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            comments += &format!("{line}\n");
            continue;
        }
        let mut commands = vec![line.to_owned()];
        commands.extend(
            lines
                .by_ref()
                .take_while(|line| *line != "----")
                .map(str::to_owned),
        );
        let mut expected = String::new();
        while let Some(line) = lines.next_if(|line| !line.is_empty()) {
            expected += &format!("{line}\n");
        }
        blocks.push(Block {
            comments: std::mem::take(&mut comments),
            commands,
            expected,
        });
    }
    blocks
}

/// Runs the script `text`. Returns the script with its actual output in place of the expected
/// output, and a description of the first mismatch, if any.
fn run(text: &str, mut execute: impl FnMut(&str) -> String) -> (String, Option<String>) {
    let mut rewritten = String::new();
    let mut difference = None;
    for Block {
        comments,
        commands,
        expected,
    } in parse(text)
    {
        let actual: String = commands.iter().map(|command| execute(command)).collect();
        let actual = if actual.is_empty() {
            "(no output)\n".to_owned()
        } else {
            actual
        };
        let commands = commands.join("\n");
        rewritten += &format!("{comments}{commands}\n----\n{actual}");
        if actual != expected && difference.is_none() {
            difference = Some(format!(
                "{commands}\n---- expected\n{expected}---- actual\n{actual}"
            ));
        }
    }
    (rewritten, difference)
}

/// Returns the test files in a subdirectory of `tests/testdata`, sorted by name.
fn files(directory: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/testdata")
        .join(directory);
    let entries = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries.filter(|path| path.is_file()).collect();
    files.sort();
    files
}

/// Runs each test file in `directory` on a new cluster, and panics if any output differs from the
/// expected output. With `INSTA_UPDATE=always`, rewrites the expected output instead.
pub(crate) fn run_all<A: FnMut(&str) -> String>(
    directory: &str,
    mut new_cluster: impl FnMut() -> A,
) {
    let is_update = std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always");
    let mut failures = String::new();
    let files = files(directory);
    assert!(!files.is_empty(), "no test files in {directory:?}");
    for path in files {
        let text = fs::read_to_string(&path).unwrap();
        let (rewritten, difference) = run(&text, new_cluster());
        if is_update {
            fs::write(&path, rewritten).unwrap();
        } else if let Some(difference) = difference {
            failures += &format!("{}:\n{difference}\n", path.display());
        }
    }
    assert!(failures.is_empty(), "{failures}");
}
