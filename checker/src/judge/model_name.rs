//! What a history can be judged as.

use std::fmt;

/// How the histories of a model are judged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// An order of all operations is searched for: `judge/models/`.
    Search,
    /// Dependencies between transactions are followed.
    Dependencies,
    /// One kind of anomaly is looked for: `judge/checks/`.
    Check,
}

/// What stands in the value of an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Payload {
    /// What the model says: an integer, a string, `[version value]`.
    Typed,
    /// Any value; those that are no integers get a number (`judge/values.rs`).
    Any,
    /// The steps of a transaction, with any values.
    Steps,
}

/// What a map of first values names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InitialMap {
    /// Several objects, by their keys.
    Keys,
    /// The parts of one object, as the accounts of a bank.
    Parts,
}

/// Makes [`ModelName`] of rows: what it is by which names of operations, and then its variant, its
/// name, [`Method`], [`Payload`] and [`InitialMap`].
macro_rules! models {
    ($(#[doc = $about:literal] $id:ident $name:literal $method:ident $value:ident $map:ident)*) => {
        /// A model by its name: what a file can be judged as.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ModelName {
            $(#[doc = $about] $id,)*
        }

        impl ModelName {
            /// All, with the names that a command line takes.
            pub const ALL: &'static [(&'static str, ModelName)] = &[$(($name, Self::$id)),*];

            /// What is judged, and by which names of operations it is known, in one line.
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
    /// registers with compare-and-set: read, write, cas
    Register "register" Search Any Keys
    /// strings under keys: get, put, append
    Kv "kv" Search Typed Keys
    /// sets: add, remove, contains, and read of the whole
    Set "set" Search Any Keys
    /// a first-in first-out queue: enqueue, dequeue
    Queue "queue" Search Any Keys
    /// a last-in first-out stack: push, pop
    Stack "stack" Search Any Keys
    /// a counter: add, read
    Counter "counter" Search Typed Keys
    /// a lock that whoever releases it frees: acquire, release
    Mutex "mutex" Search Typed Keys
    /// a lock with tokens: acquire, which returns one, and release
    FencedLock "fenced-lock" Search Typed Keys
    /// few transactions on registers of any values: txn of w and r
    Registers "registers" Search Steps Parts
    /// transactions on lists: txn of append and r
    ListAppend "list-append" Dependencies Steps Keys
    /// transactions on registers: txn of w and r
    RwRegister "rw-register" Dependencies Steps Keys
    /// registers that tell [version value]: read, write, cas
    VersionedRegister "versioned-register" Search Typed Keys
    /// a lock that its holder can take again: acquire, release
    ReentrantLock "reentrant-lock" Search Typed Keys
    /// accounts whose total stays: transfer, and read of all
    Bank "bank" Check Typed Parts
    /// writes that all see in one order: txn of one w, or of many r
    LongFork "long-fork" Check Steps Parts
    /// a queue in any order: enqueue, dequeue, and drain in the end
    TotalQueue "total-queue" Check Typed Keys
    /// ids that are given once: generate
    UniqueIds "unique-ids" Check Typed Parts
    /// a lock that only its holder may release: acquire, release
    OwnerAwareMutex "owner-aware-mutex" Search Typed Keys
    /// accounts that may be in debt, whose total stays: transfer, and read of all
    OverdraftBank "overdraft-bank" Check Typed Parts
}

impl ModelName {
    /// All names, for a sentence.
    pub(super) fn names() -> String {
        Vec::from_iter(Self::ALL.iter().map(|(name, _)| *name)).join(", ")
    }

    /// True where each operation has steps.
    pub(super) fn has_steps(self) -> bool {
        self.payload() == Payload::Steps
    }
}

impl fmt::Display for ModelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(Self::ALL[*self as usize].0)
    }
}
