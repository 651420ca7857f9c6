//! What a history can be judged as.

use std::fmt;

/// Makes [`ModelName`] of rows: variant, name, and what it is by which names of operations.
macro_rules! models {
    ($($variant:ident $name:literal $summary:literal)*) => {
        /// A model by its name: what a file can be judged as.
        ///
        /// A [`Subject`](super::Subject) is one of these, too: `Subject::Set.into()`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ModelName {
            $(#[doc = $summary] $variant,)*
        }

        impl ModelName {
            /// All, with the names that a command line takes.
            pub const ALL: &'static [(&'static str, ModelName)] = &[$(($name, Self::$variant)),*];

            /// What is judged, and by which names of operations it is known, in one line.
            pub fn summary(self) -> &'static str {
                [$($summary),*][self as usize]
            }
        }
    };
}

models! {
    Register "register" "registers with compare-and-set: read, write, cas"
    Kv "kv" "strings under keys: get, put, append"
    Set "set" "sets: add, remove, contains, and read of the whole"
    Queue "queue" "a first-in first-out queue: enqueue, dequeue"
    Stack "stack" "a last-in first-out stack: push, pop"
    Counter "counter" "a counter: add, read"
    Mutex "mutex" "a lock that whoever releases it frees: acquire, release"
    FencedLock "fenced-lock" "a lock with tokens: acquire, which returns one, and release"
    Registers "registers" "few transactions on registers of any values: txn of w and r"
    ListAppend "list-append" "transactions on lists: txn of append and r"
    RwRegister "rw-register" "transactions on registers: txn of w and r"
    VersionedRegister "versioned-register" "registers that tell [version value]: read, write, cas"
    ReentrantLock "reentrant-lock" "a lock that its holder can take again: acquire, release"
    Bank "bank" "accounts whose total stays: transfer, and read of all"
    LongFork "long-fork" "writes that all see in one order: txn of one w, or of many r"
    TotalQueue "total-queue" "a queue in any order: enqueue, dequeue, and drain in the end"
    UniqueIds "unique-ids" "ids that are given once: generate"
    OwnerAwareMutex "owner-aware-mutex" "a lock that only its holder may release: acquire, release"
    OverdraftBank "overdraft-bank"
        "accounts that may be in debt, whose total stays: transfer, and read of all"
}

impl ModelName {
    /// All names, for a sentence.
    pub(super) fn names() -> String {
        Vec::from_iter(Self::ALL.iter().map(|(name, _)| *name)).join(", ")
    }

    /// True where dependencies are followed, and no order is searched for.
    pub(super) fn is_transactions(self) -> bool {
        matches!(self, ModelName::ListAppend | ModelName::RwRegister)
    }

    /// True where each operation has steps.
    pub(super) fn has_steps(self) -> bool {
        self.is_transactions() || matches!(self, ModelName::Registers | ModelName::LongFork)
    }

    /// True where operations have values that need not be integers.
    pub(super) fn has_values(self) -> bool {
        let is_object = matches!(
            self,
            ModelName::Register | ModelName::Set | ModelName::Queue | ModelName::Stack
        );
        is_object || self.has_steps()
    }

    /// True where a map of first values is that of one object, and not of several by their keys.
    pub(super) fn has_named_parts(self) -> bool {
        use ModelName::{Bank, LongFork, OverdraftBank, Registers, UniqueIds};
        matches!(
            self,
            Registers | Bank | OverdraftBank | LongFork | UniqueIds
        )
    }

    /// True where it is judged by an order of all operations.
    pub(super) fn is_object(self) -> bool {
        let is_check = matches!(
            self,
            ModelName::Bank
                | ModelName::LongFork
                | ModelName::OverdraftBank
                | ModelName::TotalQueue
                | ModelName::UniqueIds
        );
        !is_check && !self.is_transactions()
    }
}

impl fmt::Display for ModelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(Self::ALL[*self as usize].0)
    }
}
