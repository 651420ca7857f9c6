//! Log lines for people, on standard error.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "lines tell their time"
)]

use std::fmt;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use crate::raft::NodeId;

/// Text from elsewhere, fit for a terminal: what would move the cursor, colour what follows or turn
/// the reading direction is written as its number, which is the spelling of JSON, too.
pub(crate) fn fit(text: &str) -> String {
    let is_obeyed = |sign: char| match sign {
        '\n' | '\t' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{206f}' => {
            true
        }
        sign => sign.is_control(),
    };
    let mut fit = String::with_capacity(text.len());
    for sign in text.chars() {
        if is_obeyed(sign) {
            fit.push_str(&format!("\\u{:04x}", u32::from(sign)));
        } else {
            fit.push(sign);
        }
    }
    fit
}

/// Writes lines, each with the time since the process started and the node's number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    start: Instant,
    node: NodeId,
}

impl Console {
    pub(crate) fn new(node: NodeId) -> Self {
        Self {
            start: Instant::now(),
            node,
        }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.start.elapsed()
    }

    /// Writes one line. Where nobody reads, it is lost: a node does not stop for that.
    pub(crate) fn say(&self, line: fmt::Arguments<'_>) {
        let uptime = self.uptime().as_secs_f64();
        let line = fit(&line.to_string());
        let _ = writeln!(io::stderr(), "[{uptime:9.3}] n{} {line}", self.node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_a_terminal_obeys_is_printed_and_json_reads_as_before() {
        let words = "a\u{1b}[2J \u{7f}\u{9b}31m \u{202e}b ü\n";
        assert_eq!(fit(words), "a\\u001b[2J \\u007f\\u009b31m \\u202eb ü\n");
        let json = serde_json::to_string(words).unwrap();
        assert_eq!(serde_json::from_str::<String>(&fit(&json)).unwrap(), words);
    }
}
