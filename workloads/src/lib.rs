//! What clients do to a replicated system, and what must then hold.
//!
//! A [`Load`] gives every worker a seeded stream of [`Request`]s, names those that end a run, and
//! judges the events that were recorded. All of it is pure: clocks, sockets and processes belong to
//! the harness. Adding one is a file, and its line in the table below.
//!
//! [`Workload`], [`Name`], [`Op`] and [`Ret`] are the same for registers and a set alone.
//!
//! It reads best in this order, in which each line needs only those before it, except that `mixed`
//! is one of the workloads in the catalogue:
//!
//! ```text
//!   operation, intent, request     what clients ask
//!   check, finding, durability     what must hold, judged by the events
//!   load, spec                     what a workload is, and what it says of itself
//!   register, set, …               the workloads
//!   catalogue, manual              what follows from all of them
//!   mix, mixed                     several at once
//! ```

/// The workloads there are, in the order in which they are listed: each is a file with its `SPEC`.
///
/// `cargo fmt` does not see these files: `rustfmt workloads/src/*.rs` does.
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
    mod mixed;
}

mod adapter;
pub mod catalogue;
pub mod check;
mod compat;
mod durability;
mod finding;
mod form;
pub mod intent;

pub mod manual;
pub mod mix;
mod model_check;
mod observable_write;
pub mod operation;
pub mod pairing;
pub mod request;
mod samples;
pub mod seed;
mod spec;
mod steps;
pub mod text;
mod typed_workload;
mod validation;
mod window;
mod worker;
pub mod workload;

/// The former names of the traits in [`mod@workload`].
#[allow(deprecated, reason = "released paths")]
pub mod load {
    pub use crate::compat::load::{Load, Requests};
}

pub use bank::{ACCOUNTS, FIRST_BALANCE};
pub use catalogue::WorkloadName;
pub use check::Axis;
#[allow(deprecated, reason = "released paths")]
pub use check::{Check, Watch};
pub use intent::{Generator, Intent, LastValues, Seen};
#[allow(deprecated, reason = "released paths")]
pub use load::{Load, Requests};
pub use mix::Mix;
pub use observable_write::ObservableWrite;
pub use operation::{Key, Kind, Op, Ret};
pub use request::Request;
pub use typed_workload::{Name, UnknownWorkload, Workload};

/// The workload of that name, for so many workers.
pub fn workload(name: Name, workers: u32) -> Box<dyn Workload> {
    match name {
        Name::Register => Box::new(register::Register::for_workers(workers)),
        Name::Set => Box::new(set::Set),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_its_own_workload() {
        for name in Name::ALL {
            assert_eq!(name.as_str().parse(), Ok(name));
            assert_eq!(workload(name, 10).name(), name);
        }
    }

    #[test]
    fn a_register_is_read_and_written_all_the_while_and_a_set_is_read_in_the_end_only() {
        let kinds = |name: Name| WorkloadName::from(name).build(10).kinds();
        assert_eq!(kinds(Name::Register), [Kind::Read, Kind::Write].into());
        assert_eq!(kinds(Name::Set), [Kind::Write].into());
    }
}
