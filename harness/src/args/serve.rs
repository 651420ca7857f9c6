//! Command-line options of `ordeal serve`.

use super::RESULTS;
use clap::Args;
use std::path::PathBuf;

/// Options of `ordeal serve`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The server listens on 127.0.0.1 only and never modifies the results.
Exit code 64: the directory does not exist, or the port is in use")]
pub(crate) struct ServeArgs {
    /// Results directory to serve
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Port to listen on; 0 selects a free port
    #[arg(long, value_name = "PORT", default_value_t = 8734)]
    pub(crate) port: u16,
}
