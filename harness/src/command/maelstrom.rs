//! `ordeal maelstrom`.

use crate::args::MaelstromCommand;
use crate::target::Targets;
use std::process::ExitCode;

pub(super) fn maelstrom(_: &MaelstromCommand, _: &Targets) -> ExitCode {
    ExitCode::FAILURE
}
