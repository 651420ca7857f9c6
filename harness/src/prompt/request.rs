//! Parses a line that was entered at the prompt.
//!
//! A line is either a *step*, in the language of scenario files (such as `inject kill n2`), or one
//! of the commands that exist only at the prompt (such as `status`).

use crate::config::names;
use ordeal_nemesis::internal::{Step, Vocabulary, WrittenStep};
use std::fmt::Write as _;

/// The name, the arguments and the purpose of each command.
#[rustfmt::skip]
const COMMANDS: [(&str, &str, &str); 9] = [
    ("status",   "",                       "show the nodes, the active faults and the throughput"),
    ("logs",     "[NODE] [LINES]",         "show the latest output of the nodes"),
    ("check",    "",                       "check the history so far"),
    ("exec",     "NODE|client -- COMMAND", "run a program on a node, or as a client"),
    ("shell",    "NODE|client",            "open a shell there"),
    ("play",     "THEME",                  "run one round of a theme, then heal all faults"),
    ("help",     "",                       "show this text"),
    ("quit",     "",                       "heal all faults, and print the verdict"),
    ("continue", "",                       "the same, for a paused run"),
];

const EXAMPLE_STEPS: &str = "\
Any other line is a step, and Tab completes its words. For example:
  let $old = $leader
  inject isolate $old as cut
  inject kill n2 for 3s
  inject packets all: delay 50ms
  wait leader is not $old
  expect ok 10 within 5s
  heal cut
  heal all";

/// The number of lines that `logs` shows by default.
const LOG_LINES: usize = 20;
/// The most steps that one `repeat` may stand for.
const REPEATED_STEPS_MAX: usize = 1000;

/// The meaning of a line.
#[derive(Debug, PartialEq)]
pub(crate) enum Request {
    /// One step, the steps of a `repeat`, or none for a comment.
    Steps(Vec<Step>),
    /// One round of the theme, a predefined fault script, with this name or path.
    Play(String),
    Query(Query),
    Quit,
}

/// A command that is not a step. It is not saved in the session's scenario, and it also works while
/// the run is paused and its nodes are frozen.
#[derive(Debug, PartialEq)]
pub(crate) enum Query {
    Status,
    Logs { nodes: Option<String>, lines: usize },
    Check,
    Exec(Place, Vec<String>),
    Shell(Place),
    Help,
}

/// The place in which a program runs.
#[derive(Debug, PartialEq)]
pub(crate) enum Place {
    Client,
    /// The node with this name or placeholder.
    Node(String),
}

impl From<&str> for Place {
    fn from(word: &str) -> Self {
        match word {
            "client" => Place::Client,
            node => Place::Node(node.to_owned()),
        }
    }
}

impl Request {
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let line = line.trim();
        let words = Vec::from_iter(line.split_whitespace());
        let query = match words[..] {
            [] => return Ok(Request::Steps(Vec::new())),
            _ if line.starts_with('#') => return Ok(Request::Steps(Vec::new())),
            _ if line.starts_with('{') => return parse_table(line),
            ["quit" | "exit" | "continue"] => return Ok(Request::Quit),
            ["play", theme] => return Ok(Request::Play(theme.to_owned())),
            ["status"] => Query::Status,
            ["check"] => Query::Check,
            ["help", ..] => Query::Help,
            ["shell", place] => Query::Shell(place.into()),
            ["exec", place, "--", _, ..] => Query::Exec(place.into(), parse_program(line)?),
            // A placeholder can have three words, as in `$leader of ROLE`.
            ["shell", chosen, "of", role] => {
                Query::Shell(Place::Node(format!("{chosen} of {role}")))
            }
            ["exec", chosen, "of", role, "--", _, ..] => Query::Exec(
                Place::Node(format!("{chosen} of {role}")),
                parse_program(line)?,
            ),
            ["logs", ref arguments @ ..] if arguments.len() <= 2 => parse_logs(arguments)?,
            [first, ..] => return parse_step(first, line),
        };
        Ok(Request::Query(query))
    }
}

/// Parses a line that matches no command. If it begins with the name of one, its arguments are
/// wrong, and the error shows that command's usage.
fn parse_step(first_word: &str, line: &str) -> Result<Request, String> {
    if let Some((name, arguments, _)) = COMMANDS.iter().find(|(name, ..)| *name == first_word) {
        let usage = format!("{name} {arguments}");
        return Err(format!("expected `{}`, got `{line}`", usage.trim_end()));
    }
    names::exact("command", first_word, first_words()).map_err(|error| error.to_string())?;
    expand(line.into())
}

/// Parses a step that is written as a TOML table, which is the only form of `repeat`.
fn parse_table(line: &str) -> Result<Request, String> {
    match line.parse::<toml::Value>() {
        Ok(table) => expand(table),
        Err(error) => Err(format!("invalid table `{line}`: {}", error.message())),
    }
}

/// Converts a step as a scenario file would have it into a request, and unrolls any `repeat`.
fn expand(written: toml::Value) -> Result<Request, String> {
    let step = written.try_into::<WrittenStep>();
    let step = step.map_err(|error| error.message().to_owned())?;
    let steps = step.expand(REPEATED_STEPS_MAX);
    steps.map(Request::Steps).map_err(|error| error.to_string())
}

/// Splits the text after `--` as a shell would, without expanding anything.
fn parse_program(line: &str) -> Result<Vec<String>, String> {
    let program = line.split_once("--").unwrap_or_default().1.trim();
    let arguments = shlex::split(program).filter(|arguments| !arguments.is_empty());
    arguments.ok_or_else(|| format!("invalid command `{program}`; check its quotes"))
}

fn parse_logs(arguments: &[&str]) -> Result<Query, String> {
    let is_number = |word: &str| word.starts_with(|first: char| first.is_ascii_digit());
    let (nodes, count) = match *arguments {
        [] => (None, None),
        [count] if is_number(count) => (None, Some(count)),
        [nodes] => (Some(nodes), None),
        [nodes, count, ..] => (Some(nodes), Some(count)),
    };
    let lines = match count {
        None => LOG_LINES,
        Some(count) => count
            .parse()
            .map_err(|_| format!("expected a number of lines, got `{count}`"))?,
    };
    let nodes = nodes.map(str::to_owned);
    Ok(Query::Logs { nodes, lines })
}

/// Returns the words with which a line can begin.
pub(super) fn first_words() -> Vec<&'static str> {
    let mut words = Vocabulary::of_steps().actions;
    words.extend(COMMANDS.map(|(name, ..)| name));
    words
}

/// Returns the reply to `help`.
pub(crate) fn help() -> String {
    let mut text = String::new();
    for (name, arguments, purpose) in COMMANDS {
        let usage = format!("{name} {arguments}");
        let _ = writeln!(text, "{usage:<29}{purpose}");
    }
    text + EXAMPLE_STEPS
}
