//! maelstrom
