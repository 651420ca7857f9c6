//! The page's record: single operations, which its script draws, finds and tells.
//!
//! ```text
//!   lane 1:  gap  0 12 3 …       columns as JSON, deflated, in base64:
//!            took 110 98 …       about a dozen bytes an operation
//!            text "write ⇥ = 17003 → ok" …
//! ```
//!
//! A run of millions of operations has a page of no more than a run of [`RECORDED_MAX`]: of what
//! succeeded, and of all else, every n-th is recorded then, and the page says so.

use super::clients::HistoryView;
use super::figure::thousands;
use super::operation::{completion_text, invocation_text, key_text};
use crate::printable;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use maud::{Markup, PreEscaped, html};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::{Ending, Operation};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write as _;

/// So many operations are told one by one.
const RECORDED_MAX: u64 = 150_000;
/// A moment on the page: 10 µs.
const MOMENT_NS: u64 = 10_000;

/// Which operations are recorded.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// Every n-th of those that succeeded, and of the others.
    every: [u64; 2],
    counted: [u64; 2],
    /// So many are.
    pub(super) taken: u64,
}

impl Selection {
    /// Of so many operations, of which so many succeeded.
    pub(super) fn of(all: u64, succeeded: u64) -> Self {
        let others = all.saturating_sub(succeeded);
        let every = if all <= RECORDED_MAX {
            [1, 1]
        } else {
            let other = others.div_ceil(RECORDED_MAX / 2).max(1);
            let left = RECORDED_MAX - others.div_ceil(other);
            [succeeded.div_ceil(left).max(1), other]
        };
        Selection {
            every,
            ..Selection::default()
        }
    }

    /// Whether the next operation is one of them; who witnesses an anomaly always is.
    pub(super) fn takes(&mut self, ending: Ending, is_witness: bool) -> bool {
        let kind = usize::from(ending != Ending::Ok);
        let is_next = self.counted[kind].is_multiple_of(self.every[kind]);
        self.counted[kind] += 1;
        self.taken += u64::from(is_next || is_witness);
        is_next || is_witness
    }

    /// What is not on the page, in words.
    pub(super) fn omission_note(&self, count: u64) -> Option<String> {
        let [ok, other] = self.every;
        let part = |every: u64, what: &str| match every {
            1 => format!("all {what}"),
            every => format!("every {}th {what}", thousands(every)),
        };
        (self.taken < count).then(|| {
            format!(
                "{} of {} operations are on this page one by one: {}, and {}.",
                thousands(self.taken),
                thousands(count),
                part(other, "of those that failed or whose result is unknown"),
                part(ok, "of those that succeeded"),
            )
        })
    }
}

/// The recorded operations of one lane.
#[derive(Debug, Default)]
pub(super) struct RecordedOperations(Vec<RecordedOperation>);

#[derive(Debug)]
struct RecordedOperation {
    /// In moments; it may have no end.
    from: u64,
    to: Option<u64>,
    /// Its outcome, and 4 more where it witnesses an anomaly.
    how: u8,
    process: u64,
    key: String,
    /// All that is said of it, with a tab where the key stands.
    text: String,
    responder: Responder,
}

impl RecordedOperations {
    pub(super) fn add(&mut self, operation: &Operation, is_witness: bool) {
        let moment = |time: Time| time.0 / MOMENT_NS;
        let fit = |text: &str| printable::line(text).into_owned();
        let key = key_text(operation).map_or(String::new(), |key| fit(&key));
        let asked = fit(&invocation_text(operation));
        let asked = match key.as_str() {
            "" => asked,
            key => asked.replacen(key, "\t", 1),
        };
        self.0.push(RecordedOperation {
            from: moment(operation.invoked()),
            to: operation.completed().map(moment),
            how: operation.ending() as u8 + if is_witness { 4 } else { 0 },
            process: operation.process().0,
            text: format!("{asked} → {}", fit(&completion_text(operation))),
            key,
            responder: (fit(operation.node().unwrap_or_default()), operation.term()),
        });
    }

    /// As columns; responders stand as numbers, which all lanes share.
    fn columns<'a>(&'a self, responders: &mut BTreeMap<&'a Responder, usize>) -> Value {
        let mut lines: Vec<&RecordedOperation> = self.0.iter().collect();
        lines.sort_by_key(|line| line.from);
        let responder = lines.iter().map(|line| {
            let next = responders.len();
            *responders.entry(&line.responder).or_insert(next)
        });
        let responder: Vec<usize> = responder.collect();
        let mut last = 0;
        // From one beginning to the next there is seldom more than the operation itself.
        let gaps = lines.iter().map(|line| {
            let gap = signed(line.from) - signed(last);
            last = line.to.unwrap_or(line.from);
            gap
        });
        let gaps: Vec<i64> = gaps.collect();
        let took = |line: &&RecordedOperation| line.to.map_or(-1, |to| signed(to - line.from));
        json!({
            "gap": gaps,
            "took": lines.iter().map(took).collect::<Vec<_>>(),
            "how": lines.iter().map(|line| char::from(b'0' + line.how)).collect::<String>(),
            "process": lines.iter().map(|line| line.process).collect::<Vec<_>>(),
            "key": lines.iter().map(|line| line.key.as_str()).collect::<Vec<_>>(),
            "text": lines.iter().map(|line| line.text.as_str()).collect::<Vec<_>>(),
            "place": responder,
        })
    }
}

/// Who answered, and in which term.
type Responder = (String, Option<u64>);

/// A moment is far below 2^63.
fn signed(moment: u64) -> i64 {
    i64::try_from(moment).unwrap_or(i64::MAX)
}

/// All that the page's script reads; without scripts nobody misses it.
pub(super) fn record(clients: &HistoryView) -> Markup {
    let mut responders = BTreeMap::new();
    let lanes = clients.lanes.iter();
    let lanes: Vec<Value> = lanes
        .map(|lane| lane.lines.columns(&mut responders))
        .collect();
    let mut places: Vec<&Responder> = responders.keys().copied().collect();
    places.sort_by_key(|responder| responders[responder]);
    let packed = packed(&json!({ "lanes": lanes, "places": places }));
    let record = json!({ "operations": packed, "series": clients.series.to_json() });
    // Within a script only `<` could end it.
    let record = record.to_string().replace('<', "\\u003c");
    html! { script #record type="application/json" { (PreEscaped(record)) } }
}

fn packed(value: &Value) -> String {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(value.to_string().as_bytes());
    let bytes = written.and_then(|()| encoder.finish());
    STANDARD.encode(bytes.expect("memory takes all that is written"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;
    use std::io::Read as _;

    fn unpacked(clients: &HistoryView) -> Value {
        let page = record(clients).into_string();
        let json = &page[page.find('{').unwrap()..page.rfind("</script>").unwrap()];
        let record: Value = serde_json::from_str(json).unwrap();
        let bytes = STANDARD.decode(record["operations"].as_str().unwrap());
        let mut text = String::new();
        let mut decoder = flate2::read::DeflateDecoder::new(&bytes.as_ref().unwrap()[..]);
        decoder.read_to_string(&mut text).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn every_operation_reads_back_from_the_record() {
        let sample = Sample::violated();
        let record = unpacked(&sample.clients());
        let lane = &record["lanes"][0];
        let texts = ["write \t = 1 → ok", "write \t = 2 → ok", "read \t → 1"];
        assert_eq!(lane["text"], json!(texts));
        assert_eq!(lane["key"], json!(["k3", "k3", "k3"]));
        assert_eq!(lane["gap"], json!([100_000, 299_000, 129_000]));
        assert_eq!(lane["took"], json!([1000, 1000, 400]));
        assert_eq!(lane["how"], "444", "all are witnesses, and ok");
        assert_eq!(lane["process"], json!([1, 1, 2]));
        assert_eq!(lane["place"], json!([0, 0, 1]));
        assert_eq!(record["places"], json!([["n2", 1], ["n3", 1]]));
    }

    #[test]
    fn of_a_long_run_a_selection_is_recorded_that_has_most_of_what_went_wrong() {
        let count = |all: u64, succeeded: u64| {
            let mut selection = Selection::of(all, succeeded);
            for at in 0..all {
                let ending = if at < succeeded {
                    Ending::Ok
                } else {
                    Ending::Fail
                };
                selection.takes(ending, false);
            }
            (selection.taken, selection.every)
        };
        assert_eq!(count(RECORDED_MAX, 10), (RECORDED_MAX, [1, 1]));
        let (taken, every) = count(1_000_000, 999_000);
        assert_eq!(every, [7, 1]);
        assert!(taken <= RECORDED_MAX && taken > RECORDED_MAX / 2, "{taken}");
        let (taken, every) = count(1_000_000, 0);
        assert_eq!(every[1], 14);
        assert!(taken <= RECORDED_MAX, "{taken}");
    }
}
