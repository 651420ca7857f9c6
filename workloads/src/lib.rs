//! Workloads for ordeal: the requests that clients send, and the checks on the resulting history.
//!
//! A [`Workload`](workload::Workload) gives each worker a seeded stream of [`Request`]s, supplies
//! the requests of the final phase, and checks the recorded events. [`WorkloadName`] lists the
//! built-in workloads, and [`Mix`] combines several of them.
//!
//! The crate is deterministic and does no I/O. Clocks, sockets and processes belong to the harness.

/// Declares the module of each workload and collects their `SPEC`s. The order determines the key
/// ranges in a mix, so changing it changes every seeded run.
///
/// `cargo fmt` does not find modules that a macro declares; use `rustfmt workloads/src/*.rs`.
macro_rules! workloads {
    ($($visibility:vis mod $name:ident;)*) => {
        $($visibility mod $name;)*

        const SPECS: &[&spec::WorkloadSpec] = &[$(&$name::SPEC),*];
    };
}

workloads! {
    pub mod register;
    pub mod set;
    mod append;
    mod txn;
    mod bank;
    mod counter;
    mod lock;
    mod queue;
    mod unique_ids;
    mod session;
    mod watch;
    mod long_fork;
    mod log;
    mod mixed;
}

mod adapter;
pub mod catalogue;
pub mod check;
mod compat;
mod declined;
mod durability;
mod facts;
mod finding;
mod form;
pub mod large_value;
mod level;
pub mod manual;
pub mod mix;
mod model_check;
mod observable_write;
pub mod operation;
pub mod pairing;
mod placeholder;
mod render;
pub mod request;
mod samples;
pub mod seed;
mod spec;
mod steps;
mod validation;
mod window;
mod worker;
pub mod workload;

pub use bank::{ACCOUNTS, INITIAL_BALANCE};
pub use catalogue::WorkloadName;
pub use check::Axis;
pub use mix::Mix;
pub use observable_write::ObservableWrite;
pub use operation::{Key, Kind};
pub use request::Request;

/// Items that only the other ordeal crates use. They are not part of the stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::declined::{DECLINED, is_declined};
    pub use crate::level::{
        Levels, checks_at, checks_with_local_reads, closest_level, level_with_local_reads,
        levels_of, meaning, monitor_at, monitor_with_local_reads, needs_sessions,
        respects_real_time,
    };
    pub use crate::mixed::{is_on_lists, mix_of_all};
    pub use crate::placeholder::{Placeholders, placeholder_note};
    pub use crate::window::PROBE_KEY;
}

#[allow(deprecated, reason = "released paths")]
pub use compat::{
    aliases::FIRST_BALANCE,
    check::{Check, Watch},
    intent::{Generator, Intent, LastValues, Seen},
    load::{Load, Requests},
    op::{Op, Ret},
    workload::{Name, UnknownWorkload, Workload, workload},
};

/// The deprecated predecessors of [`workload::Generator`].
#[allow(deprecated, reason = "released paths")]
pub mod intent {
    pub use crate::compat::intent::{Generator, Intent, LastValues, Seen};
}

/// The deprecated predecessors of the traits in [`mod@workload`].
#[allow(deprecated, reason = "released paths")]
pub mod load {
    pub use crate::compat::load::{Load, Requests};
}

/// The former name of [`large_value`].
#[allow(deprecated, reason = "released paths")]
pub mod text {
    pub use crate::compat::aliases::{number_in, of};
}
