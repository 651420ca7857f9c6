//! `ordeal target`: a description and a client to begin with, and whether they are right.

use super::run::{no_runtime, set_up};
use super::run_report::quoted;
use crate::args::{Language, NewArgs, TargetCheckArgs, TargetCommand};
use crate::clock::RunClock;
use crate::console::{end, print, say};
use crate::failure::Failure;
use crate::names;
use crate::plan::Draft;
use crate::run::{InspectionResult, RunError, inspect};
use crate::store::TemporaryFolder;
use crate::target::Targets;
use crate::target::system::{build_command, ready_made, ready_made_files};
use crate::verdict::Exit;
use ordeal_nemesis::{Node, sandbox};
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// So much of a log is told when it goes.
const LOG_LINES: usize = 10;
const LOG_BYTES: usize = 4000;

/// Does what is asked about a target of one's own.
pub(crate) fn target(command: &TargetCommand, targets: &Targets) -> Exit {
    match command {
        TargetCommand::New(args) => match new(args) {
            Ok(told) => end(print(&told), Exit::Valid),
            Err(error) => {
                Failure::usage(format!("cannot write to {}: {error}", args.dir.display())).report()
            }
        },
        TargetCommand::Check(args) => match check(args, targets) {
            Ok(exit) => exit,
            Err(failure) => {
                let exit = failure.report();
                if exit == Exit::Harness && args.results.is_none() {
                    say("ordeal: nothing of the check is kept; --results DIR keeps its logs");
                }
                exit
            }
        },
    }
}

/// The files of a target to begin with, whose client is in that language.
fn starter(name: &str, language: Language) -> Vec<(&'static str, String)> {
    let (file, client) = match language {
        Language::Python => ("client.py", include_str!("../../starter/client.py")),
        Language::Go => ("client.go", include_str!("../../starter/client.go")),
        Language::Rust => ("client.rs", include_str!("../../starter/client.rs")),
        Language::Shell => ("client.sh", include_str!("../../starter/client.sh")),
        Language::JavaScript => ("client.mjs", include_str!("../../starter/client.mjs")),
    };
    let command = match language {
        Language::Python => r#""python3", "{dir}/client.py""#,
        Language::Go | Language::Rust => r#""{dir}/client""#,
        Language::Shell => r#""bash", "{dir}/client.sh""#,
        Language::JavaScript => r#""node", "{dir}/client.mjs""#,
    };
    let description = include_str!("../../starter/target.toml");
    let description = description.replace("NAME", name).replace("CLIENT", command);
    vec![
        ("target.toml", description),
        (
            "server.py",
            include_str!("../../starter/server.py").to_owned(),
        ),
        (file, client.to_owned()),
    ]
}

fn new(args: &NewArgs) -> io::Result<String> {
    fs::create_dir_all(&args.dir)?;
    if fs::read_dir(&args.dir)?.next().is_some() {
        return Err(io::Error::other("it is not empty; choose a new folder"));
    }
    let dir = args.dir.canonicalize()?;
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let is_plain = |letter: &char| letter.is_ascii_alphanumeric() || "-_.".contains(*letter);
    let name: String = name.chars().filter(is_plain).collect();
    let name = if name.is_empty() { "my-system" } else { &name };
    let files = match &args.like {
        Some(like) => {
            let files = ready_made_files(like).into_iter();
            files.map(|(name, text)| (name, text.to_owned())).collect()
        }
        None => starter(name, args.client),
    };
    for (file, text) in &files {
        let path = dir.join(file);
        fs::write(&path, text)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    }
    // A name without a slash is one of the list, and one with a dash in front a flag.
    let place = if names::is_path(&args.dir.to_string_lossy()) {
        args.dir.clone()
    } else {
        Path::new(".").join(&args.dir)
    };
    let target = quoted(&place.to_string_lossy());
    let build = files.iter().find_map(|(_, text)| build_command(text));
    let build = build.map_or_else(String::new, |build| format!("  (cd {target} && {build})\n"));
    let files: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
    let files = files.join(", ");
    Ok(format!(
        "{} has {files}. Next:\n{build}  ordeal target check {target}\n  \
         ordeal run --target {target}\n",
        args.dir.display()
    ))
}

/// Starts a cluster in a folder that goes again, and tells what is seen.
fn check(args: &TargetCheckArgs, targets: &Targets) -> Result<Exit, Failure> {
    let mut draft = Draft {
        target: Some(args.target.clone()),
        nemesis: Some("none".to_owned()),
        options: (!args.options.is_empty()).then(|| args.options.iter().cloned().collect()),
        ..Draft::default()
    };
    draft.read_files()?;
    let described = draft.system.clone().or_else(|| ready_made(&args.target));
    let options = draft.options.clone().unwrap_or_default();
    let least = described.map_or(1, |system| system.nodes_with(&options));
    draft.nodes = Some(args.nodes.unwrap_or(least));
    let mut plan = draft.validate(targets, || 1)?;
    let kept = match args.results {
        None => Some(TemporaryFolder::create()?),
        Some(_) => None,
    };
    let passing = kept.as_ref().map(TemporaryFolder::path);
    let results = passing.or(args.results.as_deref());
    let results = results.expect("there is one of both");
    // Once everything has ended, however it did, nobody writes there any more.
    let remove = || drop(passing.map(fs::remove_dir_all));
    let enter = || sandbox::enter_until(remove);
    let setting = set_up(&mut plan, false, results, RunClock::start(), targets, enter)?;
    let runtime = tokio::runtime::Runtime::new().map_err(no_runtime)?;
    let mut wrong = 0;
    let mut tell = |InspectionResult { what, result }: InspectionResult| {
        wrong += usize::from(result.is_err());
        let (mark, words) = match &result {
            Ok(words) => ("ok   ", words),
            Err(words) => ("WRONG", words),
        };
        say(format_args!("{mark}  {what:<32} {words}"));
    };
    let nodes = plan.nodes;
    let inspected = runtime.block_on(inspect(plan, &setting, &mut tell));
    if let (Err(error), Some(_)) = (&inspected, &kept) {
        let logs = logs_of(error, nodes);
        let tails = logs
            .iter()
            .filter_map(|log| log_tail(setting.folder.path(), log));
        tails.for_each(say);
    }
    inspected?;
    Ok(match wrong {
        0 => Exit::Valid,
        _ => Exit::Violated,
    })
}

/// The logs that tell more about an error, from the run's folder on.
fn logs_of(error: &RunError, nodes: u16) -> Vec<String> {
    let of_node = |node: Node| format!("nodes/{node}/log.txt");
    let of_clients = "clients.log".to_owned();
    match error {
        RunError::DiedAtStart { node, .. } => vec![of_node(*node)],
        RunError::NeverServed { .. } | RunError::NotSetUp { .. } => {
            let of_nodes = Node::first(nodes).map(of_node);
            [of_clients].into_iter().chain(of_nodes).collect()
        }
        RunError::Client(_) => vec![of_clients],
        _ => Vec::new(),
    }
}

/// How a log of that folder ends, if it is there: whoever reads the error finds it gone.
fn log_tail(folder: &Path, log: &str) -> Option<String> {
    let text = fs::read(folder.join(log)).ok()?;
    let text = String::from_utf8_lossy(&text[text.len().saturating_sub(LOG_BYTES)..]);
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let lines: Vec<&str> = lines.collect();
    Some(match &lines[lines.len().saturating_sub(LOG_LINES)..] {
        [] => format!("{log} is empty"),
        last => format!("{log} ends with\n  {}", last.join("\n  ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_logs_of_those_whom_it_is_about() {
        let died = RunError::DiedAtStart {
            node: Node(2),
            status: String::new(),
            log: String::new(),
        };
        assert_eq!(logs_of(&died, 2), ["nodes/n2/log.txt"]);
        let silent = RunError::NeverServed {
            within: std::time::Duration::ZERO,
            last: String::new(),
            logs: String::new(),
        };
        assert_eq!(
            logs_of(&silent, 2),
            ["clients.log", "nodes/n1/log.txt", "nodes/n2/log.txt"]
        );
        assert!(logs_of(&RunError::InterruptedEarly, 2).is_empty());
    }

    #[test]
    fn of_a_log_its_last_lines_are_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let lines: Vec<String> = (0..100).map(|line| format!("said {line}")).collect();
        fs::write(folder.join("log.txt"), lines.join("\n")).unwrap();
        fs::write(folder.join("clients.log"), "").unwrap();
        let tail = log_tail(folder, "log.txt").unwrap();
        assert!(tail.starts_with("log.txt ends with\n  said 90\n"), "{tail}");
        assert!(tail.ends_with("\n  said 99"), "{tail}");
        assert_eq!(
            log_tail(folder, "clients.log").unwrap(),
            "clients.log is empty"
        );
        assert_eq!(log_tail(folder, "absent"), None);
    }
}
