//! The workloads by their names, and what follows from their specs: for each, for all, and for a
//! request that one of them makes.

use crate::SPECS;
use crate::check::Axis;
use crate::form::{self, RequestForm};
use crate::operation::{Key, Kind};
use crate::request::{Request, misspelt, steps_in};
use crate::spec::{Share, WorkloadSpec};
use crate::window::Windows;
use crate::workload::Workload;
use ordeal_checker::history::Event;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// What a system may do wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A write is acknowledged, and gone at the end.
    LostWrite,
    /// An answer is of some time ago.
    OldAnswer,
    /// The same of the answers that end a run.
    OldLastAnswer,
    /// A write happens a second time, later.
    SecondWrite,
}

/// What each of them asks for, one after another.
fn forms() -> impl Iterator<Item = &'static RequestForm> {
    SPECS.iter().flat_map(|spec| spec.requests)
}

/// The kind of the operation that an event is about, as its form says: but a transaction that only
/// reads changes nothing, and what no workload asks for may change anything.
pub fn kind_of(f: &str, value: &Value) -> Kind {
    if f == "txn" && steps_in(value).all(|(name, _, _)| name == "r") {
        return Kind::Read;
    }
    let form = forms().find(|form| form.f == f);
    form.map_or(Kind::Write, |form| form.kind)
}

/// Whether that result says that there was nothing to take, as of an empty queue: the operation
/// has only read then.
pub fn found_nothing(f: &str, result: &Value) -> bool {
    forms().any(|form| form.f == f && (form.found_nothing)(result))
}

/// What the workload that makes a request says of it.
impl Request {
    /// What an invocation asks, where a workload asks for such a thing.
    pub fn asked(event: &Event) -> Option<Self> {
        let key = event.key.as_ref().map(Key::deserialize);
        let key = key.transpose().ok()?;
        let mut forms = forms();
        let form = forms.find(|form| form.f == event.f && form.has_key == key.is_some())?;
        Some(Request {
            f: form.f,
            key,
            value: event.value.clone(),
            longest: 0,
        })
    }

    /// What it does to its object.
    pub fn kind(&self) -> Kind {
        kind_of(self.f, &self.value)
    }

    /// True where it changes nothing, so that not knowing its outcome does no harm.
    pub fn is_read(&self) -> bool {
        self.kind() == Kind::Read
    }

    /// True where its answer grows with all that was ever written, and so does the time it takes.
    pub fn is_whole_read(&self) -> bool {
        self.form().is_some_and(|form| form.is_whole_read)
    }

    /// True where it takes one element and answers with it, or with `null`: a client that hears no
    /// answer may have looked first, and know which it was.
    pub fn takes_one(&self) -> bool {
        found_nothing(self.f, &Value::Null)
    }

    /// True where its answer may be any text, which stands for no number.
    pub fn is_answered_in_text(&self) -> bool {
        self.form().is_some_and(|form| form.is_any_text)
    }

    /// What is to be known of requests like this.
    fn form(&self) -> Option<&'static RequestForm> {
        let is_its = |form: &&RequestForm| form.f == self.f && form.has_key == self.key.is_some();
        forms().find(is_its)
    }

    /// Whether that can be its result: what it wants, if not. A value that nobody ever wrote is one
    /// all the same; a number that is written as text is the client's own mistake.
    ///
    /// # Errors
    /// If it is none.
    pub fn fits(&self, result: &Value) -> Result<(), String> {
        let Some(form) = self.form() else {
            return Ok(());
        };
        if let Some(wanted) = form.wants
            && !(wanted.is_met)(self, result)
        {
            return Err(wanted.words.to_owned());
        }
        let misspelt = misspelt(result).filter(|_| !form.is_any_text);
        match misspelt {
            Some(value) => Err(format!(
                "{value} stands for a number: write it as one, as 17"
            )),
            None => Ok(()),
        }
    }

    /// Whether a node that serves may say no all the same: because of what is there.
    pub fn may_be_declined(f: &str) -> bool {
        forms().any(|form| form.f == f && form.may_be_declined)
    }
}

/// One of the workloads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkloadName(usize);

impl WorkloadName {
    /// Compare-and-set registers under independent keys.
    pub const REGISTER: WorkloadName = WorkloadName(0);
    /// A set that only grows.
    pub const SET: WorkloadName = WorkloadName(1);
    /// Several at once.
    pub const MIXED: WorkloadName = WorkloadName(SPECS.len() - 1);

    /// All of them, in the order in which they are listed.
    pub fn all() -> impl Iterator<Item = WorkloadName> {
        (0..SPECS.len()).map(WorkloadName)
    }

    pub(crate) fn spec(self) -> &'static WorkloadSpec {
        SPECS[self.0]
    }

    /// Whether it is made of others.
    pub fn is_mix(self) -> bool {
        self == Self::MIXED
    }

    /// The name on the command line and in a plan.
    pub fn as_str(self) -> &'static str {
        self.spec().name
    }

    /// What it does and what it finds, in one line.
    pub fn summary(self) -> String {
        let summary = self.spec().summary;
        if self.is_mix() {
            let [always, served] = [names(self.parts()), names(Self::optional_parts())];
            format!("{summary}: {always}; and {served} where served")
        } else {
            summary.to_owned()
        }
    }

    /// Which requests a target has to serve, in one line.
    pub fn functions(self) -> &'static str {
        self.spec().functions
    }

    /// On which axis its checks find that mistake; nothing where it is none to this workload. What
    /// is made of others finds what they do.
    pub fn finds(self, mistake: Mistake) -> Option<Axis> {
        let axes = &self.spec().detects;
        match mistake {
            Mistake::LostWrite => Some(Axis::Durability),
            Mistake::OldAnswer => axes.old_answer,
            Mistake::OldLastAnswer => axes.old_last_answer,
            Mistake::SecondWrite => axes.second_write,
        }
    }

    /// The workloads that it is always made of, where it is none of its own.
    pub fn parts(self) -> impl Iterator<Item = WorkloadName> {
        let parts = Self::all().filter(|part| matches!(part.spec().share, Share::Always(_)));
        parts.filter(move |_| self.is_mix())
    }

    /// What a mix has besides, where a target serves that.
    fn optional_parts() -> impl Iterator<Item = WorkloadName> {
        Self::all().filter(|part| matches!(part.spec().share, Share::WhereServed(_)))
    }

    /// Whether a target serves it that serves those: it does where it serves all parts.
    pub fn is_served(self, by: &[WorkloadName]) -> bool {
        by.contains(&self) || self.is_mix() && self.parts().all(|part| by.contains(&part))
    }

    /// The first workload that makes all these requests.
    pub fn that_asks<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<WorkloadName> {
        let names = events
            .into_iter()
            .flat_map(|event| form::names(&event.f, event.key.is_some(), &event.value));
        let names: BTreeSet<(String, bool)> = names.collect();
        Self::all().find(|workload| {
            let requests = workload.spec().requests.iter();
            let own: BTreeSet<(String, bool)> = requests.flat_map(RequestForm::names).collect();
            names.is_subset(&own)
        })
    }

    /// The workload, for so many workers.
    pub fn build(self, workers: u32) -> Box<dyn Workload> {
        self.on(Windows::for_workers(workers))
    }

    /// The workload on these keys.
    pub(crate) fn on(self, windows: Windows) -> Box<dyn Workload> {
        (self.spec().build)(windows)
    }

    /// Its place in the list.
    pub(crate) fn place(self) -> u64 {
        self.0 as u64
    }
}

impl fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// There is no workload of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no workload {0:?}; there are: {names}", names = names(WorkloadName::all()))]
pub struct NoWorkload(String);

fn names(of: impl Iterator<Item = WorkloadName>) -> String {
    let names: Vec<&str> = of.map(WorkloadName::as_str).collect();
    names.join(", ")
}

impl FromStr for WorkloadName {
    type Err = NoWorkload;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let mut all = WorkloadName::all();
        let found = all.find(|known| known.as_str() == name);
        found.ok_or_else(|| NoWorkload(name.to_owned()))
    }
}

impl Serialize for WorkloadName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for WorkloadName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        name.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_take_that_finds_nothing_is_told_by_its_result() {
        use serde_json::json;
        for (f, nothing, something) in [
            ("dequeue", json!(null), json!(5)),
            ("drain", json!([]), json!([5])),
            ("release", json!(false), json!(null)),
        ] {
            assert!(found_nothing(f, &nothing) && !found_nothing(f, &something));
            assert_eq!(Request::whole(f, ()).takes_one(), f == "dequeue");
        }
        assert!(!found_nothing("enqueue", &Value::Null));
    }

    #[test]
    fn requests_of_one_name_are_of_one_kind_in_all_workloads() {
        for form in forms().filter(|form| form.f != "txn") {
            assert_eq!(kind_of(form.f, &Value::Null), form.kind, "{}", form.f);
        }
    }
}
