//! The flags of `ordeal completions` and `ordeal man`.

use clap::Args;
use clap_complete::Shell;
use std::path::PathBuf;

/// Flags of `ordeal completions`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
To enable completions in the current shell, run `source <(ordeal completions bash)`. To install \
them, write them to:
  bash  ~/.local/share/bash-completion/completions/ordeal
  fish  ~/.config/fish/completions/ordeal.fish
  zsh   _ordeal, in a directory of $fpath

Exit codes:
  0   success
  64  invalid arguments
  70  the output cannot be written")]
pub(crate) struct CompletionsArgs {
    /// The shell to generate completions for
    #[arg(value_name = "SHELL")]
    pub(crate) shell: Shell,
}

/// Flags of `ordeal man`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
If ~/.local/bin is on your PATH, `man ordeal` finds pages in ~/.local/share/man/man1.

Exit codes:
  0   success
  64  invalid arguments
  70  the pages cannot be written")]
pub(crate) struct ManArgs {
    /// Output directory; created if it does not exist
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}
