//! The machines on which a run's nodes run, and the fault backends that act on them.

use ordeal_nemesis::Node;
use ordeal_nemesis::clock::Clocks;
use ordeal_nemesis::disk::{DiskError, Disks};
use ordeal_nemesis::internal::{CustomStep, Denial};
use ordeal_nemesis::network::Network;
use ordeal_nemesis::process::internal::IrregularExit;
use ordeal_nemesis::process::{Lifecycle, UnexpectedExit};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The name of a report entry, and its value if it applies.
pub type Fact = (&'static str, Option<String>);

/// A function that receives each exit of a node that the process backend did not cause.
pub type ExitHandler = Box<dyn Fn(UnexpectedExit) + Send + Sync>;

/// The output or the error of one step of a custom fault, or `None` if the step is not declared.
pub type StepResult = Option<Result<String, String>>;

/// A function that runs one step of the named custom fault on a node, and records how to undo it.
pub type UndoRecorder =
    Arc<dyn Fn((&str, CustomStep, Node), &dyn Fn() -> StepResult) -> StepResult + Send + Sync>;

/// The machines of one run. No node has been started on them yet.
pub trait Deployment: Send {
    /// Returns the fault backends.
    fn backends(&self) -> Backends;

    /// Returns the entries that describe the machines in reports.
    fn facts(&self) -> Vec<Fact>;

    /// Returns a report entry if the backends did not do exactly what the faults' records say, as
    /// when the network drops packets that no fault was meant to drop.
    fn irregularity(&self) -> Option<(String, String)> {
        None
    }

    /// Returns the socket calls that the network has refused although Linux allows them.
    fn denials(&self) -> Vec<Denial> {
        Vec::new()
    }

    /// Returns the requested exits that were irregular, without being unexpected.
    fn irregular_exits(&self) -> Vec<IrregularExit> {
        Vec::new()
    }

    /// Returns true if the run decides how a node starts: as a founder, as a new member or in
    /// another version.
    fn controls_starts(&self) -> bool {
        true
    }

    /// Returns the recorder for custom faults, if they can outlive the run.
    fn undo_recorder(&self) -> Option<UndoRecorder> {
        None
    }

    /// Stops the nodes that belong to the run, and leaves their data in their directories.
    ///
    /// # Errors
    /// If the data cannot be read from a disk.
    fn stop(&self) -> Result<(), DiskError>;
}

/// The fault backends of a deployment.
#[derive(Clone)]
pub struct Backends {
    /// The backend that starts and signals the nodes.
    pub processes: Arc<dyn Lifecycle>,
    /// The backend for partitions and packet faults.
    pub network: Arc<dyn Network>,
    /// The backend for disk faults, if the plan needs one.
    pub disks: Option<Arc<dyn Disks>>,
    /// The backend for clock faults, if the plan needs one.
    pub clocks: Option<Arc<dyn Clocks>>,
}

/// Returns the address of each node, starting with n1.
pub(super) fn addresses(network: &dyn Network) -> Vec<Ipv4Addr> {
    let nodes = Node::first(network.nodes());
    nodes.map(|node| network.address(node)).collect()
}
