//! `ordeal target`: creates a starter target, prints an adapter, or tests a target.
//!
//! A *target* is the system under test: a directory with a `target.toml` and a client program. A
//! *starter* is a small working target to edit. An *adapter* is a source file that makes a Raft
//! library report its protocol events. An `Import` is the result of converting a compose file.

mod adapter;
mod conversion;
mod placeholders;

use super::run::runtime_failure;
use super::set_up::{RunOptions, set_up};
use crate::args::{Language, NewArgs, TargetCheckArgs, TargetCommand};
use crate::config::names;
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::output::shell::shell_quote;
use crate::plan::{Draft, Plan, read_named_files, validate};
use crate::run::{InspectionResult, RunError, inspect, schedule_declared};
use crate::store::TemporaryDirectory;
use crate::target::Targets;
use crate::target::compose::Import;
use crate::target::system::{PYTHON_MODULE, build_command, built_in, built_in_files};
use crate::time::clock::RunClock;
use crate::verdict::Exit;
use conversion::Client;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::internal::log_excerpt;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The number of lines that are quoted from a log.
const LOG_LINES: usize = 10;
const NOT_EMPTY: &str = "the directory is not empty; choose a new one";

/// Runs a subcommand of `ordeal target`.
pub(crate) fn target(command: &TargetCommand, targets: &Targets) -> Exit {
    match command {
        TargetCommand::New(args) => match new(args) {
            Ok(message) => exit_after_printing(print(&message), Exit::Valid),
            Err(failure) => failure.report(),
        },
        TargetCommand::Adapter(args) => match adapter::source(args) {
            Ok(source) => exit_after_printing(print(&source), Exit::Valid),
            Err(failure) => failure.report(),
        },
        TargetCommand::Check(args) => check(args, targets).unwrap_or_else(Failure::report),
    }
}

/// Returns the names and contents of the files of a starter target with a client in `language`.
fn starter(name: &str, language: Language) -> Vec<(&'static str, String)> {
    let (file, client) = match language {
        Language::Python => ("client.py", include_str!("../../starter/client.py")),
        Language::Go => ("client.go", include_str!("../../starter/client.go")),
        Language::Rust => ("client.rs", include_str!("../../starter/client.rs")),
        Language::Shell => ("client.sh", include_str!("../../starter/client.sh")),
        Language::JavaScript => ("client.mjs", include_str!("../../starter/client.mjs")),
    };
    let description = include_str!("../../starter/target.toml");
    let description = description
        .replace("NAME", name)
        .replace("CLIENT", client_command(language));
    vec![
        ("target.toml", description),
        (
            "server.py",
            include_str!("../../starter/server.py").to_owned(),
        ),
        (file, client.to_owned()),
    ]
}

/// Returns the start of the command of the starter client in `language`, as TOML strings.
fn client_command(language: Language) -> &'static str {
    match language {
        Language::Python => r#""python3", "{dir}/client.py""#,
        Language::Go | Language::Rust => r#""{dir}/client""#,
        Language::Shell => r#""bash", "{dir}/client.sh""#,
        Language::JavaScript => r#""node", "{dir}/client.mjs""#,
    }
}

/// Writes `files`, and those of `import`, into the empty or missing `directory`. Leaves nothing
/// behind if that fails.
fn create(directory: &Path, files: &[(&str, String)], import: &Import) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();

    // The cleanup ignores errors, because the first one is reported.
    let remove_missing = || {
        for created in &missing {
            let _ = fs::remove_dir(created);
        }
    };
    // Test for emptiness after creating the directory, because a path such as `absent/..` leads to
    // an existing directory only then.
    let created = fs::create_dir_all(directory).and_then(|()| match directory.read_dir()?.next() {
        None => Ok(()),
        Some(_) => Err(io::Error::other(NOT_EMPTY)),
    });
    if let Err(error) = created {
        remove_missing();
        return Err(error);
    }

    let write = || {
        for (file, text) in files {
            fs::write(directory.join(file), text)?;
            let mode = if text.starts_with("#!") { 0o755 } else { 0o644 };
            fs::set_permissions(directory.join(file), fs::Permissions::from_mode(mode))?;
        }
        conversion::write_mounts(import, directory)
    };
    let written = write();
    if written.is_err() {
        let names = files.iter().map(|(name, _)| *name);
        for name in names.chain(import.files.keys().map(String::as_str)) {
            let _ = fs::remove_file(directory.join(name));
        }
        let _ = fs::remove_dir(directory.join("mounts"));
        remove_missing();
    }
    written
}

/// Creates a new target. Returns the message for the user.
fn new(args: &NewArgs) -> Result<String, Failure> {
    let unwritable = |error: io::Error| {
        Failure::usage(format!("cannot write to {}: {error}", args.dir.display()))
    };
    // `create` checks this too, but only after the conversion, which may spend time pulling images.
    if let Ok(mut entries) = args.dir.read_dir()
        && entries.next().is_some()
    {
        return Err(unwritable(io::Error::other(NOT_EMPTY)));
    }

    let dir = args.dir.canonicalize().unwrap_or_else(|_| args.dir.clone());
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "-_.".contains(*c);
    let name: String = name.chars().filter(is_plain).collect();
    let name = if name.is_empty() { "my-system" } else { &name };

    let mut files: Vec<(&str, String)> = match &args.like {
        Some(like) => {
            let files = built_in_files(like).into_iter();
            files.map(|(name, text)| (name, text.to_owned())).collect()
        }
        None => starter(name, args.client),
    };
    let mut import = Import::default();
    if let Some(from) = &args.from {
        let starter = || Client::starter(client_command(args.client));
        let client = args.like.as_deref().map_or_else(starter, Client::built_in);
        import = conversion::convert(from, &args.serves, name, &client, &mut files)?;
    }
    // Runs supply the Python module `ordeal_client` themselves. This copy is only for the user's
    // editor and type checker.
    if files.iter().any(|(_, text)| text.contains("ordeal_client")) {
        let (module_name, source) = PYTHON_MODULE;
        files.push((module_name, source.to_owned()));
    }

    create(&args.dir, &files, &import).map_err(unwritable)?;
    Ok(next_steps(args, &files, &import))
}

/// Describes the new target, and the next commands to run.
fn next_steps(args: &NewArgs, files: &[(&str, String)], import: &Import) -> String {
    let report = conversion::report(import);
    // Antithesis test commands in the compose file replace the client.
    let has_client = !import.has_test_commands;
    // A name without a slash would be read as a built-in target, and a leading dash as a flag.
    let path = if names::is_path(&args.dir.to_string_lossy()) {
        args.dir.clone()
    } else {
        Path::new(".").join(&args.dir)
    };
    let target = shell_quote(&path.to_string_lossy());

    let build = files.iter().find_map(|(_, text)| build_command(text));
    let build = build.map_or_else(String::new, |build| format!("  (cd {target} && {build})\n"));
    let files: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
    let has_starter_client = has_client && args.from.is_some() && args.like.is_none();
    // A conversion leaves `target.toml` first among the files, and the client second.
    let adapt =
        has_starter_client.then(|| format!("  adapt {} to your system's protocol\n", files[1]));
    let check = has_client.then(|| format!("  ordeal target check {target}\n"));
    let steps = [adapt.unwrap_or_default(), build, check.unwrap_or_default()].concat();

    let files = files.join(", ");
    format!(
        "{report}Created {files} in {}. Next:\n{steps}  ordeal run --target {target}\n",
        args.dir.display()
    )
}

/// Returns the plan for `ordeal target check`: a small cluster, with only the faults that exercise
/// what the target declares, such as its own commands and its protocol events.
fn plan_of_check(args: &TargetCheckArgs, targets: &Targets) -> Result<Plan, Failure> {
    let mut draft = Draft {
        target: Some(args.target.clone()),
        nemesis: Some("none".to_owned()),
        options: (!args.options.is_empty()).then(|| args.options.iter().cloned().collect()),
        ..Draft::default()
    };
    read_named_files(&mut draft)?;
    let description = draft.system.clone().or_else(|| built_in(&args.target));
    if description
        .as_ref()
        .is_some_and(|system| system.test_commands)
    {
        return Err(Failure::usage(format!(
            "{} has test commands, and no client to check; use `ordeal run`",
            args.target
        )));
    }

    let options = draft.options.clone().unwrap_or_default();
    let min_nodes = description.map_or(1, |system| system.check_nodes(&options));
    draft.nodes = Some(args.nodes.unwrap_or(min_nodes));

    // The plan of a default run is built only to learn whether it uses the simulated FUSE disk. The
    // check then uses that disk too, so that it reveals a target that cannot work on it.
    let fixed_seed = || 1;
    let default_run = Draft {
        nemesis: None,
        ..draft.clone()
    };
    let default_run = validate(default_run, targets, fixed_seed);
    let mut plan = validate(draft, targets, fixed_seed)?;
    plan.backends.prefers_fuse = default_run.is_ok_and(|run| run.uses_fuse());
    if plan.capabilities().declares_admin_commands {
        schedule_declared(&mut plan);
    }
    Ok(plan)
}

/// Starts a cluster, tests the target's client, and prints each result. Without `--results`, the
/// run directory is kept only after a failure.
fn check(args: &TargetCheckArgs, targets: &Targets) -> Result<Exit, Failure> {
    let plan = plan_of_check(args, targets)?;
    let temporary = match args.results {
        None => Some(TemporaryDirectory::create()?),
        Some(_) => None,
    };
    let temporary_path = temporary.as_ref().map(TemporaryDirectory::path);
    let results = temporary_path.or(args.results.as_deref());
    let results = results.expect("the results directory is either temporary or given");

    // This runs after all processes have exited, for any reason, so none can still write there.
    let remove = || temporary.iter().for_each(TemporaryDirectory::remove);
    let options = RunOptions {
        is_generated: false,
        results,
        clock: RunClock::start(),
        limit: None,
    };
    let (plan, setting) = set_up(plan, options, targets, None, remove)?;
    let runtime = tokio::runtime::Runtime::new().map_err(runtime_failure)?;

    let (mut tests, mut failures) = (0_usize, 0_usize);
    let mut print_result = |inspection: InspectionResult| {
        tests += 1;
        if inspection.result.is_err() {
            failures += 1;
        }
        print_inspection(&inspection);
    };
    let nodes = plan.plan.cluster.nodes;
    let inspected = runtime.block_on(inspect(plan, &setting, &mut print_result));
    // Without `--results`, the logs are in a temporary directory, so quote them here.
    if let (Err(error), Some(_)) = (&inspected, &temporary) {
        for log in relevant_logs(error, nodes) {
            if let Some(tail) = log_tail(setting.directory.path(), &log) {
                print_error_line(tail);
            }
        }
    }

    let has_failed = match &inspected {
        Ok(()) => failures > 0,
        Err(error) => !matches!(error, RunError::InterruptedEarly),
    };
    if has_failed && temporary.as_ref().is_some_and(TemporaryDirectory::keep) {
        let path = setting.directory.path().display();
        print_error_line(format_args!("the logs stay in {path} until `ordeal clean`"));
    }
    inspected?;

    let passed = tests - failures;
    print_error_line(format_args!("{passed} of {tests} tests passed"));
    Ok(match failures {
        0 => Exit::Valid,
        _ => Exit::Violated,
    })
}

fn print_inspection(inspection: &InspectionResult) {
    let (mark, detail) = match &inspection.result {
        Ok(detail) => ("ok   ", detail),
        Err(detail) => ("WRONG", detail),
    };
    print_error_line(format_args!("{mark}  {:<32} {detail}", inspection.name));
}

/// Returns the logs that may explain `error` and that it does not quote, relative to the run
/// directory.
fn relevant_logs(error: &RunError, nodes: u16) -> Vec<String> {
    let node_log = |node: Node| format!("nodes/{node}/log.txt");
    let client_log = "clients.log".to_owned();
    match error {
        RunError::NeverServed { .. } | RunError::NotSetUp { .. } => {
            let node_logs = Node::first(nodes).map(node_log);
            [client_log, "commands.log".to_owned()]
                .into_iter()
                .chain(node_logs)
                .collect()
        }
        RunError::Client(_) => vec![client_log],
        _ => Vec::new(),
    }
}

/// Formats the last lines of `log`, if it exists.
fn log_tail(directory: &Path, log: &str) -> Option<String> {
    let path = Some(directory.join(log)).filter(|path| path.is_file())?;
    Some(match log_excerpt(&path, LOG_LINES).as_str() {
        "" => format!("{log} is empty"),
        excerpt => format!("last lines of {log}:\n  {}", excerpt.replace('\n', "\n  ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_select_the_relevant_logs() {
        let silent = RunError::NeverServed {
            within: std::time::Duration::ZERO,
            last: String::new(),
            logs: String::new(),
        };
        let all = "clients.log commands.log nodes/n1/log.txt nodes/n2/log.txt";
        assert_eq!(relevant_logs(&silent, 2).join(" "), all);
        assert!(relevant_logs(&RunError::InterruptedEarly, 2).is_empty());
    }

    #[test]
    fn failure_to_write_leaves_no_directory() {
        let directory = tempfile::tempdir().unwrap();
        let mut import = Import::default();
        let absent = crate::target::compose::Contents::Copy(directory.path().join("absent"));
        import.files.insert("mounts/a".to_owned(), absent);
        let files = starter("new", Language::Python);
        assert!(create(&directory.path().join("new/target"), &files, &import).is_err());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn log_tail_quotes_the_last_lines() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let lines: Vec<String> = (0..100).map(|line| format!("line {line}")).collect();
        fs::write(directory.join("log.txt"), lines.join("\n")).unwrap();
        fs::write(directory.join("clients.log"), "").unwrap();
        let tails = ["log.txt", "clients.log"].map(|log| log_tail(directory, log).unwrap());
        insta::assert_snapshot!(tails.join("\n"));
        assert_eq!(log_tail(directory, "absent"), None);
    }
}
