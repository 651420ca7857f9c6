//! Scripted scenarios: sequences of steps, each of which starts when the previous one is done.
//!
//! ```text
//!  [[scenario.step]] ──▶ Step ──▶ Script ──validated──▶ Interpreter ◀── Observation (cluster)
//!     (text)             (data)                          └────▶ Action (inject, heal, …)
//! ```
//!
//! This module does no I/O. The caller repeatedly passes an observation to an [`Interpreter`] and
//! performs the actions that it returns. The same script, seed and observations give the same
//! actions.
//!
//! | step | done when |
//! |---|---|
//! | `let = "old"`, `is = "$leader"` | the nodes are resolved and bound to `$old` |
//! | `inject = "kill $old"`, `as = "crash"`, `for = "2s"` | the fault is confirmed |
//! | `admin = "transfer $follower"`, `admin = "grow n6"` | the command's result is confirmed |
//! | `heal = "crash"`, `heal = "all"` | the fault is verified to be healed |
//! | `wait = "leader is not $old"`, `within = "5s"` | the condition holds |
//! | `wait = "2s"` | the time has passed |
//! | `expect = "leader is $new"`, `within = "1s"`, `for = "2s"` | the condition held or failed |
//! | `workload = "hold"` | no operation is in flight |
//! | `workload = "resume"` | immediately |
//!
//! A `wait` that times out means that the intended situation was not reached, and ends the
//! scenario. A failed `expect` is a finding about the target, and the scenario continues.

pub(crate) mod script;
mod timeline;

pub use self::script::{ScriptError, StepPair};
pub use crate::compat::scenario::{Action, End, Interpreter, Script, Step, Turn};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{Act, Close, Play, Seen, Sight, StepWhat};
pub use crate::engine::{StepEvent, StepStatus};
pub use crate::step::{
    Condition, ConditionError, FaultState, Heal, NodeObservation, Observation, StepDraft,
    StepError, Template, TemplateError, Workload,
};
