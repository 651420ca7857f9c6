//! Systems that promise less than linearizable, durable storage.

tests![];
