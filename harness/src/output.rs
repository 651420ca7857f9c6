//! What a command gives its caller: safe text on a terminal, and an exit status.

pub(crate) mod console;
pub(crate) mod exit;
pub(crate) mod node_names;
pub(crate) mod printable;
pub(crate) mod shell;
