//! Integration tests of the checker: known histories, random histories against exhaustive search
//! and third-party checkers, file formats, and findings.
//!
//! They form one binary, because instantiating every algorithm for every model is slow to compile.

#![allow(clippy::unwrap_used)]

#[path = "../../benches/cells/load.rs"]
mod cells;

mod support;

mod answers;
mod blame;
mod bounded;
mod cases;
mod corpus_files;
mod cycles;
mod drawings;
mod effort;
mod event_order;
mod explanations;
mod exported;
mod file_findings;
mod foreign_files;
mod fuzz;
mod guesses;
mod hand_made;
mod history_file;
mod initial_values;
mod isolation_levels;
mod keys_in_values;
mod known_levels;

mod manual;
mod models;
mod monitor;
mod object_levels;
mod oracle;
mod protocol;
mod reading;
mod readme;
mod recording_mistakes;
mod released_api;
mod rewritten_initial_values;
mod right_objects;
mod round_trip;
mod sequential;
mod transaction_drawings;
mod transactions;

mod wrong_clocks;

use support::Random;
