//! The models of the first file-checking API. [`ModelName`] is the successor.

use std::fmt;

use crate::check::ModelName;
use crate::check::guess;
use crate::history::Event;

/// A model that a file can be checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[deprecated(note = "use `check::ModelName`, which has more models")]
pub enum Subject {
    /// A register with compare-and-set.
    Register,
    /// A string with get, put and append.
    Kv,
    /// A set.
    Set,
    /// A first-in first-out queue.
    Queue,
    /// A last-in first-out stack.
    Stack,
    /// A counter.
    Counter,
    /// A lock that only its holder may release: [`ModelName::OwnerAwareMutex`].
    Mutex,
    /// A lock with increasing fencing tokens.
    FencedLock,
    /// Transactions on registers, checked as one object. Values may be written more than once.
    Registers,
    /// Transactions that append to lists and read them.
    ListAppend,
    /// Transactions that write registers and read them.
    RwRegister,
}

impl Subject {
    /// All subjects, with their command-line names.
    pub const ALL: [(&'static str, Subject); 11] = [
        ("register", Subject::Register),
        ("kv", Subject::Kv),
        ("set", Subject::Set),
        ("queue", Subject::Queue),
        ("stack", Subject::Stack),
        ("counter", Subject::Counter),
        ("mutex", Subject::Mutex),
        ("fenced-lock", Subject::FencedLock),
        ("registers", Subject::Registers),
        ("list-append", Subject::ListAppend),
        ("rw-register", Subject::RwRegister),
    ];

    /// Returns a one-line description of the model and its functions.
    pub fn summary(self) -> &'static str {
        ModelName::from(self).summary()
    }

    /// Detects the model of `events`. Returns `None` if it is ambiguous or not a subject.
    pub fn guess<'e>(events: impl Iterator<Item = &'e Event>) -> Option<Subject> {
        Subject::of(guess(events)?)
    }

    /// Returns the subject that corresponds to `model`, if there is one.
    pub(super) fn of(model: ModelName) -> Option<Subject> {
        if model == ModelName::OwnerAwareMutex {
            return Some(Subject::Mutex);
        }
        let subject = Subject::ALL.get(model as usize);
        subject.map(|(_, subject)| *subject)
    }
}

/// Relies on `ModelName` starting with the same variants as `Subject`, in the same order.
impl From<Subject> for ModelName {
    fn from(subject: Subject) -> Self {
        match subject {
            Subject::Mutex => ModelName::OwnerAwareMutex,
            _ => ModelName::ALL[subject as usize].1,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Subject::ALL[*self as usize].0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_map_to_equally_named_models_except_mutex() {
        for (name, subject) in Subject::ALL {
            let model = ModelName::from(subject);
            let is_same = format!("{subject:?} {name}") == format!("{model:?} {model}");
            assert_eq!(is_same, subject != Subject::Mutex, "{name}");
            assert_eq!(subject.to_string(), name);
            assert_eq!(Subject::of(model), Some(subject));
        }
        assert_eq!(Subject::of(ModelName::VersionedRegister), None);
    }
}
