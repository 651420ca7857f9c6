//! Nodes that reach their peers on localhost, on each network backend.

tests![];
