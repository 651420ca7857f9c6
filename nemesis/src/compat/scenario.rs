//! The released steps, scripts and interpreter, as layers over the step language and its engine.

mod interpreter;
mod polled_cluster;
mod script;
mod step;
mod turn;

pub use self::{
    interpreter::Interpreter,
    script::Script,
    step::Step,
    turn::{Action, End, Turn},
};
