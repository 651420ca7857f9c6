//! The target description of a Maelstrom test: the equivalent of a `target.toml`, built in memory.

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

/// Returns the description of a target with `nodes` nodes. Each runs the adapter, `ordeal maelstrom
/// node`, which starts `bin` and connects it to the network. `settle` is the time that the nodes
/// get to converge before the final reads.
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
    // Braces mark placeholders in a node's command, so literal ones are doubled.
    let path = path.replace('{', "{{").replace('}', "}}");
    // One node gets 10 s to start, and each further node adds 1 s, since they share the machine.
    let init_timeout = Span::from_secs((9 + nodes).into());
    let no_disk = "Maelstrom nodes have no data directory";
    let description = json!({
        "name": TARGET,
        "workloads": [],
        "port": PORT,
        "command": ["/proc/self/exe", "maelstrom", "node", "--", path],
        // The hub replaces the client program, which is never started.
        "client": {"protocol": 2, "command": ["/proc/self/exe"]},
        "unsupported_faults": {"disk": no_disk, "damage": no_disk, "power-loss": no_disk},
        "timeouts": {"restart": init_timeout, "startup": Span(init_timeout.0 * 2)},
        "settle_time": Span(settle),
    });
    Ok(serde_json::from_value(description).expect("the description has only known keys"))
}
