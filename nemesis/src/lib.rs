//! Break it, knowingly: fault plans as pure data, levers that pull them, a proof of each.
//!
//! ```text
//!  Nemesis + seed ──planner──▶ Schedule ──injector──▶ Levers ──▶ Effect (with its Proof)
//!     (pure)                    (data)                  │
//!                                                       ├─ process::Processes  SIGKILL, SIGSTOP
//!                                                       ├─ network::Network    cuts (Switch)
//!                                                       ├─ disk::Disks         power, errors
//!                                                       ├─ clock::Clocks       wrong wall clocks
//!                                                       └─ lever::Admin        orders (the target)
//!                                sandbox::enter owns all of it: killing the harness ends it
//! ```
//!
//! From the bottom to the top: none knows a module that stands below it in this table.
//!
//! | module | what it is |
//! |---|---|
//! | [`node`], [`grudge`] | who there is, and who refuses to hear whom |
//! | [`shaping`] | what can be done to packets |
//! | [`proof`] | what a fault did, with its evidence |
//! | [`sandbox`] | namespaces that die with the harness |
//! | [`network`] | one namespace per node, and the switch between them |
//! | [`clock`] | wall clocks that are wrong |
//! | [`disk`] | disks under the nodes' data that lose power, fail and lie |
//! | [`process`] | the node processes, held by pidfd |
//! | [`lever`] | what can be pulled here |
//! | [`fault`], [`schedule`] | faults as closed, printable, serialisable data |
//! | [`planner`] | nemesis × nodes × time × seed → schedule; pure |
//! | [`scenario`] | scripted steps: inject, wait, expect, heal; pure |
//! | [`injector`] | the run of a schedule |
//! | [`doctor`] | which faults can be injected here, really tried |
//!
//! Nothing here knows a protocol, an operation or a verdict; no async runtime is needed or used.

pub mod allocator;
pub mod clock;
pub mod disk;
pub mod doctor;
pub mod fault;
pub mod grudge;
pub mod injector;
pub mod lever;
pub mod network;
pub mod node;
pub mod planner;
mod probe;
pub mod process;
mod process_tree;
pub mod proof;
pub mod sandbox;
pub mod scenario;
pub mod schedule;
pub mod shaping;
mod sync;
mod sys;
mod text;

pub use fault::{
    Addressee, AdminFault, Ailment, Damage, Fault, FaultClass, Follower, Keep, MemberChange,
    MemberFault, PacketEffect, Packets, Scope, Shape, Shaping, Skew, Targets,
};
/// As the first release calls them.
#[doc(no_inline)]
pub use fault::{Asked, Whom};
pub use grudge::Grudge;
pub use node::{Edge, Endpoint, Node};
pub use proof::{Effect, Proof};
pub use schedule::{PlannedFault, Schedule};

/// The example of the README is compiled.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
