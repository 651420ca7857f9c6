//! Generates rounds of steps that look for consensus bugs. A round leads the cluster through
//! several *terms*, each of which is one election and the leadership that follows it.
//!
//! ```text
//!   close all links ─▶ term ─▶ term ─▶ … ─▶ last term ─▶ heal ─▶ read through each suspect
//!
//!   term:  election ─▶ writes ─▶ some exchanges ─▶ frozen ─▶ crash
//! ```
//!
//! A closed link holds its messages back. Each term has a chosen candidate and a bare majority. Its
//! messages are delivered up to a chosen point, its *depth*. The term is then *frozen*: its other
//! messages stay held, and arrive in later terms. Finally, clients read from each *suspect*, which
//! is a node whose state may differ from the others'.
//!
//! The generator assumes only leaders, votes and majorities. It writes ordinary steps, and chooses
//! the rest of a term once it has seen the result of the election.

mod belief;
mod chooser;
mod script;
mod settings;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use self::settings::Move;
pub use self::{settings::TermSettings, source::TermSource};
