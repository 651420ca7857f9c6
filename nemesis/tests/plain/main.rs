//! The tests that need no sandbox, and so run under libtest.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../sandboxed/support/expectations.rs"]
mod expectations;
mod injector;
mod planner;
