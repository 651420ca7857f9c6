//! Whose event it is: a client's by its number or by its name, or nobody's, as the nemesis is.

use std::collections::BTreeMap;

use serde_json::Value;

use super::refusal::PROCESS;
use crate::history::{EventKind, Process};

/// Who did something, as a file says it.
#[derive(Debug, Default)]
pub(super) enum ClientField {
    /// The file does not say.
    #[default]
    Missing,
    Numbered(u64),
    Named(String),
    /// What stands there is neither.
    Malformed(Value),
}

impl ClientField {
    /// True of what no client does, whatever it is.
    pub(super) fn is_nemesis(&self) -> bool {
        matches!(self, ClientField::Named(name) if is_nemesis(name))
    }
}

/// What all that has no name is done by.
pub(crate) const UNNAMED: &str = "the client";

/// What each thing is done by of which nobody says who it was, nor that it was asked.
const SOMEBODY: &str = "somebody";

/// The clients of a file, so far.
#[derive(Default)]
pub(super) struct ClientNumbers {
    /// Under which number each process goes on that had an unknown outcome.
    aliases: BTreeMap<u64, u64>,
    named: BTreeMap<String, NamedClient>,
    /// By number, from [`Process::NAMED`] on.
    names: Vec<String>,
    /// Somebody has asked something.
    has_asked: bool,
}

struct NamedClient {
    number: u64,
    /// Its last question has no answer yet.
    is_waiting: bool,
}

impl ClientNumbers {
    /// The process that did it; nothing where that is no client. `is_whole` where an answer says
    /// all that was asked: then nobody need have asked before.
    pub(super) fn process(
        &mut self,
        who: ClientField,
        kind: EventKind,
        is_whole: bool,
    ) -> Result<Option<Process>, String> {
        let is_alone = is_whole && !self.has_asked && kind != EventKind::Invoke;
        let number = match who {
            ClientField::Numbered(number) => Some(number),
            ClientField::Named(name) if is_nemesis(&name) => None,
            // As we write whoever the file does not name.
            ClientField::Named(name) if is_alone && name == SOMEBODY => Some(self.number(SOMEBODY)),
            ClientField::Named(name) if is_alone => Some(self.client(&name).number),
            ClientField::Named(name) => self.named(&name, kind, "")?,
            ClientField::Missing if is_alone => Some(self.number(SOMEBODY)),
            ClientField::Missing => self.named("", kind, " without a :process")?,
            ClientField::Malformed(found) => return Err(PROCESS.refuses(Some(&found))),
        };
        self.has_asked |= number.is_some() && kind == EventKind::Invoke;
        Ok(number.map(|number| self.alias(number, kind)))
    }

    /// Gives a process that goes on after an unknown outcome a new number: its own, and in how many
    /// lives it was before ([`Process`] tells them so).
    pub(super) fn alias(&mut self, process: u64, kind: EventKind) -> Process {
        let alias = *self.aliases.get(&process).unwrap_or(&process);
        if kind == EventKind::Info {
            let next = alias.wrapping_add(Process::LIFE);
            self.aliases.insert(process, next);
        }
        Process(alias)
    }

    /// The names of those from [`Process::NAMED`] on.
    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    fn named(&mut self, name: &str, kind: EventKind, of: &str) -> Result<Option<u64>, String> {
        let told = || {
            if name.is_empty() {
                UNNAMED.to_owned()
            } else {
                format!("{name:?}")
            }
        };
        let is_waiting = self.named.get(name).is_some_and(|known| known.is_waiting);
        match (kind, is_waiting) {
            (EventKind::Invoke, true) if name.is_empty() => Err(format!(
                "a second operation{of} while the first is open: nothing tells which of them an \
                 answer is to; give each client a :process"
            )),
            (EventKind::Invoke, true) => Err(format!(
                "{} asks again before its last operation was answered",
                told()
            )),
            // As a nemesis tells what it did.
            (EventKind::Info, false) if !name.is_empty() => Ok(None),
            (EventKind::Ok | EventKind::Fail | EventKind::Info, false) => {
                Err(format!("an answer{of}, of which {} asked nothing", told()))
            }
            (kind, _) => {
                let client = self.client(name);
                client.is_waiting = kind == EventKind::Invoke;
                Ok(Some(client.number))
            }
        }
    }

    /// The client of that name, who has a number from now on.
    fn client(&mut self, name: &str) -> &mut NamedClient {
        if !self.named.contains_key(name) {
            let number = self.number(if name.is_empty() { UNNAMED } else { name });
            let is_waiting = false;
            self.named
                .insert(name.to_owned(), NamedClient { number, is_waiting });
        }
        self.named.get_mut(name).expect("it was put there")
    }

    /// The next number, for whoever is told so.
    fn number(&mut self, told: &str) -> u64 {
        self.names.push(told.to_owned());
        Process::NAMED + self.names.len() as u64 - 1
    }
}

/// `:nemesis`, `nemesis-2`.
pub(super) fn is_nemesis(name: &str) -> bool {
    let beginning = name.get(.."nemesis".len());
    beginning.is_some_and(|beginning| beginning.eq_ignore_ascii_case("nemesis"))
}
