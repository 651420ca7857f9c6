//! `ordeal target adapter`: the files that report a Raft library's protocol events.

use crate::args::{AdapterArgs, Library};
use crate::failure::Failure;

/// The declaration that the Go adapters have.
const GO_PACKAGE: &str = "\npackage main\n";

/// Returns the source of the adapter that `args` select.
pub(super) fn source(args: &AdapterArgs) -> Result<String, Failure> {
    let source = match args.library {
        Library::HashicorpRaft => include_str!("../../../adapters/hashicorp-raft/ordeal_events.go"),
        Library::EtcdRaft => include_str!("../../../adapters/etcd-raft/ordeal_events.go"),
        Library::Openraft => include_str!("../../../adapters/openraft/ordeal_events.rs"),
    };
    let Some(package) = &args.package else {
        return Ok(source.to_owned());
    };

    if !source.contains(GO_PACKAGE) {
        return Err(Failure::usage(
            "--package applies only to adapters in Go; remove it",
        ));
    }
    let is_identifier = package.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && package.chars().all(|c| c.is_alphanumeric() || c == '_');
    if !is_identifier {
        return Err(Failure::usage(format!(
            "--package {package:?} is not a Go identifier; use the name after `package` in the \
             directory's other files"
        )));
    }
    Ok(source.replacen(GO_PACKAGE, &format!("\npackage {package}\n"), 1))
}
