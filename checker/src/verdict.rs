//! The three possible results of a check, and the evidence that comes with each.
//!
//! | Result | Evidence | How to confirm it |
//! |---|---|---|
//! | valid | an order of the operations ([`Decision::Valid`]) | replay it through the model |
//! | invalid | operations that contradict each other ([`Contradiction`]) | try all their orders |
//! | unknown | the longest order that was found ([`Prefix`]) | retry with a larger budget |
//!
//! Unknown never counts as a pass. [`Validity`] is ordered, and results are merged by the worst.
//!
//! # Minimal contradictions
//!
//! A violation is reported with a set of operations that is *sufficient*: it has no valid order,
//! regardless of the timing and results of the other operations. If [`Contradiction::is_minimal`]
//! is true, each operation in it is also *necessary*: ignoring any one of them allows a valid
//! order. The longest valid order of the set shows the state of the object, and the operation that
//! contradicts that state. This is available as data, as a [finding](crate::finding), and as text
//! with a diagram:
//!
//! ```
//! # use ordeal_checker::budget::Budget;
//! # use ordeal_checker::history::{HistoryBuilder, MalformedHistory, Outcome, Process, Time};
//! # use ordeal_checker::linearizability::{Decision, check};
//! # use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
//! # let mut history = HistoryBuilder::new();
//! for (at, value) in [(10, 1), (20, 2), (30, 3)] {
//!     history.invoke(Process(1), Time(at), RegisterOp::Write(value))?;
//!     history.complete(Process(1), Time(at + 5), Outcome::Ok(RegisterRet::Written))?;
//! }
//! history.invoke(Process(2), Time(40), RegisterOp::Read)?;
//! history.complete(Process(2), Time(45), Outcome::Ok(RegisterRet::Value(Some(1))))?;
//! let verdict = check(&CasRegister, &history.finish(), &Budget::default());
//!
//! let Decision::Invalid(contradiction) = &verdict.keys[0].decision else {
//!     panic!("1 was overwritten before the read began");
//! };
//! assert!(contradiction.is_minimal && contradiction.minimal.len() < 4);
//! println!("{}", verdict.explain().expect("a violation has an explanation"));
//! assert_eq!(verdict.to_finding().anomalies[0].kind, "nonlinearizable");
//! # Ok::<(), MalformedHistory>(())
//! ```
//!
//! [`Decision::Valid`]: crate::linearizability::Decision::Valid
//! [`Contradiction`]: crate::linearizability::Contradiction
//! [`Contradiction::is_minimal`]: crate::linearizability::Contradiction::is_minimal
//! [`Prefix`]: crate::linearizability::Prefix

#[allow(deprecated)]
pub use crate::compat::{Anomaly, Finding};
pub use crate::finding::Validity;
