//! Faults of processes, a file each: its text, how it is drawn, injected and tried on a machine.
//!
//! | text | what happens, and what heals it |
//! |---|---|
//! | `kill n1 n3`, `kill leader`, `kill minority` | SIGKILL; started again |
//! | `pause n2`, `pause followers`, `pause all` | SIGSTOP; SIGCONT |
//! | `stop n1`, `stop leader` | SIGTERM, seen to end in order; started again |
//! | `restart n1 n2`, `restart all` | the same, and started again at once |
//! | `crash-loop n1: 5` | SIGKILL as often as it comes up, at most so many times; left alone |
//! | `kill-starting n1: 20ms` | SIGKILL, and again within that time of its start; started again |
//! | `slow-cpu n1: 20%` | it runs that share of the time, by SIGSTOP and SIGCONT; all of it again |
//! | `memory n1: 4mb` | it gets so much more memory than it has, and no more; as before |
//!
//! A node that ends itself because it gets no memory does what most programs do: it is started
//! again when there is memory.

pub(crate) mod crash_loop;
pub(crate) mod kill;
pub(crate) mod kill_starting;
pub(crate) mod memory;
pub(crate) mod pause;
pub(crate) mod slow_cpu;
pub(crate) mod stop;

use std::{fmt, ops::RangeInclusive};

use rand::RngExt;

pub use self::{
    crash_loop::CrashLoop, kill_starting::StartKill, memory::MemoryLimit, slow_cpu::SlowCpu,
};
use crate::{
    fault::generator::{BlastRadius, Draw, Generator},
    fault::{Fault, FaultClass, FaultParameters, NotationError, Targets, target::targets},
    text::unsigned,
};

/// Of `kill`, `pause`, `stop` and `restart`: the nodes are all there is.
impl FaultParameters for Targets {
    fn read(word: &str, text: &str) -> Result<Self, NotationError> {
        let form = match word {
            "kill" => "kill n1 n2` or `kill leader` or `kill minority",
            "pause" => "pause n1 n2` or `pause leader` or `pause followers",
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

/// The text of a fault that has targets and one number, `WORD n1 n2: 20UNIT`: its type and word,
/// the number's field, range and unit, and the form to show for a wrong text. Behind `as` stand the
/// conversions of a field that is no number.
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

fn targets_and_number<T: TryFrom<u32> + PartialOrd>(
    text: &str,
    range: RangeInclusive<T>,
    unit: &str,
    form: &'static str,
) -> Result<(Targets, T), NotationError> {
    let wrong = || NotationError::Form(form);
    let (who, how) = text.split_once(':').ok_or_else(wrong)?;
    let number = how.trim().strip_suffix(unit).and_then(unsigned::<u32>);
    let number = number.ok_or_else(wrong)?;
    let targets = targets(who.trim(), form)?;
    let number = T::try_from(number).ok().filter(|it| range.contains(it));
    Ok((targets, number.ok_or_else(wrong)?))
}

const fn some(class: FaultClass, draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(class, BlastRadius::Some, draw)
}

const fn anybody(class: FaultClass, draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(class, BlastRadius::Anybody, draw)
}

/// Some of those that are free; where all are, the leader half of the time.
fn some_or_leader(draw: &mut Draw<'_>) -> Targets {
    if draw.view.nobody_is_hit && draw.rng.random_bool(0.5) {
        Targets::Leader
    } else {
        draw.some()
    }
}

fn small(number: u64) -> u8 {
    u8::try_from(number).expect("a share of a hundred")
}
