//! Shows the commands that a plan embeds, and asks for approval before they are executed.
//!
//! A plan file can come from someone else, and can name any program. The *record* ([`Approvals`])
//! is a directory of this user that holds the text of all commands that are approved already.

use crate::custom::Definition;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::plan::{Draft, Plan, read_stored};
use crate::store::Approvals;
use crate::target::system::Description;
use crate::target::{Raft, Target as _};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The source of a plan's commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A flag, a `target.toml` that the user named, or a built-in system.
    User,
    /// A plan file, which may come from someone else.
    Plan,
}

impl Origin {
    /// Returns the origin of the commands that result from applying `flags` to the plan `file`.
    pub(super) fn of(flags: &Draft, file: &Draft) -> Self {
        // Each of these is true if the file supplies the setting, and no flag overrides it.
        let has_system = file.system.is_some() && flags.system.is_none();
        let has_binary = file.node_binary.is_some() && flags.node_binary.is_none();
        // A node flag can name a command or a file to write, as PostgreSQL's `archive_command`
        // does.
        let has_flags = file.node_flags.is_some() && flags.node_flags.is_none();
        let has_custom =
            file.custom.is_some() && flags.workload.is_none() && flags.custom.is_none();
        if has_system || has_binary || has_flags || has_custom {
            Origin::Plan
        } else {
            Origin::User
        }
    }
}

/// The settings of a plan that determine which programs run, and with which arguments.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Commands {
    node_binary: Option<PathBuf>,
    /// The nodes' flags, except for those that the target itself offers for a seed to choose from.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    node_flags: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    options: BTreeMap<String, String>,
    /// The contents of the target's `target.toml`.
    system: Option<Description>,
    /// The user-defined workload, which has programs of its own.
    custom: Option<Definition>,
}

impl Commands {
    /// Returns the commands of `plan`, or `None` if its target is compiled into this program and
    /// gets only its own random flags, and its workload is built in.
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        let random = match &plan.cluster.system {
            Some(system) => system.random_flags.concat(),
            None => Raft.variations().concat(),
        };
        let mut node_flags = plan.cluster.node_flags.clone();
        node_flags.retain(|flag| !random.contains(flag));

        let is_modified = plan.cluster.node_binary.is_some() || !node_flags.is_empty();
        if plan.cluster.system.is_none() && plan.clients.custom.is_none() && !is_modified {
            return None;
        }
        Some(Commands {
            node_binary: plan.cluster.node_binary.clone(),
            node_flags,
            options: plan.cluster.options.clone(),
            system: plan.cluster.system.clone(),
            custom: plan.clients.custom.clone(),
        })
    }

    fn of_workload(custom: Option<Definition>) -> Self {
        Commands {
            custom,
            ..Commands::default()
        }
    }

    fn to_toml(&self) -> String {
        toml::to_string(self).expect("a part of a plan serializes to TOML")
    }

    /// Returns the entries that the record must hold: the text of the target and of the workload,
    /// and one per binary file.
    fn entries(&self) -> Vec<String> {
        let mut entries = Vec::new();
        for (name, path) in self.system.iter().flat_map(|system| &system.programs) {
            entries.push(file_entry(name, path));
        }
        for (name, path) in self.custom.iter().flat_map(|custom| &custom.programs) {
            entries.push(file_entry(name, path));
        }

        // Each run has its own copy of the target's files, so their paths are not part of the text.
        let mut target = self.clone();
        if let Some(system) = &mut target.system {
            system.programs.values_mut().for_each(PathBuf::clear);
        }

        // `ordeal check` executes only the workload's programs, so the workload has its own entry.
        let workload = Commands::of_workload(target.custom.take());
        for part in [target, workload] {
            if part != Commands::default() {
                entries.push(part.to_toml());
            }
        }
        entries
    }

    fn is_in(&self, record: &Approvals) -> bool {
        self.entries().iter().all(|entry| record.contains(entry))
    }

    fn add_to(&self, record: &Approvals) -> io::Result<()> {
        self.entries()
            .iter()
            .try_for_each(|entry| record.add(entry))
    }

    /// Lists the embedded files and the settings. The settings come last, so that they stay on the
    /// screen.
    fn listing(&self) -> String {
        let indented = |text: &str| -> String {
            let lines = text.lines().map(|line| format!("  | {line}"));
            lines.map(|line| format!("{}\n", line.trim_end())).collect()
        };

        // The files are moved out of the settings, to be listed as text instead of as TOML strings.
        let mut settings = self.clone();
        let mut files = Vec::new();
        if let Some(system) = &mut settings.system {
            files.extend(std::mem::take(&mut system.embedded_files));
        }
        if let Some(custom) = &mut settings.custom {
            files.extend(std::mem::take(&mut custom.texts));
        }

        let mut out = "ordeal: this plan executes the following, with your privileges\n".to_owned();
        for (name, text) in files {
            let _ = writeln!(out, "  file {}", printable::line(&name));
            out += &indented(&text);
        }
        out + "  settings\n" + &indented(&settings.to_toml())
    }
}

/// Returns the entry of the binary file `name`. It identifies the file at `path` by its inode and
/// change time, which an archive cannot set.
fn file_entry(name: &str, path: &Path) -> String {
    let file = path.metadata().ok();
    let identity = file.map(|file| (file.dev(), file.ino(), file.ctime(), file.ctime_nsec()));
    format!("file {name:?} {identity:?}\n")
}

fn record() -> Approvals {
    Approvals::locate(|name| std::env::var_os(name))
}

/// Decides whether the commands of `plan` may run. New commands from a plan file are printed first,
/// and the user is asked if there is a terminal. `yes` approves them without asking.
///
/// Returns true if the commands are the user's own or approved. Returns false if there is no
/// terminal to ask at: the commands may then run, but no approval is recorded.
///
/// # Errors
/// If the user declines, or cannot be asked about the commands of an external cluster.
pub(super) fn admit(plan: &Plan, origin: Origin, yes: bool) -> Result<bool, Failure> {
    let Some(commands) = Commands::of(plan) else {
        return Ok(true);
    };
    if origin == Origin::User {
        // If this write fails, the user is merely asked when the stored plan is run again.
        let _ = commands.add_to(&record());
        return Ok(true);
    }

    // A plan that needs no sandbox acts on an external cluster. Its commands never run unapproved,
    // so the lack of a terminal counts as a refusal.
    let unattended_answer = (!plan.capabilities().needs_sandbox).then_some(false);
    let answer = || {
        if yes {
            Some(true)
        } else {
            ask().or(unattended_answer)
        }
    };
    confirm(&commands, &record(), answer)
}

/// Requires approval of the `custom` workload of a stored plan, for a command that otherwise
/// executes nothing. Unlike [`admit`], this does not proceed without a terminal.
///
/// # Errors
/// If the workload is not approved.
pub(super) fn require_workload(custom: Option<&Definition>, yes: bool) -> Result<(), Failure> {
    require_commands(&Commands::of_workload(custom.cloned()), yes)
}

/// Requires approval of all commands of a stored plan, as [`require_workload`] does.
pub(super) fn require(plan: &Plan, yes: bool) -> Result<(), Failure> {
    require_commands(&Commands::of(plan).unwrap_or_default(), yes)
}

fn require_commands(commands: &Commands, yes: bool) -> Result<(), Failure> {
    let record = record();
    if commands.is_in(&record) {
        return Ok(());
    }
    confirm(commands, &record, || Some(yes || ask() == Some(true))).map(drop)
}

/// Checks that `plan` has no faults on an external cluster, unless the user passed the flag. No
/// file can give this permission.
pub(super) fn permit_faults(plan: &Plan, is_allowed: bool) -> Result<(), Failure> {
    let Some(external) = plan.cluster.external() else {
        return Ok(());
    };
    if is_allowed || !plan.has_external_faults() {
        return Ok(());
    }
    let hosts = external.hosts().join(", ");
    Err(Failure::usage(format!(
        "the plan injects faults into the external nodes {hosts}; pass --allow-faults if they may \
         be disrupted, or run without faults (--nemesis none)"
    )))
}

/// Prints `commands` and calls `answer`, unless `record` already holds them. `answer` returns the
/// user's decision, or `None` without a terminal. The result is as for [`admit`].
fn confirm(
    commands: &Commands,
    record: &Approvals,
    answer: impl FnOnce() -> Option<bool>,
) -> Result<bool, Failure> {
    if commands.is_in(record) {
        print_error_line(
            "ordeal: this plan executes commands that you have run or approved before",
        );
        return Ok(true);
    }
    print_error_line(commands.listing());
    match answer() {
        None => Ok(false),
        Some(false) => Err(Failure::usage(
            "the plan's commands were not approved, so nothing was run; answer `y`, or pass --yes",
        )),
        Some(true) => {
            if let Err(error) = commands.add_to(record) {
                print_error_line(format_args!(
                    "ordeal: cannot record the approval: {error}; set ORDEAL_STATE_DIR to the \
                     absolute path of a directory of your own"
                ));
            }
            Ok(true)
        }
    }
}

/// Asks the user for approval. Returns `None` without a terminal.
fn ask() -> Option<bool> {
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return None;
    }
    print_error_line("Execute these commands? [y/N]");
    let mut answer = String::new();
    let is_read = io::stdin().read_line(&mut answer).is_ok();
    Some(is_read && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Returns true if the record holds the commands of `plan`.
pub(super) fn is_approved(plan: &Plan) -> bool {
    Commands::of(plan).is_none_or(|commands| commands.is_in(&record()))
}

/// Records the commands of the plan that was just stored in `directory`, with its copies of the
/// binary files. Call this only if the original was approved.
pub(super) fn approve_stored(directory: &Path) {
    let Ok(mut plan) = read_stored(&directory.join("plan.toml")) else {
        return;
    };
    if let Some(system) = &mut plan.cluster.system
        && system.resolve_programs(directory).is_err()
    {
        return;
    }
    let yes = true;
    // With `Origin::User`, this only adds the commands to the record.
    let _ = admit(&plan, Origin::User, yes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{draft, plan};
    use crate::verdict::Exit;
    use std::fs;

    const PLAN: &str = "target = 'kv'\n[system]\nname = 'kv'\nworkloads = ['set']\nport = 80\n\
                        command = ['sh', '{dir}/start.sh']\nclient.command = ['kv-client']\n\
                        texts = { 'start.sh' = 'exec kv' }\n";

    fn commands(text: &str) -> Commands {
        Commands::of(&plan(text).unwrap()).unwrap()
    }

    fn record_in(directory: &Path) -> Approvals {
        Approvals::locate(|_| Some(directory.into()))
    }

    #[test]
    fn only_an_explicit_approval_is_recorded() {
        let state = tempfile::tempdir().unwrap();
        let record = record_in(state.path());
        let commands = commands(PLAN);
        let answered =
            |answer| confirm(&commands, &record, || answer).map_err(|failure| failure.exit);
        assert_eq!(answered(None), Ok(false));
        assert_eq!(answered(Some(false)), Err(Exit::Usage));
        assert_eq!(answered(Some(true)), Ok(true));
        assert_eq!(
            answered(Some(false)),
            Ok(true),
            "the prompt is not repeated"
        );
    }

    #[test]
    fn approval_covers_files_flags_and_binaries() {
        let state = tempfile::tempdir().unwrap();
        let record = record_in(state.path());
        let with_binary = |name: &str| {
            let path = state.path().join(name);
            fs::write(&path, b"\xff").unwrap();
            commands(&format!("{PLAN}programs.tool = '{}'", path.display()))
        };
        let original = commands(PLAN);
        let binary = with_binary("one");
        original.add_to(&record).unwrap();
        binary.add_to(&record).unwrap();
        assert!(binary.is_in(&record) && commands(&format!("seed = 9\n{PLAN}")).is_in(&record));
        for changed in [
            commands(&PLAN.replace("exec kv", "exec other")),
            commands(&format!("node_flags = ['--load=x']\n{PLAN}")),
            commands("node_binary = '/bin/sh'"),
            with_binary("two"),
        ] {
            assert!(!changed.is_in(&record), "{changed:?}");
        }
    }

    #[test]
    fn node_flags_of_a_plan_need_approval() {
        for target in ["raft", "postgres"] {
            let text = format!("target = '{target}'\nnode_flags = ['--trace=/etc/motd']");
            let file = draft(&text);
            assert_eq!(Origin::of(&Draft::default(), &file), Origin::Plan);
            assert_eq!(commands(&text).node_flags.len(), 1);
        }
        assert_eq!(Commands::of(&plan("").unwrap()), None);
    }

    #[test]
    fn listing_shows_the_files_and_the_settings() {
        insta::assert_snapshot!(commands(PLAN).listing());
    }
}
