//! Fault injection for distributed systems. This crate plans fault schedules as plain data, injects
//! them through backends, and collects evidence that each fault took effect.
//!
//! ```text
//!  Nemesis + seed ──planner──▶ Schedule ──injector──▶ backends ──▶ Effect (with its Proof)
//!     (pure)                    (data)                  │
//!                                                       ├─ process::Processes  SIGKILL, SIGSTOP
//!                                                       ├─ network::Network    partitions
//!                                                       ├─ disk::Disks         power loss, EIO
//!                                                       ├─ clock::Clocks       clock skew
//!                                                       └─ backend::Admin      admin commands
//!                     everything runs inside sandbox::enter, and dies with the harness
//! ```
//!
//! Each module depends only on the modules above it in this table.
//!
//! | module | contents |
//! |---|---|
//! | [`node`], [`grudge`] | nodes, network edges and sets of blocked edges |
//! | `topology`, `shard` | roles, replication groups and quorums |
//! | `deadline` | the clock on which the waits for a cluster end |
//! | [`shaping`] | packet effects such as delay and loss |
//! | [`proof`] | fault outcomes and their evidence |
//! | `mark`, `intercept` | marks of processes, and a node's one seccomp listener |
//! | [`sandbox`] | namespaces that are destroyed when the harness exits |
//! | [`network`] | a network namespace or a relay for each node, and the links between them |
//! | [`clock`] | wall-clock skew |
//! | [`disk`] | simulated disks that can lose power, fail or misreport |
//! | [`process`] | supervision of node processes through pidfds |
//! | `trigger` | the disk operations, packets and events that a fault can wait for |
//! | [`backend`] | the set of fault backends that a deployment provides |
//! | [`fault`], [`schedule`] | faults and schedules as serializable data |
//! | [`planner`] | a pure function from nemesis, cluster size, duration and seed to a schedule |
//! | `step`, `engine` | the step language (inject, wait, expect, heal), and its interpreter |
//! | [`scenario`] | scripts of steps, and their validation |
//! | `episode` | themes, the packer that turns them into rounds of steps, and their player |
//! | `terms` | the generator of rounds with steered elections |
//! | [`injector`] | execution of a schedule |
//! | `unprivileged` | the backends that need no namespaces |
//! | [`doctor`] | probes of which faults this machine supports |
//!
//! The crate knows nothing about client protocols, operations or verdicts. Its API is blocking;
//! only the relay uses an async runtime, which it owns.

mod aim;
pub mod allocator;
pub mod backend;
pub mod clock;
mod compat;
mod crash_point;
mod deadline;
pub mod disk;
pub mod doctor;
mod engine;
mod episode;
mod event_kind;
pub mod fault;
pub mod grudge;
pub mod injector;
mod intercept;
#[doc(hidden)]
pub mod internal;
mod mark;
pub mod network;
pub mod node;
pub mod planner;
mod probe;
pub mod process;
mod process_tree;
pub mod proof;
mod routing;
pub mod sandbox;
pub mod scenario;
pub mod schedule;
pub mod shaping;
mod shard;
mod step;
mod sync;
mod sys;
mod terms;
mod text;
mod topology;
mod trigger;
mod unprivileged;

#[allow(deprecated, reason = "re-exported at its released path")]
pub use compat::{Addressee, Ailment, Asked, Whom, lever};
pub use fault::{
    AdminFault, CommandTarget, Damage, DiskFaultKind, Fault, FaultClass, Follower, Keep,
    MemberChange, MemberFault, PacketEffect, Packets, Scope, Shape, Shaping, Skew, Targets,
};
pub use grudge::Grudge;
pub use node::{Edge, Endpoint, Node};
pub use proof::{Effect, Proof};
pub use schedule::{PlannedFault, Schedule};

/// Compiles the example in the README as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
