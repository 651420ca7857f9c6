//! Targets whose nodes start with literal commands, in their own project directory.

tests![];
