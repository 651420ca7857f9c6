//! `ordeal completions` and `ordeal man`: what the command line's own definition says, in the words
//! of a shell and of `man`.

use crate::args::{Cli, CompletionsArgs, ManArgs};
use crate::console::{end, print};
use crate::failure::Failure;
use crate::target::{Targets, system};
use crate::verdict::Exit;
use crate::{names, plan, printable};
use clap::builder::PossibleValuesParser;
use clap::{Arg, Command, CommandFactory};
use clap_complete::Shell;
use std::fs;

/// Prints what the shell has to know to complete a command line of ours.
pub(crate) fn completions(args: &CompletionsArgs, targets: &Targets) -> Exit {
    let names = NameCompletions {
        shell: args.shell,
        targets,
    };
    let mut command = names.shown(&Cli::command()).version("");
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "ordeal", &mut script);
    end(print(&String::from_utf8_lossy(&script)), Exit::Valid)
}

/// Writes a page for the program and one for each command.
pub(crate) fn man(args: &ManArgs) -> Result<Exit, Failure> {
    let (dir, shown) = (&args.dir, printable::path(&args.dir));
    let unwritten = |error| Failure::harness(format!("cannot write man pages to {shown}: {error}"));
    fs::create_dir_all(dir).map_err(unwritten)?;
    clap_mangen::generate_to(Cli::command(), dir).map_err(unwritten)?;
    Ok(Exit::Valid)
}

/// The names that a flag takes which clap knows as any text: a beginning of one is enough there.
struct NameCompletions<'a> {
    shell: Shell,
    targets: &'a Targets,
}

impl NameCompletions<'_> {
    /// The command with these names, and without what only the harness says to itself.
    fn shown(&self, command: &Command) -> Command {
        let args = command.get_arguments().filter(|arg| !arg.is_hide_set());
        let parts = command.get_subcommands().filter(|part| !part.is_hide_set());
        Command::new(command.get_name().to_owned())
            .about(command.get_about().cloned().unwrap_or_default())
            .args(args.map(|arg| self.named(command, arg)))
            .subcommands(parts.map(|part| self.shown(part)))
    }

    fn named(&self, command: &Command, arg: &Arg) -> Arg {
        let is_scenario = command.get_name() == "scenario";
        let names: Vec<String> = match arg.get_id().as_str() {
            "workload" => owned(names::workloads()),
            "nemesis" => owned(names::nemeses()),
            "defects" => {
                let defects = self.targets.iter().flat_map(|target| target.defects());
                owned(defects.map(|(name, _)| name))
            }
            "like" => owned(system::ready_made_names()),
            "plan" if is_scenario => owned(plan::summaries().into_iter().map(|(name, _)| name)),
            // It may be a path, too: only bash goes on to files where no name fits.
            "target" if self.shell == Shell::Bash => owned(self.targets.names()),
            _ => return arg.clone(),
        };
        arg.clone().value_parser(PossibleValuesParser::new(names))
    }
}

fn owned<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names.map(str::to_owned).collect()
}
