//! The flags of `ordeal maelstrom`.

/// The subcommands of `ordeal maelstrom`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum MaelstromCommand {
    /// Run a test
    Test,
}
