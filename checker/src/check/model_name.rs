//! The table of built-in models.

use std::fmt;

/// The way in which a model's histories are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// A search for a valid order of all operations, with the models in `models/`.
    Search,
    /// An analysis of the dependencies between transactions.
    Dependencies,
    /// A test for specific anomalies, in `checks/`.
    Check,
}

/// The type of an event's value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Payload {
    /// A type that the model defines, such as an integer, a string, or `[version value]`.
    Typed,
    /// Any JSON value. Values other than integers are interned (see `values.rs`).
    Any,
    /// The steps of a transaction, which may contain any values.
    Steps,
}

/// The meaning of the keys in a map of initial values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InitialMap {
    /// Each key identifies an independent object.
    Keys,
    /// Each key identifies a part of one object, such as an account in a bank.
    Parts,
}

/// Defines [`ModelName`] from a table. Each row has a one-line summary, the variant, the
/// command-line name, and the model's [`Method`], [`Payload`] and [`InitialMap`].
macro_rules! models {
    ($(#[doc = $about:literal] $id:ident $name:literal $method:ident $value:ident $map:ident)*) => {
        /// A built-in model that a history can be checked against.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ModelName {
            $(#[doc = $about] $id,)*
        }

        impl ModelName {
            /// All models, with their command-line names.
            pub const ALL: &'static [(&'static str, ModelName)] = &[$(($name, Self::$id)),*];

            /// Returns a one-line description of the model and its functions.
            pub fn summary(self) -> &'static str {
                [$($about),*][self as usize].trim_start()
            }

            pub(super) fn method(self) -> Method {
                match self { $(Self::$id => Method::$method,)* }
            }

            pub(super) fn payload(self) -> Payload {
                match self { $(Self::$id => Payload::$value,)* }
            }

            pub(super) fn initial_map(self) -> InitialMap {
                match self { $(Self::$id => InitialMap::$map,)* }
            }
        }
    };
}

models! {
    /// a register with compare-and-set: read, write, cas
    Register "register" Search Any Keys
    /// a string per key: get, put, append
    Kv "kv" Search Typed Keys
    /// a set: add, remove, contains, read
    Set "set" Search Any Keys
    /// a FIFO queue: enqueue, dequeue
    Queue "queue" Search Any Keys
    /// a stack: push, pop
    Stack "stack" Search Any Keys
    /// a counter: add, read
    Counter "counter" Search Typed Keys
    /// a lock that any client can release: acquire, release
    Mutex "mutex" Search Typed Keys
    /// a lock with fencing tokens: acquire (returns a token), release
    FencedLock "fenced-lock" Search Typed Keys
    /// register transactions (w, r) with repeated values, for short histories only
    Registers "registers" Search Steps Parts
    /// transactions that append to lists (append) and read them (r)
    ListAppend "list-append" Dependencies Steps Keys
    /// transactions that write unique values to registers (w) and read them (r)
    RwRegister "rw-register" Dependencies Steps Keys
    /// a register that returns [version value]: read, write, cas
    VersionedRegister "versioned-register" Search Typed Keys
    /// a lock that its holder can acquire again: acquire, release
    ReentrantLock "reentrant-lock" Search Typed Keys
    /// accounts with a constant total: transfer, read
    Bank "bank" Check Typed Parts
    /// single-key writes (w) that all multi-key reads (r) must see in one order
    LongFork "long-fork" Check Steps Parts
    /// an unordered queue: enqueue, dequeue, and a final drain
    TotalQueue "total-queue" Check Typed Keys
    /// an ID generator that never repeats an ID: generate
    UniqueIds "unique-ids" Check Typed Parts
    /// a lock that only its holder may release: acquire, release
    OwnerAwareMutex "owner-aware-mutex" Search Typed Keys
    /// accounts with a constant total that may be overdrawn: transfer, read
    OverdraftBank "overdraft-bank" Check Typed Parts
    /// append-only logs with offsets, as in Kafka: send, poll, commit
    Log "log" Check Typed Keys
}

impl ModelName {
    /// Returns the command-line names of all models, separated by commas.
    pub(super) fn names() -> String {
        Vec::from_iter(Self::ALL.iter().map(|(name, _)| *name)).join(", ")
    }

    /// Returns true if the model's operations are transactions.
    pub(super) fn has_steps(self) -> bool {
        self.payload() == Payload::Steps
    }
}

impl fmt::Display for ModelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(Self::ALL[*self as usize].0)
    }
}
