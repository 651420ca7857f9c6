//! The kinds of protocol events at which a fault can happen. A protocol event is a line of JSON in
//! which a node reports a step of its replication protocol, such as a vote or a commit.

use serde::{Deserialize, Serialize};

use crate::text::named_enum;

named_enum! {
    /// A kind of protocol event that a node reports. `docs/reference/events.md` defines them.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[allow(missing_docs, reason = "the reference defines the kinds")]
    pub enum EventKind {
        Start = "start",
        Save = "save",
        Log = "log",
        Synced = "synced",
        Vote = "vote",
        Ack = "ack",
        GotVote = "got_vote",
        GotAck = "got_ack",
        Leader = "leader",
        Commit = "commit",
        Applied = "applied",
        Snapshot = "snapshot",
        Compact = "compact",
        Members = "members",
    }
}

impl EventKind {
    /// Returns true if `line` is an event of this kind.
    pub(crate) fn matches(self, line: &str) -> bool {
        #[derive(Deserialize)]
        struct Event {
            event: EventKind,
        }

        // Searching is much cheaper than parsing, and rules out most lines.
        line.contains(self.name())
            && serde_json::from_str::<Event>(line).is_ok_and(|parsed| parsed.event == self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_is_the_value_of_the_top_level_field() {
        for (line, is_vote) in [
            (r#"{"event":"vote","term":1}"#, true),
            (r#"{ "term": 1, "event" : "vote" }"#, true),
            (r#"{"event":"got_vote"}"#, false),
            (r#"{"event":"save","vote":"n1"}"#, false),
            (r#"{"note":{"event":"vote"},"event":"ack"}"#, false),
            (r#"{"event":"vote""#, false),
        ] {
            assert_eq!(EventKind::Vote.matches(line), is_vote, "{line}");
        }
    }

    #[test]
    fn every_kind_matches_its_name() {
        for kind in EventKind::ALL {
            assert!(kind.matches(&format!(r#"{{"event":"{}"}}"#, kind.name())));
        }
    }
}
