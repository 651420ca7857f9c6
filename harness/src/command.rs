//! What each command does, from its flags to its exit code.

mod campaign;
mod check;
mod clean;
mod doctor;
mod export;
mod list;
mod manual;
mod merge;
mod mutants;
mod replay;
mod report;
mod run;
mod run_report;
mod serve;
mod source;
mod target;

pub(crate) use campaign::{campaign, many};
pub(crate) use check::check;
pub(crate) use clean::clean;
pub(crate) use doctor::doctor;
pub(crate) use export::export;
pub(crate) use list::list;
pub(crate) use manual::{completions, man};
pub(crate) use merge::merge;
pub(crate) use mutants::mutants;
pub(crate) use replay::{replay, shrink};
pub(crate) use report::report;
pub(crate) use run::{run, scenario};
pub(crate) use serve::serve;
pub(crate) use target::target;
