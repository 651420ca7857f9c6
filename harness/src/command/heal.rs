//! `ordeal heal`.

use crate::args::HealArgs;
use crate::target::Targets;
use std::process::ExitCode;

pub(super) fn heal(_: &HealArgs, _: &Targets) -> ExitCode {
    ExitCode::FAILURE
}
