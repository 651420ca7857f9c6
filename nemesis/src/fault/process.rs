//! Process faults. Each has one file with its notation, generator, injection and probe.
//!
//! | notation | effect | healing |
//! |---|---|---|
//! | `kill n1 n3`, `kill leader`, `kill minority` | SIGKILL | restart |
//! | `pause n2`, `pause followers`, `pause all` | SIGSTOP | SIGCONT |
//! | `stall that at event leader` | one thread stays in the write of that event | it returns |
//! | `stop n1`, `stop leader` | SIGTERM and a graceful exit | restart |
//! | `restart n1 n2`, `restart all` | as `stop`, with an immediate restart | |
//! | `crash-loop n1: 5` | SIGKILL each time it serves, at most 5 times | restart |
//! | `kill-starting n1: 20ms` | SIGKILL, and again within 20 ms of its restart | restart |
//! | `slow-cpu n1: 20%` | runs 20% of the time, using SIGSTOP and SIGCONT | unthrottle |
//! | `memory n1: 4mb` | may allocate at most 4 MiB more | lift the limit |
//!
//! Most programs exit when they run out of memory, so such an exit is not a bug. The node is
//! restarted after the limit is lifted.

pub(crate) mod crash_loop;
pub(crate) mod kill;
pub(crate) mod kill_starting;
pub(crate) mod memory;
pub(crate) mod pause;
pub(crate) mod slow_cpu;
pub(crate) mod stall;
pub(crate) mod stop;

use std::{fmt, ops::RangeInclusive};

use rand::RngExt;

pub use self::{
    crash_loop::CrashLoop, kill_starting::StartKill, memory::MemoryLimit, slow_cpu::SlowCpu,
};
use crate::{
    fault::generator::{BlastRadius, Draw, Generator},
    fault::{ActionSpec, FaultKind, FaultParameters, NotationError, Targets, target::targets},
    text::{duration_in, unsigned},
};

/// The parameters of `kill`, `pause`, `stall`, `stop` and `restart`, which are only the target
/// nodes.
impl FaultParameters for Targets {
    fn read(word: &str, text: &str) -> Result<Self, NotationError> {
        let form = match word {
            "kill" => "kill n1 n2` or `kill leader` or `kill minority",
            "pause" => "pause n1 n2` or `pause leader` or `pause followers",
            "stall" => "stall that at event leader` or `stall n1 at event save",
            "stop" => "stop n1 n2` or `stop leader` or `stop one",
            _ => "restart n1` or `restart all",
        };
        targets(text, form)
    }

    fn write(&self, word: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{word} {self}")
    }

    fn targets(&self) -> Option<&Targets> {
        Some(self)
    }
}

/// Implements parsing and printing for a fault of the form `KEYWORD n1 n2: 20UNIT`. The arguments
/// are the type, the keyword, the numeric field with its range and unit, and the usage example for
/// errors. For a field that is not an integer, `as FROM | TO` gives the conversions.
///
/// ```text
/// notation! { SlowCpu "slow-cpu", percent: 1..=99, "%", "slow-cpu n1: 20%" }
/// ```
macro_rules! notation {
    (
        $type:ident $word:literal, $field:ident $(as $from:path | $to:path)?: $range:expr,
        $unit:literal, $form:literal
    ) => {
        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let number = &self.$field;
                $(let number = $to(number);)?
                write!(f, "{} {}: {number}{}", $word, self.targets, $unit)
            }
        }

        impl $crate::fault::FaultParameters for $type {
            fn read(_: &str, text: &str) -> Result<Self, $crate::fault::NotationError> {
                let (targets, $field) = super::targets_and_number(text, $range, $unit, $form)?;
                $(let $field = $from($field);)?
                Ok(Self { targets, $field })
            }

            fn targets(&self) -> Option<&Targets> {
                Some(&self.targets)
            }
        }
    };
}

use notation;

/// Parses text such as `n1 n2: 20%` into the targets and a number within `range`. If `unit` is
/// `ms`, the number may be any duration. `form` is the usage example for the error.
fn targets_and_number<T: TryFrom<u32> + PartialOrd>(
    text: &str,
    range: RangeInclusive<T>,
    unit: &str,
    form: &'static str,
) -> Result<(Targets, T), NotationError> {
    let error = || NotationError::Form(form);
    let (nodes, argument) = text.split_once(':').ok_or_else(error)?;
    let number = match unit {
        "ms" => duration_in(argument.trim(), std::time::Duration::from_millis(1)),
        _ => argument.trim().strip_suffix(unit).and_then(unsigned::<u32>),
    };
    let number = number.ok_or_else(error)?;
    let targets = targets(nodes.trim(), form)?;
    let number = T::try_from(number)
        .ok()
        .filter(|number| range.contains(number));
    Ok((targets, number.ok_or_else(error)?))
}

/// Builds a generator of random faults that pick among the available nodes: those that no other
/// process fault in the schedule affects.
const fn on_available_nodes(class: FaultKind, draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(class, BlastRadius::Some, draw)
}

/// Builds a generator whose faults may hit any node, and so overlap no other process fault.
const fn on_any_node(class: FaultKind, draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(class, BlastRadius::AnyNode, draw)
}

/// Picks some available nodes. If all nodes are available, picks the leader instead half of the
/// time.
fn some_or_leader(draw: &mut Draw<'_>) -> Targets {
    if draw.view.all_available && draw.rng.random_bool(0.5) {
        Targets::Leader
    } else {
        draw.some()
    }
}

/// Narrows a generated parameter, such as a percentage or a number of kills.
fn to_u8(number: u64) -> u8 {
    u8::try_from(number).expect("the value is at most 100")
}
