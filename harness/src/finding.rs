//! The vocabulary of findings: their kinds, facts and wording, and their identity across runs.
//!
//! A *finding* is the result of one check, and lists the *anomalies* that the check found. Its
//! *facts* are typed data, which `wording` turns into English. A *signature* identifies the same
//! bug across runs, so that the user can accept it as *known*.

pub(crate) mod anomaly_kind;
pub(crate) mod axis;
pub(crate) mod check;
pub(crate) mod details;
pub(crate) mod facts;
pub(crate) mod known;
pub(crate) mod signature;
pub(crate) mod traits;
pub(crate) mod wording;
