//! Known findings: the entries of a `known.toml`, and the findings that each of them covers.
//!
//! An *entry* describes a bug that the user has accepted, so that it no longer fails a run. It
//! *covers* an occurrence of a violation if their *symptoms*, the kind and the message, are equal
//! and its other keys match too. A *candidate* is a fault that was in effect when the violation
//! came about.

mod date;
mod file;
mod occurrence;
mod proposal;
mod side_effects;

pub(crate) use date::Date;
pub(crate) use file::{KNOWN_FILE, KnownFile};
pub(crate) use occurrence::Occurrence;
pub(crate) use proposal::{Observed, propose};
pub(crate) use side_effects::side_effects;

#[cfg(test)]
use crate::config::schema::generation as schema;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::signature::{Signature, former_identifying_part, identifying_part};
use crate::finding::traits::Responder;
use ordeal_nemesis::internal::FaultKind;
use ordeal_nemesis::process::internal::split_function;
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The value of `cause` that covers findings without a candidate fault.
const NO_CAUSE: &str = "none";

/// The similarity, from 0 to 1, at which a report points out that an entry's message nearly matches
/// that of a finding.
const SIMILARITY_MIN: f64 = 0.6;

/// One `[[finding]]` table. A key that is absent does not narrow the entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct KnownEntry {
    /// The kind of anomaly, as the verdict names it.
    pub(crate) kind: AnomalyKind,
    /// The name of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target: Option<String>,
    /// The finding's whole message. Numbers in it match any number, and `*` matches any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// The masked end of the log of a crash, which must be the same line by line. It is empty for a
    /// crash that its message identifies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) log_end: Option<String>,
    /// The workloads, one of which must have found it.
    #[serde(default, deserialize_with = "one_or_more")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "schema::OneOrMore<String>"))]
    pub(crate) workload: Vec<String>,
    /// The classes of faults, one of which must be its cause, or a candidate if it has none.
    #[serde(default, deserialize_with = "one_or_more")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "schema::OneOrMore<schema::Cause>"))]
    pub(crate) cause: Vec<String>,
    /// The type of the write that was lost or duplicated, or else of the illegal result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operation: Option<String>,
    /// The role of the node that answered that operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) answered_by: Option<Responder>,
    /// Whether a node must have answered one of the operations while cut off from a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cut_off: Option<bool>,
    /// A regular expression for a line that a node must have printed around the finding's time,
    /// or that the process which answered has printed at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) log: Option<String>,
    /// Whether the entry also covers the side effects of its kind, in a run that has the
    /// finding itself. That includes objects which the finding has not damaged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) side_effects: bool,
    /// The reason why the finding is accepted.
    pub(crate) reason: String,
    /// The address of the bug report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) link: Option<String>,
    /// The last day on which the entry applies, in UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires: Option<Date>,
}

fn one_or_more<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a name or a list of names")]
    enum Names {
        One(String),
        More(Vec<String>),
    }
    match Names::deserialize(from)? {
        Names::One(name) => Ok(vec![name]),
        Names::More(names) if names.is_empty() => Err(serde::de::Error::custom(
            "the list is empty; add a name, or remove the key to cover all",
        )),
        Names::More(names) => Ok(names),
    }
}

/// The targets and workloads that are built in, or that the command uses.
#[derive(Default)]
pub(crate) struct ValidNames {
    pub(crate) targets: BTreeSet<String>,
    pub(crate) workloads: BTreeSet<String>,
}

/// A function that returns true if a node printed a line that matches a pattern, near an
/// occurrence.
pub(crate) type LogSearch<'a> = &'a dyn Fn(&str, &Occurrence) -> bool;

impl KnownEntry {
    /// Returns an entry that covers every finding of `kind`.
    pub(crate) fn new(kind: AnomalyKind, reason: &str) -> Self {
        KnownEntry {
            kind,
            target: None,
            message: None,
            log_end: None,
            workload: Vec::new(),
            cause: Vec::new(),
            operation: None,
            answered_by: None,
            cut_off: None,
            log: None,
            side_effects: false,
            reason: reason.to_owned(),
            link: None,
            expires: None,
        }
    }

    /// Returns true if the entry is about `target`, and has not expired before `today`.
    pub(crate) fn applies(&self, target: &str, today: &Date) -> bool {
        self.is_about(target) && !self.has_expired(today)
    }

    pub(crate) fn is_about(&self, target: &str) -> bool {
        self.target.as_deref().is_none_or(|own| own == target)
    }

    pub(crate) fn has_expired(&self, today: &Date) -> bool {
        self.expires.as_ref().is_some_and(|last| last < today)
    }

    pub(crate) fn covers(&self, occurrence: &Occurrence, search: LogSearch<'_>) -> bool {
        self.has_symptom(&occurrence.signature) && self.difference(occurrence, search).is_none()
    }

    /// Returns true if `occurrence` may be an effect of another finding that the entry covers.
    ///
    /// The final reads cannot detect a write that was lost and then overwritten. It shows only as
    /// the anomaly that its absence caused in between. A loss needs a fault, so an anomaly without
    /// a candidate fault counts as another bug.
    pub(crate) fn covers_as_effect(&self, occurrence: &Occurrence, search: LogSearch<'_>) -> bool {
        let is_loss = self.kind == AnomalyKind::LostWrite
            && occurrence.fits_loss
            && !occurrence.fault_classes.is_empty();
        let is_side_effect =
            self.side_effects && side_effects(&self.kind).contains(&occurrence.signature.kind);
        (is_loss || is_side_effect) && self.difference(occurrence, search).is_none()
    }

    /// Names the key that keeps the entry from covering `occurrence`, if it nearly does.
    pub(crate) fn near_miss(
        &self,
        occurrence: &Occurrence,
        search: LogSearch<'_>,
    ) -> Option<String> {
        let signature = &occurrence.signature;
        let difference = if self.has_symptom(signature) {
            self.difference(occurrence, search)?
        } else if self.kind != signature.kind {
            return None;
        } else if self.has_message(signature) {
            self.log_end_difference(signature)?
        } else {
            near_message(self.message.as_ref()?, signature.message.as_deref())?
        };
        Some(format!("the entry {:?} {difference}", self.reason))
    }

    /// Describes the first key, besides the kind and the message, that `occurrence` does not match.
    fn difference(&self, occurrence: &Occurrence, search: LogSearch<'_>) -> Option<String> {
        let Occurrence {
            signature, traits, ..
        } = occurrence;
        let mut causes = occurrence.fault_classes.clone();
        if causes.is_empty() {
            causes.push(NO_CAUSE.to_owned());
        }
        // A node counts as cut off only if that was proved. Older verdicts do not record it.
        let is_cut_off = traits.cut_off == Some(true);

        // Each row has a key, the values that the entry allows, and those of the occurrence.
        let keys = [
            (
                "workload",
                self.workload.clone(),
                names(&signature.workload),
            ),
            (
                "operation",
                names(&self.operation),
                names(&traits.operation),
            ),
            (
                "answered_by",
                names(self.answered_by),
                names(traits.answered_by),
            ),
            ("cut_off", names(self.cut_off), names([is_cut_off])),
            ("cause", self.cause.clone(), causes),
        ];
        for (key, allowed, actual) in keys {
            if !allowed.is_empty() && !actual.iter().any(|value| allowed.contains(value)) {
                let actual = if actual.is_empty() {
                    "none".to_owned()
                } else {
                    actual.join(", ")
                };
                let allowed = allowed.join(" or ");
                return Some(format!(
                    "has `{key}` {allowed}, but the finding has {actual}"
                ));
            }
        }

        let pattern = self.log.as_ref()?;
        (!search(pattern, occurrence))
            .then(|| format!("has `log` {pattern:?}, but no line near the finding matches it"))
    }

    /// Returns true if the entry has a key that only a finding in the history can match.
    pub(crate) fn needs_operations(&self) -> bool {
        let has_trait =
            self.operation.is_some() || self.answered_by.is_some() || self.cut_off.is_some();
        has_trait || !self.workload.is_empty()
    }

    /// Returns true if the kind, the message and the log's end of `signature` are the entry's.
    /// During a run, nothing else is known of a finding yet.
    pub(crate) fn has_symptom(&self, signature: &Signature) -> bool {
        let is_exact = self.has_message(signature) && self.log_end_difference(signature).is_none();
        self.kind == signature.kind && (is_exact || self.has_released_message(signature))
    }

    /// Returns true if the entry has no message, or one that matches that of `signature`.
    fn has_message(&self, signature: &Signature) -> bool {
        let message = signature.message.as_deref().unwrap_or_default();
        (self.message.iter()).all(|pattern| matches_wildcards(message, &identifying_part(pattern)))
    }

    /// Describes the first line in which the entry's `log_end`, if it has one, differs from that of
    /// `signature`.
    fn log_end_difference(&self, signature: &Signature) -> Option<String> {
        let own = self.log_end.as_deref()?.trim().lines().map(str::trim);
        let actual = signature.log_end.as_deref().unwrap_or_default().lines();

        // An empty line marks the end of each.
        let mut pairs = own.chain([""]).zip(actual.map(str::trim).chain([""]));
        let (own, actual) = pairs.find(|(own, actual)| own != actual)?;
        Some(format!(
            "has {own:?} in `log_end`, but the finding has {actual:?}"
        ))
    }

    /// Returns true if the entry has the message that a release gave the finding, so that old
    /// entries keep working. No release wrote `log_end`, and version 0.1.1 named no function.
    fn has_released_message(&self, signature: &Signature) -> bool {
        let (Some(pattern), None) = (&self.message, &self.log_end) else {
            return false;
        };
        let remarks = &signature.remarks;
        let is_previous = |text: &String| matches_wildcards(text, &identifying_part(pattern));
        let is_former = |text: &String| {
            split_function(pattern).1.is_none()
                && matches_wildcards(text, &former_identifying_part(pattern))
        };
        remarks.previous_message.iter().any(is_previous)
            || remarks.former_message.iter().any(is_former)
    }

    /// Says how to narrow the entry, if it covers `signature` only by a less exact message, or
    /// lacks the end of its log. A message with a wildcard is broad on purpose.
    pub(crate) fn narrowing(&self, signature: &Signature) -> Option<String> {
        let old = self.message.as_ref()?;
        let lacks_log_end =
            signature.log_end.is_some() && self.log_end.is_none() && !old.contains('*');
        if !self.has_symptom(signature) || (self.has_message(signature) && !lacks_log_end) {
            return None;
        }

        let quoted = |text: &str| serde_json::Value::from(text);
        let mut keys = format!("message = {}", quoted(signature.message.as_ref()?));
        if self.kind == AnomalyKind::Crash {
            let log_end = signature.log_end.as_deref().unwrap_or_default();
            keys += &format!(" and log_end = {}", quoted(log_end));
        }
        Some(format!(
            "the entry with the message {old:?} may hide other bugs; to narrow it, set {keys}"
        ))
    }

    /// Describes the findings that the entry covers: `every stale read in register`.
    pub(crate) fn scope(&self) -> String {
        let mut text = if self.kind.is_negated_property() {
            format!("every history that is {}", self.kind)
        } else {
            format!("every {}", self.kind)
        };

        if let Some(message) = &self.message {
            text += &format!(" with the message {message:?}");
        }
        if self.log_end.as_ref().is_some_and(|end| !end.is_empty()) {
            text += " and the same end of the log";
        }
        if let Some(operation) = &self.operation {
            text += &format!(" of type {operation}");
        }
        if let Some(role) = &self.answered_by {
            text += &format!(" that a {role} answered");
        }
        if !self.workload.is_empty() {
            text += &format!(" in {}", self.workload.join(" or "));
        }
        if !self.cause.is_empty() {
            text += &format!(" after {}", self.cause.join(" or "));
        }
        if let Some(pattern) = &self.log {
            text += &format!(" near a log line that matches {pattern:?}");
        }
        match self.cut_off {
            Some(true) => text += " in which a cut-off node answered",
            Some(false) => text += " in which no cut-off node answered",
            None => {}
        }
        text
    }

    /// Returns the reasons why the entry covers less than its author seems to expect.
    fn doubts(&self, names: &ValidNames, today: &Date) -> Vec<String> {
        let mut doubts = Vec::new();
        if let Some(last_day) = self.expires.as_ref().filter(|_| self.has_expired(today)) {
            let scope = self.scope();
            doubts.push(format!("the entry for {scope} expired after {last_day}"));
        }

        // Any other kind may be that of a custom workload.
        if let Some(meant) = self.kind.correction() {
            let name = self.kind.to_string();
            doubts.push(format!(
                "{name:?} is not a built-in kind; did you mean {meant:?}?"
            ));
        }

        if self.kind.to_string().trim().is_empty() || self.operation.as_deref() == Some("") {
            doubts.push("`kind` or `operation` is empty, so the entry covers nothing".to_owned());
        }

        for name in &self.workload {
            if name.parse().is_ok_and(WorkloadName::is_mix) {
                doubts.push(format!(
                    "{name:?} covers nothing; name the components of that mix"
                ));
            } else if !names.workloads.contains(name) {
                doubts.push(format!("{name:?} is no workload; `ordeal list` names them"));
            }
        }
        if self.log_end.is_some() && self.kind != AnomalyKind::Crash {
            doubts.push("only a crash has a `log_end`, so the entry covers nothing".to_owned());
        }
        if self.kind.is_about_nodes() && self.needs_operations() {
            doubts.push(format!(
                "a finding of the kind \"{}\" has no `workload`, `operation`, `answered_by` or \
                 `cut_off`, so the entry covers nothing; remove those keys",
                self.kind
            ));
        }
        doubts
    }

    /// Rejects an entry without a reason, or with an invalid value.
    fn check(&self) -> Result<(), String> {
        if self.reason.trim().is_empty() {
            return Err("the reason is empty; say why the finding is accepted".to_owned());
        }
        for (key, text) in [("message", &self.message), ("log", &self.log)] {
            if text.as_ref().is_some_and(|text| text.trim().is_empty()) {
                return Err(format!("`{key}` is empty, and so matches all; remove it"));
            }
        }
        if let Some(pattern) = &self.log {
            regex_lite::Regex::new(pattern)
                .map_err(|error| format!("invalid log pattern {pattern:?}: {error}"))?;
        }
        for cause in self.cause.iter().filter(|cause| *cause != NO_CAUSE) {
            serde_json::from_value::<FaultKind>(cause.as_str().into())
                .map_err(|error| format!("invalid cause: {error}, or `{NO_CAUSE}`"))?;
        }
        Ok(())
    }
}

fn names<T: ToString>(values: impl IntoIterator<Item = T>) -> Vec<String> {
    values.into_iter().map(|value| value.to_string()).collect()
}

/// Describes how `pattern` fails to match `message`, unless the two have little in common.
fn near_message(pattern: &str, message: Option<&str>) -> Option<String> {
    let Some(message) = message else {
        return Some("has a `message`, but this kind of finding has none".to_owned());
    };

    let masked = identifying_part(pattern);
    let is_part = matches_wildcards(message, &format!("*{masked}*"));
    let is_regex = regex_lite::Regex::new(pattern).is_ok_and(|regex| regex.is_match(message));
    let is_similar = strsim::normalized_levenshtein(&masked, message) >= SIMILARITY_MIN;
    (is_part || is_regex || is_similar).then(|| {
        format!(
            "has `message` {pattern:?}, which must match the whole message {message:?}; `*` \
             matches any text"
        )
    })
}

/// Returns true if `text` is `pattern`, in which each `*` matches any text.
fn matches_wildcards(text: &str, pattern: &str) -> bool {
    let literals = Vec::from_iter(pattern.split('*').map(regex_lite::escape));
    let whole = regex_lite::Regex::new(&format!("^{}$", literals.join(".*")));
    whole.is_ok_and(|whole| whole.is_match(text))
}

/// Displays the reason, the link and the expiry date.
impl fmt::Display for KnownEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        if let Some(link) = &self.link {
            write!(f, ", {link}")?;
        }
        if let Some(date) = &self.expires {
            write!(f, ", until {date}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::json;

    fn entry(keys: &str) -> KnownEntry {
        toml::from_str(&format!("reason = 'r'\n{}", keys.replace("; ", "\n"))).unwrap()
    }

    #[test]
    fn every_key_narrows_an_entry_and_is_named_if_it_differs() {
        let stale = Occurrence {
            traits: parse(
                json!({ "operation": "read", "answered_by": "leader", "cut_off": false }),
            ),
            fault_classes: vec!["clock".into(), "pause".into()],
            ..Occurrence::at(
                parse(json!({ "kind": "stale read", "workload": "set" })),
                None,
            )
        };
        let has_line = |pattern: &str, _: &Occurrence| pattern == "printed";
        let judge = |keys: &str| {
            let entry = entry(keys);
            (
                entry.covers(&stale, &has_line),
                entry.near_miss(&stale, &has_line),
            )
        };

        let all = "workload = 'set'; cause = ['kill', 'pause']; log = 'printed'; \
                   operation = 'read'; answered_by = 'leader'; cut_off = false";
        for keys in ["", all] {
            assert_eq!(judge(&format!("kind = 'stale read'; {keys}")), (true, None));
        }
        assert_eq!(judge("kind = 'lost write'"), (false, None));

        for (key, value) in [
            ("workload", "register"),
            ("operation", "cas"),
            ("answered_by", "follower"),
            ("cause", "none"),
            ("log", "absent"),
            ("message", "x"),
            ("cut_off", "true"),
        ] {
            let quote = if key == "cut_off" { "" } else { "'" };
            let (is_covered, near_miss) = judge(&format!(
                "kind = 'stale read'; {key} = {quote}{value}{quote}"
            ));
            assert!(
                !is_covered && near_miss.unwrap().contains(&format!("`{key}`")),
                "{key}"
            );
        }
    }

    #[test]
    fn lost_write_covers_only_anomalies_whose_write_has_vanished() {
        let covers = |keys: &str, fits_loss, faults: &[&str]| {
            let skew = Occurrence {
                fits_loss,
                fault_classes: names(faults),
                ..Occurrence::at(Signature::of_kind(AnomalyKind::WriteSkew), None)
            };
            entry(keys).covers_as_effect(&skew, &|_, _| true)
        };
        let (loss, kill) = ("kind = 'lost write'", &["kill"][..]);

        assert!(covers(loss, true, kill));
        assert!(covers(&format!("{loss}; cut_off = false"), true, kill));
        assert!(!covers(&format!("{loss}; cut_off = true"), true, kill));
        assert!(!covers(loss, false, kill));
        assert!(!covers(loss, true, &[]));
        assert!(!covers("kind = 'stale read'", true, kill));
    }

    #[test]
    fn only_a_similar_message_is_a_near_miss() {
        let message = Some("fatal: the log has a gap at #");
        for pattern in ["has a gap", "log .* gap", "fatal: the log has a hole at 5"] {
            assert!(near_message(pattern, message).is_some(), "{pattern}");
        }
        assert_eq!(near_message("out of memory", message), None);
    }

    #[test]
    fn message_matches_as_a_whole_and_with_other_numbers() {
        let crash = Signature::with_message(AnomalyKind::Crash, "log.rs:3: entry 9 is not there");
        let covers =
            |part| entry(&format!("kind = 'crash'; message = '{part}'")).has_symptom(&crash);
        assert!(covers("log.rs:4: entry # is not there") && covers("*entry 12 is not*"));
        assert!(!covers("entry 9 is not there") && !covers("log.rs:3: entry 9 is not"));
        assert!(!covers("*entry 9 is corrupt"));
    }

    /// Returns the signature of a process that exits with `status` after it has printed `log`.
    fn crash(status: &str, log: &str) -> Signature {
        let tail = Vec::from_iter(log.lines());
        let panic = ordeal_nemesis::process::internal::last_panic(log);
        let exit =
            json!({ "node": "n1", "pid": 9, "status": status, "panic": panic, "log_tail": tail });
        Signature::of_crash(&parse(exit))
    }

    fn entry_with(message: &str) -> KnownEntry {
        KnownEntry {
            message: Some(message.to_owned()),
            ..KnownEntry::new(AnomalyKind::Crash, "r")
        }
    }

    /// Returns the entry that `accept` writes for `signature`.
    fn entry_for(signature: &Signature) -> KnownEntry {
        KnownEntry {
            log_end: signature.log_end.clone(),
            ..entry_with(signature.message.as_ref().unwrap())
        }
    }

    #[test]
    fn entry_for_an_unknown_report_needs_the_same_end_of_the_log() {
        let giving_up = |reason| crash("exit status: 1", &format!("{reason}\n*** fatal ***\n"));
        let entry = entry_for(&giving_up("gap at 7"));
        assert!(entry.has_symptom(&giving_up("gap at 12")));

        let other = Occurrence::at(giving_up("bad term"), None);
        assert!(!entry.covers(&other, &|_, _| true));
        let near_miss = entry.near_miss(&other, &|_, _| true).unwrap();
        assert!(near_miss.contains("gap at #") && near_miss.contains("bad term"));
    }

    #[test]
    fn entry_of_the_previous_release_still_matches() {
        let thread = "Exception in thread \"gc\" kv.Stop\n\tat kv.Gc.run(Gc.java:3)\n";
        let survived = format!("{thread}{}fatal: gap\n", "serving\n".repeat(30));
        for (log, old) in [
            ("gap at 7\nfatal: giving up\n", "fatal: giving up"),
            (
                &survived,
                "Exception in thread \"gc\" kv.Stop [in kv.Gc.run]",
            ),
        ] {
            let crash = crash("exit status: 1", log);
            let advice = entry_with(old).narrowing(&crash).expect(old);
            assert!(advice.contains("log_end = "), "{advice}");
        }
    }

    #[test]
    fn invariant_ignores_case_and_gets_a_hint_if_misspelled() {
        let doubts = |kind: &str| {
            let entry = entry(&format!("kind = '{kind}'"));
            entry.doubts(&ValidNames::default(), &Date::today())
        };
        let violation = Signature::of_kind(AnomalyKind::named("two_leaders_in_a_term"));
        assert!(entry("kind = 'Two Leaders in a term'").has_symptom(&violation));
        assert!(doubts("Two Leaders in a term").is_empty() && doubts("my own kind").is_empty());
        assert!(doubts("two leaders in a trem")[0].contains("\"two leaders in a term\""));
    }

    #[test]
    fn older_entry_still_matches_and_is_told_how_to_narrow() {
        let go = "panic: nil\n\ngoroutine 1 [running]:\nmain.NAME()\n\t./a.go:5\n";
        let long = go.replace("nil", &"nil ".repeat(99));
        let redis = "=== REDIS BUG REPORT START\n7:M # ==> a.c:5 'NAME' is not true\n\
                     === REDIS BUG REPORT END\n  Suspect RAM error?\n";
        let segfault = "*** SIGSEGV (@0x0) received by PID 7\n    @ 0x55 NAME()\n";
        let colored = "fatal: \u{1b}[1mNAME\u{1b}[0m";
        for (status, log, old) in [
            ("exit status: 2", go, "panic: nil"),
            ("exit status: 2", &long, &long[..200]),
            ("signal: 6 (SIGABRT)", redis, "Suspect RAM error?"),
            ("signal: 11 (SIGSEGV)", segfault, "signal: # (SIGSEGV)"),
            ("exit status: 1", colored, "fatal: \u{1b}[#\u{1b}[#"),
        ] {
            let [own, other] = ["apply", "send"].map(|it| crash(status, &log.replace("NAME", it)));
            let message = own.message.as_deref().unwrap();
            let advice = entry_with(old).narrowing(&own).expect(old);
            assert!(
                advice.contains(&format!("message = {message:?}")),
                "{advice}"
            );

            let narrowed = entry_for(&own);
            assert!(
                narrowed.has_symptom(&own) && !narrowed.has_symptom(&other),
                "{message}"
            );
            assert_eq!(narrowed.narrowing(&own), None);
        }
    }

    #[test]
    fn survived_panic_does_not_stand_for_every_later_exit() {
        let panic = "thread 'metrics' panicked at m.rs:1:1:\nport in use\n\n";
        let later = |line: &str| format!("{panic}{}{line}\n", "serving\n".repeat(99));
        let full = crash("exit status: 1", &later("fatal: the log is full"));
        let entry = entry_for(&full);
        assert!(entry.has_symptom(&full));
        assert!(!entry.has_symptom(&crash("exit status: 1", &later("fatal: bad term"))));

        let entry = entry_with(&crash("exit status: 101", panic).message.unwrap());
        assert!(entry.has_symptom(&crash("signal: 6 (SIGABRT)", panic)));
        let segfault = crash("signal: 11 (SIGSEGV)", panic);
        assert!(
            entry.narrowing(&segfault).is_some(),
            "only the form of 0.1.1 matches"
        );
    }

    #[test]
    fn entry_for_an_orderly_exit_does_not_hide_a_panic() {
        let exit = crash("exit status: 1", "error: stopping\n");
        let panic = crash("exit status: 2", "panic: nil\nerror: stopping\n");
        assert!(!entry_with(&exit.message.unwrap()).has_symptom(&panic));
    }

    #[test]
    fn entry_applies_to_its_target_through_its_last_day() {
        let entry = entry("kind = 'crash'; target = 'kv'; expires = 2027-03-01");
        let applies = |target, today: &str| entry.applies(target, &today.parse().unwrap());
        assert!(applies("kv", "2027-03-01"));
        assert!(!applies("kv", "2027-03-02") && !applies("etcd", "2027-03-01"));
    }
}
