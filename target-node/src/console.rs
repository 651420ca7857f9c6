//! Human-readable logging to standard error.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "log lines have timestamps"
)]

use std::fmt;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use crate::raft::NodeId;

/// Escapes untrusted `text` for a terminal. Characters that could move the cursor, set colors or
/// change the text direction become `\uXXXX`, so escaped JSON remains valid JSON.
pub(crate) fn escape_controls(text: &str) -> String {
    let needs_escape = |character: char| match character {
        '\n' | '\t' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{206f}' => {
            true
        }
        character => character.is_control(),
    };
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// A logger that prefixes each line with the process uptime and the node ID.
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

    /// Writes one line. Write errors are ignored so that a closed stderr does not stop the node.
    pub(crate) fn log(&self, line: fmt::Arguments<'_>) {
        let uptime = self.uptime().as_secs_f64();
        let line = escape_controls(&line.to_string());
        let _ = writeln!(io::stderr(), "[{uptime:9.3}] n{} {line}", self.node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters_and_preserves_json() {
        let text = "a\u{1b}[2J \u{7f}\u{9b}31m \u{202e}b ü\n";
        assert_eq!(
            escape_controls(text),
            "a\\u001b[2J \\u007f\\u009b31m \\u202eb ü\n"
        );
        let json = serde_json::to_string(text).unwrap();
        assert_eq!(
            serde_json::from_str::<String>(&escape_controls(&json)).unwrap(),
            text
        );
    }
}
