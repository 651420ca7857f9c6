//! The target description of a Maelstrom test.

use super::link::PORT;
use crate::config::span::Span;
use crate::output::printable;
use crate::target::system::Description;
use nix::unistd::{AccessFlags, access};
use serde_json::json;
use std::path::Path;
use std::time::Duration;

/// The name of the target.
pub(crate) const TARGET: &str = "maelstrom";

/// Returns the description of a target whose nodes run `bin` behind the adapter.
///
/// The program is not copied into the run, because it may need the files next to it.
///
/// # Errors
/// If `bin` is not an executable file.
pub(crate) fn describe(bin: &Path, nodes: u32, settle: Duration) -> Result<Description, String> {
    let invalid =
        |reason: &dyn std::fmt::Display| format!("--bin {}: {reason}", printable::path(bin));
    let path = std::path::absolute(bin).map_err(|error| invalid(&error))?;
    if !path.metadata().map_err(|error| invalid(&error))?.is_file() {
        return Err(invalid(&"it is not a file"));
    }
    if access(&path, AccessFlags::X_OK).is_err() {
        return Err(invalid(&"it is not executable; run `chmod +x` on it"));
    }
    let path = path.to_str().ok_or_else(|| invalid(&"it is not UTF-8"))?;
    let path = path.replace('{', "{{").replace('}', "}}");
    // The nodes share the machine while they start.
    let init = Span::from_secs((9 + nodes).into());
    let no_disk = "Maelstrom nodes have no data directory";
    let description = json!({
        "name": TARGET,
        "workloads": [],
        "port": PORT,
        "command": ["/proc/self/exe", "maelstrom", "node", "--", path],
        // The hub replaces the client program, which is never started.
        "client": {"protocol": 2, "command": ["/proc/self/exe"]},
        "unsupported_faults": {"disk": no_disk, "damage": no_disk, "power-loss": no_disk},
        "timeouts": {"restart": init, "startup": Span(init.0 * 2)},
        "settle_time": Span(settle),
    });
    Ok(serde_json::from_value(description).expect("the description has only known keys"))
}
