//! Embeds individual operations in the page, so that its script can draw and search them.
//!
//! ```text
//!   lane 1:  gap  0 12 3 …       JSON columns, deflated and base64-encoded:
//!            took 110 98 …       about a dozen bytes per operation
//!            text "write ⇥ = 17003 → ok" …
//! ```
//!
//! If a run has more than [`RECORDED_MAX`] operations, successful and unsuccessful operations are
//! sampled separately, and the page reports the sampling rates.

use super::operation::{completion_text, invocation_text, key_text, known_term};
use super::plot::Series;
use crate::checks::diagnosis::Subject;
use crate::output::printable;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use maud::{Markup, PreEscaped, html};
use ordeal_checker::history::Time;
use ordeal_checker::render::grouped;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write as _;

/// The maximum number of embedded operations, not counting those of anomalies.
const RECORDED_MAX: u64 = 150_000;
/// The time resolution of embedded operations, in nanoseconds.
const TICK_NS: u64 = 10_000;
/// The bit of [`RecordedOperation::how`] that marks an operation of an anomaly.
const WITNESS_FLAG: u8 = 4;

/// A systematic sample of the operations to embed.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The sampling intervals. One in `every[0]` successful operations is embedded, and one in
    /// `every[1]` of the failed and indeterminate ones.
    every: [u64; 2],
    /// The numbers of successful and of other operations that were seen so far.
    counted: [u64; 2],
    /// The number of operations selected so far.
    pub(super) taken: u64,
}

impl Selection {
    /// Creates the sample for a history of `all` operations, of which `succeeded` were `ok`.
    pub(super) fn of(all: u64, succeeded: u64) -> Self {
        let others = all.saturating_sub(succeeded);
        let every = if all <= RECORDED_MAX {
            [1, 1]
        } else {
            // Unsuccessful operations get up to half of the room, and successful ones the rest.
            let others_interval = others.div_ceil(RECORDED_MAX / 2).max(1);
            let room = RECORDED_MAX - others.div_ceil(others_interval);
            [succeeded.div_ceil(room).max(1), others_interval]
        };
        Selection {
            every,
            ..Selection::default()
        }
    }

    /// Counts the next operation, and returns true if it is embedded. A witness, which is an
    /// operation of an anomaly, always is.
    pub(super) fn select(&mut self, status: OperationStatus, is_witness: bool) -> bool {
        let kind = usize::from(status != OperationStatus::Ok);
        let is_next = self.counted[kind].is_multiple_of(self.every[kind]);
        self.counted[kind] += 1;
        let is_selected = is_next || is_witness;
        if is_selected {
            self.taken += 1;
        }
        is_selected
    }

    /// Describes the sampling, or returns `None` if all `count` operations are embedded.
    pub(super) fn omission_note(&self, count: u64) -> Option<String> {
        let [ok, other] = self.every;
        let part = |every: u64, what: &str| match every {
            1 => format!("all {what}"),
            every => format!("1 in {} {what}", grouped(every)),
        };
        (self.taken < count).then(|| {
            format!(
                "This page has {} of {} operations: {}, and {}.",
                grouped(self.taken),
                grouped(count),
                part(other, "failed or indeterminate operations"),
                part(ok, "successful operations"),
            )
        })
    }
}

/// The embedded operations of one lane.
#[derive(Debug, Default)]
pub(super) struct RecordedOperations(Vec<RecordedOperation>);

#[derive(Debug)]
struct RecordedOperation {
    /// The invocation time, in units of [`TICK_NS`]. `to` is the completion time, if any.
    from: u64,
    to: Option<u64>,
    /// The outcome's discriminant, plus [`WITNESS_FLAG`] if the operation belongs to an anomaly.
    how: u8,
    process: u64,
    /// The type of the operation, such as `read`.
    f: String,
    key: String,
    /// The invocation and the result as text. The key has its own column, so a tab marks its place
    /// here, and the page's script puts it back.
    text: String,
    responder: Responder,
}

impl RecordedOperations {
    pub(super) fn add(&mut self, operation: &Operation, is_witness: bool) {
        let moment = |time: Time| time.0 / TICK_NS;
        let one_line = |text: &str| printable::line(text).into_owned();
        let key = key_text(operation).map_or(String::new(), |key| one_line(&key));
        let invocation = one_line(&invocation_text(operation));
        let invocation = match key.as_str() {
            "" => invocation,
            key => invocation.replacen(key, "\t", 1),
        };
        let completion = one_line(&completion_text(operation, &Subject::default()));
        self.0.push(RecordedOperation {
            from: moment(operation.invoked()),
            to: operation.completed().map(moment),
            how: operation.status() as u8 + if is_witness { WITNESS_FLAG } else { 0 },
            process: operation.process().0,
            text: format!("{invocation} → {completion}"),
            f: one_line(&operation.invocation.f),
            key,
            responder: (
                one_line(operation.node().unwrap_or_default()),
                known_term(operation.term()),
            ),
        });
    }

    /// Encodes the lane as JSON columns. Responders become indices into `responders`, which all
    /// lanes share.
    fn columns<'a>(&'a self, responders: &mut BTreeMap<&'a Responder, usize>) -> Value {
        let mut lines: Vec<&RecordedOperation> = self.0.iter().collect();
        lines.sort_by_key(|line| line.from);

        let mut responder_indices: Vec<usize> = Vec::new();
        let mut gaps: Vec<i64> = Vec::new();
        let mut previous_end = 0;
        for &line in &lines {
            let unused_index = responders.len();
            let index = *responders.entry(&line.responder).or_insert(unused_index);
            responder_indices.push(index);

            // Store the gap since the previous completion, which is small and compresses well.
            gaps.push(signed(line.from) - signed(previous_end));
            previous_end = line.to.unwrap_or(line.from);
        }

        // An operation that never completed took -1. `how` is a string with one digit each.
        let took = |line: &&RecordedOperation| line.to.map_or(-1, |to| signed(to - line.from));
        json!({
            "gap": gaps,
            "took": lines.iter().map(took).collect::<Vec<_>>(),
            "how": lines.iter().map(|line| char::from(b'0' + line.how)).collect::<String>(),
            "process": lines.iter().map(|line| line.process).collect::<Vec<_>>(),
            "f": lines.iter().map(|line| line.f.as_str()).collect::<Vec<_>>(),
            "key": lines.iter().map(|line| line.key.as_str()).collect::<Vec<_>>(),
            "text": lines.iter().map(|line| line.text.as_str()).collect::<Vec<_>>(),
            "place": responder_indices,
        })
    }
}

/// The node that responded, and its term.
type Responder = (String, Option<u64>);

/// Converts a time to `i64`. Real times are far below the limit.
fn signed(moment: u64) -> i64 {
    i64::try_from(moment).unwrap_or(i64::MAX)
}

/// Renders the JSON script element that holds all data for the page's script.
pub(super) fn record<'a>(
    lanes: impl Iterator<Item = &'a RecordedOperations>,
    series: &Series,
) -> Markup {
    let mut responders = BTreeMap::new();
    let lanes: Vec<Value> = lanes.map(|lane| lane.columns(&mut responders)).collect();
    let mut places: Vec<&Responder> = responders.keys().copied().collect();
    places.sort_by_key(|responder| responders[responder]);
    let operations = compress(&json!({ "lanes": lanes, "places": places }));
    let record = json!({ "operations": operations, "series": series.to_json() });
    // Escape `<`, the only character that can end a script element.
    let record = record.to_string().replace('<', "\\u003c");
    html! { script #record type="application/json" { (PreEscaped(record)) } }
}

fn compress(value: &Value) -> String {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(value.to_string().as_bytes());
    let bytes = written.and_then(|()| encoder.finish());
    STANDARD.encode(bytes.expect("writing to a Vec cannot fail"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::clients::HistoryView;
    use crate::report::sample::Sample;
    use std::io::Read as _;

    fn decode(clients: &HistoryView) -> Value {
        let lanes = clients.lanes.iter().map(|lane| &lane.lines);
        let page = record(lanes, &clients.series).into_string();
        let json = &page[page.find('{').unwrap()..page.rfind("</script>").unwrap()];
        let record: Value = serde_json::from_str(json).unwrap();
        let bytes = STANDARD.decode(record["operations"].as_str().unwrap());
        let mut text = String::new();
        let mut decoder = flate2::read::DeflateDecoder::new(&bytes.as_ref().unwrap()[..]);
        decoder.read_to_string(&mut text).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn embedded_operations_round_trip() {
        let sample = Sample::violated();
        let record = decode(&sample.clients());
        let lane = &record["lanes"][0];
        let texts = ["write \t = 1 → ok", "write \t = 2 → ok", "read \t → 1"];
        assert_eq!(lane["text"], json!(texts));
        assert_eq!(lane["key"], json!(["k3", "k3", "k3"]));
        assert_eq!(lane["gap"], json!([100_000, 299_000, 129_000]));
        assert_eq!(lane["took"], json!([1000, 1000, 400]));
        assert_eq!(lane["how"], "444", "all are ok and belong to the anomaly");
        assert_eq!(lane["process"], json!([1, 1, 2]));
        assert_eq!(lane["place"], json!([0, 0, 1]));
        assert_eq!(record["places"], json!([["n2", 1], ["n3", 1]]));
    }

    #[test]
    fn sampling_favors_unsuccessful_operations() {
        let count = |all: u64, succeeded: u64| {
            let mut selection = Selection::of(all, succeeded);
            for at in 0..all {
                let status = if at < succeeded {
                    OperationStatus::Ok
                } else {
                    OperationStatus::Fail
                };
                selection.select(status, false);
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
