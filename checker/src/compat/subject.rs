//! The models of the first interface, which is closed: later ones are in [`ModelName`] alone.

use std::fmt;

use crate::check::ModelName;
use crate::history::Event;
use crate::judge::guess::guess;

/// An object that a file can be judged as; [`ModelName`] has more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Registers with compare-and-set, one or one per key.
    Register,
    /// Strings with append, one per key.
    Kv,
    /// A set, read as a whole.
    Set,
    /// A first-in first-out queue.
    Queue,
    /// A last-in first-out stack.
    Stack,
    /// A counter.
    Counter,
    /// A lock that only its holder may release: [`ModelName::OwnerAwareMutex`].
    Mutex,
    /// A lock that gives a larger token to each holder.
    FencedLock,
    /// Transactions on registers, searched for an order as one object: any values will do.
    Registers,
    /// Transactions that append to lists and read them.
    ListAppend,
    /// Transactions that write registers and read them.
    RwRegister,
}

impl Subject {
    /// All, with the names that a command line takes.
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

    /// What is judged, and by which names of operations it is known, in one line.
    pub fn summary(self) -> &'static str {
        ModelName::from(self).summary()
    }

    /// What these events are of, if it can be told from the names of their operations, and is one
    /// of these.
    pub fn guess<'e>(events: impl Iterator<Item = &'e Event>) -> Option<Subject> {
        Subject::of(guess(events)?)
    }

    /// That of a model, if it has one.
    pub(super) fn of(model: ModelName) -> Option<Subject> {
        if model == ModelName::OwnerAwareMutex {
            return Some(Subject::Mutex);
        }
        let subject = Subject::ALL.get(model as usize);
        subject.map(|(_, subject)| *subject)
    }
}

/// Models have the same order, and later ones come after these.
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
    fn a_subject_is_the_model_of_the_same_name_but_for_the_mutex() {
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
