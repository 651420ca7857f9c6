//! The generator of rounds that consist of *terms*.
//!
//! ```text
//!   close all links ─▶ term ─▶ term ─▶ … ─▶ last term ─▶ heal ─▶ read through each suspect
//!
//!   term:  election ─▶ writes ─▶ some exchanges ─▶ frozen ─▶ crash
//! ```
//!
//! A term has a candidate, a bare majority and a depth: the messages that are delivered before it
//! is frozen. The others stay held, and arrive in later terms. The generator assumes only leaders,
//! votes and majorities. It writes ordinary steps, and chooses the rest of a term once it has seen
//! the result of the election. A *suspect* is a node whose state may differ from the others'.

mod belief;
mod chooser;
mod script;
mod settings;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use self::settings::Move;
pub use self::{settings::TermSettings, source::TermSource};
