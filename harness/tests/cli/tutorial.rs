//! Follows `docs/tutorial` as a reader would.
//!
//! A block belongs to a file if the text before it ends with that file's name and a colon. A `diff`
//! block edits the file, and any other is appended to it. `console` blocks are executed.

use crate::pasted::{commands, expect};
use crate::{Results, edit, prerequisite, read, source};
use std::fs;
use std::ops::RangeInclusive;

tests! {
    printed_files_equal_the_example,
    samples_match_other_numbers_but_not_other_words,
    etcd_chapters_run_as_printed: SlowAlone("takes 10 minutes"),
    ovsdb_chapters_run_as_printed: SlowAlone("takes 2 minutes"),
}

/// One thing that the reader does.
enum Action {
    Append { file: String, text: String },
    Patch { file: String, diff: String },
    Run { transcript: String },
}

/// Returns the text of the chapter with this `number`.
fn chapter(number: u32) -> String {
    let prefix = format!("{number}-");
    let pages = fs::read_dir(source("../docs/tutorial")).unwrap();
    let mut pages = pages.map(|entry| entry.unwrap());
    let page = pages.find(|page| page.file_name().to_string_lossy().starts_with(&prefix));
    read(page.unwrap().path())
}

/// Returns the actions of `chapters`, in order.
fn actions(chapters: RangeInclusive<u32>) -> Vec<Action> {
    let tutorial = String::from_iter(chapters.map(chapter));
    let (mut parts, mut actions) = (tutorial.split("```"), Vec::new());
    while let (Some(prose), Some(block)) = (parts.next(), parts.next()) {
        let (language, text) = block.split_once('\n').unwrap();
        let text = text.to_owned();
        let named = prose.trim_end().strip_suffix("`:");
        let file = named.and_then(|prose| prose.rsplit('`').next());
        match (language, file.map(str::to_owned)) {
            // A session can continue in the next block.
            ("console", _) => match actions.last_mut() {
                Some(Action::Run { transcript }) => transcript.push_str(&text),
                _ => actions.push(Action::Run { transcript: text }),
            },
            ("sh" | "text", _) => {}
            ("diff", Some(file)) => actions.push(Action::Patch { file, diff: text }),
            (_, Some(file)) => actions.push(Action::Append { file, text }),
            (_, None) => panic!("name the file before this block: {text}"),
        }
    }
    actions
}

/// Writes the files of `chapters` in `place`, and passes each transcript to `run` in its turn.
fn follow(chapters: RangeInclusive<u32>, place: &Results, run: impl Fn(&str)) {
    for action in actions(chapters) {
        match action {
            Action::Append { file, text } => {
                let before = fs::read_to_string(place.at(&file)).unwrap_or_default();
                place.write(&file, before + &text);
            }
            Action::Patch { file, diff } => {
                for hunk in diff.split("@@\n") {
                    edit(&place.at(&file), &side(hunk, '-'), &side(hunk, '+'));
                }
            }
            Action::Run { transcript } => run(&transcript),
        }
    }
}

/// Returns the context lines of `hunk`, and those that are marked with `sign`.
fn side(hunk: &str, sign: char) -> String {
    let lines = hunk.split_inclusive('\n');
    String::from_iter(lines.filter_map(|line| line.strip_prefix([' ', sign])))
}

/// Replaces each word that has a digit with `#`, and drops all white space.
fn masked(text: &str) -> String {
    let words = text.split_inclusive(|c: char| !c.is_alphanumeric());
    let words = words.map(|word| {
        if word.contains(|c: char| c.is_ascii_digit()) {
            format!("#{}", word.trim_start_matches(char::is_alphanumeric))
        } else {
            word.to_owned()
        }
    });
    String::from_iter(words).replace(char::is_whitespace, "")
}

/// Returns the first part of `sample` that `output` lacks or has out of order. `…` separates parts.
fn first_missing<'a>(sample: &'a str, output: &str) -> Option<&'a str> {
    let output = masked(output);
    let mut rest = output.as_str();
    for part in sample.split(['\n', '…']) {
        let Some((_, after)) = rest.split_once(&masked(part)) else {
            return Some(part);
        };
        rest = after;
    }
    None
}

/// Runs the commands of `transcript` with its `> ` lines as input, and compares their output.
fn execute(transcript: &str, place: &Results) {
    for (command, code, lines) in commands(&format!("```console\n{transcript}")) {
        let (mut input, mut sample) = (String::new(), String::new());
        for line in &lines {
            match line.strip_prefix("> ") {
                Some(typed) => input.extend([typed, "\n"]),
                None => sample.extend([line.as_str(), "\n"]),
            }
        }
        let output = expect(&format!("{command} <<'END'\n{input}END"), code, place);
        // A shrink that removes nothing also exits with 0.
        assert!(!output.contains("NOT REDUCED"), "{command}: {output}");
        // Timing decides whether the checker can prove the more precise kind.
        let output = output.replace("not linearizable", "stale read");
        assert_eq!(first_missing(&sample, &output), None, "{command}: {output}");
    }
}

fn printed_files_equal_the_example() {
    let place = Results::new();
    follow(1..=6, &place, |_| {});
    let files = Vec::from_iter(fs::read_dir(place.at("ovsdb")).unwrap());
    assert_eq!(files.len(), 5);
    for file in files {
        let file = file.unwrap();
        let example = source("examples/ovsdb").join(file.file_name());
        // The two blank lines between Python definitions are not printed between blocks.
        let [printed, stored] = [file.path(), example].map(|at| read(at).replace("\n\n\n", "\n"));
        assert_eq!(printed, stored);
    }
}

fn samples_match_other_numbers_but_not_other_words() {
    let sample = "n1 read 7 … ok\n…\nVALID";
    assert_eq!(first_missing(sample, "n3  read\n12 at k2: ok VALID"), None);
    assert_eq!(first_missing(sample, "n1 wrote 7 ok"), Some("n1 read 7 "));
    assert_eq!(first_missing(sample, "VALID n1 read 7 ok"), Some("VALID"));
}

fn etcd_chapters_run_as_printed() {
    prerequisite::program("etcd");
    let place = Results::new();
    follow(1..=3, &place, |transcript| execute(transcript, &place));
}

fn ovsdb_chapters_run_as_printed() {
    prerequisite::python();
    prerequisite::program("ovsdb-server");
    let place = Results::new();
    follow(4..=6, &place, |transcript| execute(transcript, &place));
}
