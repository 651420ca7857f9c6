//! Tests of the checker of protocol events.

mod input;
mod notation;
mod recorded;
mod variants;
mod violations;
