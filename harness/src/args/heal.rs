//! The flags of `ordeal heal`.

/// Flags of `ordeal heal`.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HealArgs {}
