//! Looks up workloads by name, and the properties of a request in the spec of its workload.

use crate::SPECS;
use crate::check::Axis;
use crate::form::{self, RequestForm};
use crate::operation::{Key, Kind};
use crate::request::{Request, find_malformed_number, steps_in};
use crate::spec::{Share, WorkloadSpec};
use crate::window::Windows;
use crate::workload::Workload;
use ordeal_checker::history::Event;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::aliases::{Mistake, NoWorkload};
#[doc(hidden)]
pub use crate::declined::is_declined_code;

/// A class of incorrect system behavior that a workload may detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misbehavior {
    /// An acknowledged write is missing at the end of the run.
    LostWrite,
    /// A response reflects an outdated state.
    OldAnswer,
    /// A response in the final phase reflects an outdated state.
    OldLastAnswer,
    /// A write is applied a second time, after it was acknowledged.
    SecondWrite,
}

/// Returns the request forms of all workloads.
fn forms() -> impl Iterator<Item = &'static RequestForm> {
    SPECS.iter().flat_map(|spec| spec.requests)
}

/// Returns whether the operation `f` with the argument `value` is a read or a write.
///
/// A transaction is a read if all of its steps are reads. An unknown operation counts as a write.
pub fn kind_of(f: &str, value: &Value) -> Kind {
    if f == "txn" && steps_in(value).all(|(name, _, _)| name == "r") {
        return Kind::Read;
    }
    let form = forms().find(|form| form.f == f);
    form.map_or(Kind::Write, |form| form.kind)
}

/// Returns true if `result` means that the operation `f` found nothing to remove, as when dequeuing
/// from an empty queue. Such an operation changed nothing.
pub fn found_nothing(f: &str, result: &Value) -> bool {
    forms().any(|form| form.f == f && (form.found_nothing)(result))
}

/// Returns true if the operation `f` with the argument `value` has certainly changed the data,
/// given that it returned `result`. A `cas` that returned false has not, and a `delete` may have
/// met an absent key.
#[doc(hidden)]
pub fn has_changed(f: &str, value: &Value, result: &Value) -> bool {
    let form = forms().find(|form| form.f == f);
    let proves_change = form.and_then(|form| form.proves_change);

    kind_of(f, value) == Kind::Write
        && !found_nothing(f, result)
        && proves_change.is_none_or(|is_proof| is_proof(result))
}

/// Returns true if `request` is a write that often succeeds without changing anything. Its workload
/// also has writes that always change something.
#[doc(hidden)]
pub fn is_conditional(request: &Request) -> bool {
    let proves_change = request.form().and_then(|form| form.proves_change);
    proves_change.is_some() || request.takes_one()
}

impl Request {
    /// Reconstructs the request of an invocation. Returns `None` if no workload sends such
    /// requests.
    pub fn from_invocation(event: &Event) -> Option<Self> {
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

    /// Returns whether this request is a read or a write.
    pub fn kind(&self) -> Kind {
        kind_of(self.f, &self.value)
    }

    /// Returns true if the request changes nothing, so that an indeterminate outcome is harmless.
    pub fn is_read(&self) -> bool {
        self.kind() == Kind::Read
    }

    /// Returns true if the response, and hence the latency, grows with the total amount of data
    /// written.
    pub fn is_full_read(&self) -> bool {
        self.form().is_some_and(|form| form.is_full_read)
    }

    /// Returns true if the request removes one element and returns it, or null if there is none. A
    /// client that peeked first may know the element even if the outcome is indeterminate.
    pub fn takes_one(&self) -> bool {
        found_nothing(self.f, &Value::Null)
    }

    /// Returns true if the result may be an arbitrary string, which must not be decoded as a
    /// number.
    pub fn returns_text(&self) -> bool {
        self.form().is_some_and(|form| form.allows_text)
    }

    fn form(&self) -> Option<&'static RequestForm> {
        let matches = |form: &&RequestForm| form.f == self.f && form.has_key == self.key.is_some();
        forms().find(matches)
    }

    /// Checks that `result` has the right shape for this request.
    ///
    /// A value that no client wrote is accepted here, because it is evidence for the checker. A
    /// number encoded as a string or a float is rejected, because it indicates a bug in the client.
    ///
    /// # Errors
    /// If `result` has the wrong shape. The message describes the expected one.
    pub fn validate_result(&self, result: &Value) -> Result<(), String> {
        let Some(form) = self.form() else {
            return Ok(());
        };
        if let Some(rule) = form.requires
            && !(rule.is_met)(self, result)
        {
            return Err(rule.message.to_owned());
        }
        let malformed = find_malformed_number(result).filter(|_| !form.allows_text);
        match malformed {
            Some(value) => Err(format!(
                "numbers must be JSON integers, such as 17, got {value}"
            )),
            None => Ok(()),
        }
    }

    /// Returns true if a healthy node may fail the operation `f` because of the current state, for
    /// example a transfer with insufficient funds.
    pub fn may_be_declined(f: &str) -> bool {
        forms().any(|form| form.f == f && form.may_be_declined)
    }
}

/// The name of a built-in workload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkloadName(usize);

impl WorkloadName {
    /// The `register` workload: compare-and-set registers under independent keys.
    pub const REGISTER: WorkloadName = WorkloadName(0);
    /// The `set` workload: a grow-only set.
    pub const SET: WorkloadName = WorkloadName(1);
    /// The `mixed` workload, which runs several workloads concurrently.
    pub const MIXED: WorkloadName = WorkloadName(SPECS.len() - 1);
    /// The name that a plan gives to a workload of the user's own, which the harness implements.
    /// It is not among [`WorkloadName::all`], and does not parse.
    #[doc(hidden)]
    pub const CUSTOM: WorkloadName = WorkloadName(SPECS.len());

    /// Returns all workloads, in the order in which the documentation lists them.
    pub fn all() -> impl Iterator<Item = WorkloadName> {
        (0..SPECS.len()).map(WorkloadName)
    }

    pub(crate) fn spec(self) -> &'static WorkloadSpec {
        /// Like a mix, a custom workload has no requests or checks that are known in advance.
        const CUSTOM: WorkloadSpec = WorkloadSpec {
            name: "custom",
            summary: "programs that a workload file names",
            ..crate::mixed::SPEC
        };
        SPECS.get(self.0).copied().unwrap_or(&CUSTOM)
    }

    /// Returns true for [`WorkloadName::MIXED`].
    pub fn is_mix(self) -> bool {
        self == Self::MIXED
    }

    /// Returns the name as it is written on the command line and in plans.
    pub fn as_str(self) -> &'static str {
        self.spec().name
    }

    /// Returns a one-line description of the workload and its checks.
    pub fn summary(self) -> String {
        let summary = self.spec().summary;
        if self.is_mix() {
            let [always, served] = [names(self.parts()), names(Self::optional_parts())];
            format!("{summary}: {always}; also {served} if the target supports them")
        } else {
            summary.to_owned()
        }
    }

    /// Returns a one-line list of the operations that a target must support.
    pub fn functions(self) -> &'static str {
        self.spec().functions
    }

    /// Returns the category of the check that detects `misbehavior`, or `None` if this workload
    /// permits or cannot observe it. The mixed workload detects everything that its components do.
    pub fn detects(self, misbehavior: Misbehavior) -> Option<Axis> {
        let axes = &self.spec().detects;
        match misbehavior {
            Misbehavior::LostWrite => Some(Axis::Durability),
            Misbehavior::OldAnswer => axes.stale_response,
            Misbehavior::OldLastAnswer => axes.stale_final_response,
            Misbehavior::SecondWrite => axes.repeated_write,
        }
    }

    /// Returns the mandatory components of the mixed workload, or nothing for any other workload.
    pub fn parts(self) -> impl Iterator<Item = WorkloadName> {
        let parts = Self::all().filter(|part| matches!(part.spec().share, Share::Always(_)));
        parts.filter(move |_| self.is_mix())
    }

    /// Returns the components that the mixed workload includes only if the target supports them.
    fn optional_parts() -> impl Iterator<Item = WorkloadName> {
        Self::all().filter(|part| matches!(part.spec().share, Share::Optional(_)))
    }

    /// Returns true if a target that supports the workloads `by` can run this one. The mixed
    /// workload requires all of its mandatory components.
    pub fn is_served(self, by: &[WorkloadName]) -> bool {
        by.contains(&self) || self.is_mix() && self.parts().all(|part| by.contains(&part))
    }

    /// Returns the first workload whose operations include all of those in `events`.
    pub fn infer<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<WorkloadName> {
        let names = events
            .into_iter()
            .flat_map(|event| form::signatures(&event.f, event.key.is_some(), &event.value));
        let names: BTreeSet<(String, bool)> = names.collect();
        Self::all().find(|workload| {
            let requests = workload.spec().requests.iter();
            let own: BTreeSet<(String, bool)> =
                requests.flat_map(RequestForm::signatures).collect();
            names.is_subset(&own)
        })
    }

    /// Creates the workload for `workers` concurrent workers.
    pub fn build(self, workers: u32) -> Box<dyn Workload> {
        self.on(Windows::for_workers(workers))
    }

    /// Creates the workload with the key usage that `windows` describes.
    pub(crate) fn on(self, windows: Windows) -> Box<dyn Workload> {
        (self.spec().build)(windows)
    }

    /// Returns the position of this workload in [`WorkloadName::all`].
    pub(crate) fn index(self) -> u64 {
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

/// The error for parsing an unknown workload name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown workload {0:?}; expected one of: {names}", names = names(WorkloadName::all()))]
pub struct ParseWorkloadError(String);

fn names(of: impl Iterator<Item = WorkloadName>) -> String {
    let names: Vec<&str> = of.map(WorkloadName::as_str).collect();
    names.join(", ")
}

impl FromStr for WorkloadName {
    type Err = ParseWorkloadError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let mut all = WorkloadName::all();
        let found = all.find(|known| known.as_str() == name);
        found.ok_or_else(|| ParseWorkloadError(name.to_owned()))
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
    fn empty_removal_is_recognized_by_its_result() {
        use serde_json::json;
        for (f, nothing, something) in [
            ("dequeue", json!(null), json!(5)),
            ("drain", json!([]), json!([5])),
            ("release", json!(false), json!(null)),
        ] {
            assert!(found_nothing(f, &nothing) && !found_nothing(f, &something));
            assert_eq!(Request::keyless(f, ()).takes_one(), f == "dequeue");
        }
        assert!(!found_nothing("enqueue", &Value::Null));
    }

    #[test]
    fn only_some_results_prove_a_change() {
        use serde_json::json;
        for (f, result, expected) in [
            ("write", json!(null), true),
            ("read", json!(5), false),
            ("cas", json!(true), true),
            ("cas", json!(false), false),
            ("delete", json!(null), false),
            ("dequeue", json!(5), true),
            ("dequeue", json!(null), false),
            ("release", json!(false), false),
            ("commit", json!(null), false),
        ] {
            let actual = has_changed(f, &Value::Null, &result);
            assert_eq!(actual, expected, "{f} returned {result}");
        }
    }

    #[test]
    fn operation_name_determines_kind_across_workloads() {
        for form in forms().filter(|form| form.f != "txn") {
            assert_eq!(kind_of(form.f, &Value::Null), form.kind, "{}", form.f);
        }
    }

    #[test]
    fn results_of_the_wrong_shape_are_rejected() {
        let mut lines = BTreeSet::new();
        for form in forms().filter(|form| form.requires.is_some()) {
            let request = Request {
                key: form.has_key.then_some(Key(3)),
                ..Request::keyless(
                    form.f,
                    serde_json::from_str::<Value>(form.argument).unwrap(),
                )
            };
            let results = [Value::from("x"), Value::Null];
            let error = results
                .iter()
                .find_map(|result| request.validate_result(result).err());
            lines.insert(format!("{} => {}", form.f, error.unwrap()));
        }
        let error = Request::keyless("dequeue", ()).validate_result(&"17".into());
        lines.insert(format!("dequeue => {}", error.unwrap_err()));
        insta::assert_snapshot!(Vec::from_iter(lines).join("\n"));
    }
}
