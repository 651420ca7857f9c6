//! Clients that `target.toml` describes with request templates.

tests![];
