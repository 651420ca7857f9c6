//! The first stages of `ordeal target check`, which complete a description by experiment, and save
//! the result in its file.
//!
//! Each stage needs a cluster in a new sandbox, and so runs in a child process.

use super::sandboxed::run_stage;
use crate::args::TargetCheckArgs;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{Draft, ResolvedPlan, read_named_files, validate};
use crate::run::{self, RunSetting};
use crate::store::confined;
use crate::target::Targets;
use crate::target::system::Unknown;
use crate::target::system::builtin::Learned;
use crate::verdict::Exit;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::{AccessFlags, access};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::{env, fs, io};

/// Learns and saves all that the target lacks. If a stage fails, it prints why, and this returns
/// its exit status.
pub(super) fn complete(args: &TargetCheckArgs) -> Result<Exit, Failure> {
    let mut previous = None;
    while let Some(unknown) = next_unknown(&draft(args)?) {
        if previous.replace(unknown) == Some(unknown) {
            let message = "the description is still incomplete after learning; remove its table \
                           [learned], and try again";
            return Err(Failure::usage(message));
        }

        let failed = |error| Failure::harness(format!("cannot start ordeal again: {error}"));
        let status = stage_command(args).and_then(|mut command| command.status());
        let status = status.map_err(failed)?;
        if !status.success() {
            return Ok(exit_of(status));
        }
    }
    Ok(Exit::Valid)
}

/// Converts the status of a stage that failed.
fn exit_of(status: ExitStatus) -> Exit {
    let signal = status.signal().and_then(|signal| u8::try_from(signal).ok());
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    match (signal, code) {
        (Some(signal), _) => Exit::Interrupted(signal),
        (_, Some(code @ 129..)) => Exit::Interrupted(code - 128),
        (_, Some(code)) if code == Exit::Usage.code() => Exit::Usage,
        _ => Exit::Harness,
    }
}

fn stage_command(args: &TargetCheckArgs) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["target", "check", "--learn-only"]);
    for (name, value) in &args.options {
        command.arg(format!("--option={name}={value}"));
    }
    if let Some(nodes) = args.nodes {
        command.arg(format!("--nodes={nodes}"));
    }
    if let Some(results) = &args.results {
        command.arg("--results").arg(results);
    }
    command.arg("--").arg(&args.target);
    Ok(command)
}

/// Runs one stage: starts the cluster, learns the next missing part, and saves it.
pub(super) fn learn_next(args: &TargetCheckArgs, targets: &Targets) -> Result<(), Failure> {
    // The cluster must not outlive the command that the user started.
    let _ = set_pdeathsig(Signal::SIGTERM);

    let mut draft = draft(args)?;
    let (Some(unknown), Some(description)) = (next_unknown(&draft), &mut draft.system) else {
        return Ok(());
    };
    let file = description.source.clone();
    let file = file.expect("a description that is incomplete was read from a file");
    description.prepare_for_learning();
    let plan = validate(draft, targets, || 1)?;

    print_error_line(match unknown {
        Unknown::Ports(_) => "finding the client port of each node",
        Unknown::Rules => "learning how the nodes respond, which takes about half a minute",
    });
    let stage = async |resolved: ResolvedPlan, setting: &RunSetting| {
        run::learn(resolved.plan, setting, unknown).await
    };
    let learned = run_stage(plan, args, targets, stage, |_| false)?;

    let entries = learned.to_string();
    let path = file.display();
    if let Err(error) = save(learned, &file) {
        return Err(Failure::usage(format!(
            "cannot save what was learned in {path}: {error}; add these lines to the table \
             [learned] at its end:\n{entries}"
        )));
    }
    let entries = entries.trim_end().replace('\n', "\n  ");
    print_error_line(format_args!(
        "saved in {path}, for you to review:\n  {entries}\n"
    ));
    Ok(())
}

/// Returns the settings of a cluster of the target, without faults.
fn draft(args: &TargetCheckArgs) -> Result<Draft, Failure> {
    let mut draft = Draft {
        target: Some(args.target.clone()),
        nemesis: Some("none".to_owned()),
        nodes: args.nodes,
        options: (!args.options.is_empty()).then(|| args.options.iter().cloned().collect()),
        ..Draft::default()
    };
    read_named_files(&mut draft)?;
    Ok(draft)
}

fn next_unknown(draft: &Draft) -> Option<Unknown> {
    draft.system.as_ref()?.next_unknown()
}

/// Adds `learned` to the description in `file`, which keeps its owner and its permissions.
fn save(learned: Learned, file: &Path) -> io::Result<()> {
    // Replacing a file needs no permission to write it, but the user may have withheld that.
    access(file, AccessFlags::W_OK)?;
    let metadata = fs::metadata(file)?;
    let text = learned.add_to(&fs::read_to_string(file)?);
    confined::replace(file, text.map_err(io::Error::other)?)?;

    // Only root can give a file away, and anyone else usually owns it already.
    let _ = chown(file, Some(metadata.uid()), Some(metadata.gid()));
    fs::set_permissions(file, metadata.permissions())
}
