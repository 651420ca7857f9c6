//! Generates `docs/reference/commands.md` from the help of every command.

use super::Cli;
use clap::Command;

const INTRODUCTION: &str = "\
<!-- A test generates this page from `--help`. Regenerate it with INSTA_UPDATE=always. -->

# Commands

This page has the help of every command, as its flag `--help` prints it.
`scenario` and `mutants` test ordeal itself on its bundled node, so the overview omits them.
That node's own flags are in `ordeal node --help`.
";

/// Appends the section of the command `path`, and those of its subcommands.
fn describe(command: &Command, path: &[&str], page: &mut String) {
    let line = path.iter().copied().chain(["--help"]);
    let program = Cli::definition().term_width(100);
    let help = program.try_get_matches_from(line).unwrap_err().to_string();
    let help = Vec::from_iter(help.lines().map(str::trim_end)).join("\n");
    *page += &format!("\n## {}\n\n```text\n{help}\n```\n", path.join(" "));

    for subcommand in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        describe(subcommand, &[path, &[subcommand.get_name()]].concat(), page);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::assert_generated;

    #[test]
    fn reference_of_the_commands_is_current() {
        let mut page = INTRODUCTION.to_owned();
        describe(&Cli::definition(), &["ordeal"], &mut page);
        assert_generated("../docs/reference/commands.md", &page);
    }
}
