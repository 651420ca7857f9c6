//! The report of a violated run, as somebody reads it who knows nothing of the run: in a real
//! browser, where one is installed.

use crate::browser::Page;
use crate::{ordeal, room_for, stderr};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// A report is open after so much work.
const OPEN_MAX: Duration = Duration::from_secs(2);
/// So many operations a large report has, beside those of the run that was recorded.
const MANY: u64 = 100_000;
/// Who does them, in turns.
const WORKERS: u64 = 20;

/// A recorded run in which a leader that was cut off answered a read, with so many operations more.
struct Run(TempDir);

impl Run {
    fn with(operations: u64) -> Self {
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        let copy = TempDir::with_prefix("ordeal-test-").unwrap();
        for entry in fs::read_dir(&recorded).unwrap() {
            let entry = entry.unwrap();
            fs::copy(entry.path(), copy.path().join(entry.file_name())).unwrap();
        }
        let history = copy.path().join("history.jsonl");
        let mut lines = fs::read_to_string(&history).unwrap();
        let mut index = lines.lines().count() as u64;
        for number in 0..operations {
            let (asked, answered) = operation(number);
            for mut event in [asked, answered] {
                event["index"] = index.into();
                writeln!(lines, "{event}").unwrap();
                index += 1;
            }
        }
        fs::write(history, lines).unwrap();
        Run(copy)
    }

    /// Writes its report, and returns where.
    fn report(&self) -> PathBuf {
        let output = ordeal(&["report"]).arg(self.0.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        self.0.path().join("report.html")
    }
}

/// Its key: two hundred in turn have one.
fn key(number: u64) -> u64 {
    1_000 + number / 200
}

fn has_failed(number: u64) -> bool {
    number.is_multiple_of(7)
}

/// One of many writes: how it was asked, and answered.
fn operation(number: u64) -> (Value, Value) {
    let (worker, turn) = (number % WORKERS, number / WORKERS);
    let time = 2_000_000_000 + turn * 11_600_000 + worker * 500_000;
    let event = |kind: &str, time: u64| {
        json!({
            "index": 0, "process": 100 + worker, "type": kind, "f": "write", "key": key(number),
            "value": number, "time": time, "node": format!("n{}", number % 3 + 1),
        })
    };
    let kind = if has_failed(number) { "fail" } else { "ok" };
    let took = 5_000_000 + number % 13 * 300_000;
    (event("invoke", time), event(kind, time + took))
}

/// So many of the many are like that.
fn count(is_like_that: impl Fn(u64) -> bool) -> usize {
    (0..MANY).filter(|number| is_like_that(*number)).count()
}

/// So many frames are drawn while the timeline zooms in and out …
const FRAMES: u32 = 60;
/// … each with no more work, of all the browser's processes, than two processors do thirty times a
/// second.
const FRAME_MAX: Duration = Duration::from_millis(66);
const ZOOM: &str = "(frames) => new Promise((done) => {
  const middle = innerWidth / 2, line = document.querySelector('.timeline');
  const frame = () => {
    if (frames === 0) return done();
    frames -= 1;
    line.dispatchEvent(new WheelEvent('wheel',
      { ctrlKey: true, deltaY: frames % 20 < 10 ? 20 : -20, clientX: middle, cancelable: true }));
    requestAnimationFrame(frame);
  };
  frame();
})";

/// How many separate boxes a lane has in a tenth of a second.
const BOXES: &str = "(lane) => new Promise((done) => {
  const wheel = (x) => document.querySelector('.timeline').dispatchEvent(new WheelEvent('wheel',
    { ctrlKey: true, deltaY: -60, clientX: x, cancelable: true }));
  const canvas = document.querySelector(`canvas[data-lane='${lane}']`);
  const box = canvas.getBoundingClientRect(), line = document.querySelector('.timeline');
  const step = () => {
    if (Number(line.style.getPropertyValue('--w')) > 100) {
      wheel(box.left + box.width / 2);
      return requestAnimationFrame(step);
    }
    const row = canvas.getContext('2d').getImageData(0, 3, canvas.width, 1).data;
    let boxes = 0;
    for (let at = 4; at < row.length; at += 4) boxes += row[at + 3] > 0 && row[at - 1] === 0;
    done({ boxes, width: Number(line.style.getPropertyValue('--w')) });
  };
  step();
})";

#[test]
fn a_report_of_a_hundred_thousand_operations_opens_at_once_and_shows_each() {
    let _alone = room_for(3);
    let Some(mut page) = Page::open(1280, 900) else {
        return;
    };
    let run = Run::with(MANY);
    let file = run.report();
    let took = page.visit(&file);
    assert!(took < OPEN_MAX, "open after {took:?}");
    let drawn = page.run("Number(document.querySelector('.timeline').dataset.operations)");
    assert!(drawn.as_u64().unwrap() > MANY, "{drawn}");
    let rows = "new Set([...document.querySelectorAll('.card')].map((one) => one.offsetTop)).size";
    assert_eq!(page.run(rows), 1, "all axes stand side by side");
    let before = page.worked();
    page.run(&format!("({ZOOM})({FRAMES})"));
    let frame = (page.worked() - before) / FRAMES;
    assert!(frame < FRAME_MAX, "{frame:?} a frame");
    println!("open after {took:?} of work, {frame:?} a frame");
    let lane = finds(&mut page);
    page.run("document.forms.search.reset(); new Promise((done) => setTimeout(done, 50))");
    let seen = page.run(&format!("({BOXES})({lane})"));
    let expected = seen["width"].as_f64().unwrap() / 11.6;
    let boxes = seen["boxes"].as_f64().unwrap();
    assert!(
        (boxes - expected).abs() < 2.0,
        "{boxes} boxes, not {expected}"
    );
    page.is_quiet(&file);
}

/// Looks for operations by each thing that they can be looked for by; in whose lane they are.
fn finds(page: &mut Page) -> String {
    let mut found = |fields: &[(&str, &str)]| {
        let set = fields.iter().map(|(name, value)| {
            format!("document.forms.search.elements.{name}.value = '{value}';")
        });
        let set: String = set.collect();
        let words = page.run(&format!(
            "document.forms.search.reset(); {set} document.forms.search.oninput();
             document.querySelector('#found .count').textContent"
        ));
        let words = words.as_str().unwrap().replace(',', "");
        words.split(' ').next().unwrap().parse::<usize>().unwrap()
    };
    let is_of = |number: u64| key(number) == 1_005;
    assert_eq!(found(&[("key", "k1005")]), count(is_of));
    assert_eq!(found(&[("key", "1005")]), count(is_of));
    assert_eq!(
        found(&[("key", "k1005"), ("outcome", "fail")]),
        count(|number| is_of(number) && has_failed(number))
    );
    assert_eq!(
        found(&[("key", "k1005"), ("node", "n2")]),
        count(|number| is_of(number) && number % 3 == 1)
    );
    assert_eq!(
        found(&[("text", "write k1005 = 1100 ")]),
        count(|number| number == 1_100)
    );
    assert_eq!(found(&[("text", "no such words")]), 0);
    // Who was a worker is told by the list.
    found(&[("text", "write k1005 = 1100 ")]);
    let client = "parseInt(document.querySelector('#found td[data-head=client]').textContent) - 1";
    let client = page.run(client).to_string();
    let of_client = page.run(&format!(
        "document.forms.search.reset(); document.forms.search.elements.key.value = 'k1005';
         document.forms.search.elements.client.value = '{client}';
         document.forms.search.oninput(); document.querySelectorAll('#found tbody tr').length"
    ));
    assert_eq!(of_client, 10);
    client
}

/// What is wider than its place, and by whom that is scrolled.
const SIDEWAYS: &str = "[document.documentElement, ...document.querySelectorAll('body *')]
  .filter((one) => one.scrollWidth > one.clientWidth + 1 && (one === document.documentElement
    || ['auto', 'scroll'].includes(getComputedStyle(one).overflowX)))
  .map((one) => `${one.tagName} ${one.id} ${one.className}: ${one.scrollWidth}`)";

#[test]
fn a_narrow_screen_shows_all_of_a_report_without_sideways_scrolling() {
    let Some(mut page) = Page::open(360, 740) else {
        return;
    };
    let run = Run::with(0);
    let file = run.report();
    page.visit(&file);
    let open = "document.querySelectorAll('details').forEach((one) => { one.open = true; })";
    page.run(open);
    page.run("document.forms.search.elements.key.value = 'k3'; document.forms.search.oninput(); 0");
    assert_eq!(page.run("innerWidth"), 360);
    assert_eq!(page.run(SIDEWAYS), json!([]));
    page.is_quiet(&file);
}

#[test]
fn a_report_says_who_answered_wrongly_and_what_it_did_not_know() {
    let run = Run::with(0);
    let page = fs::read_to_string(run.report()).unwrap();
    for part in [
        "n3 was cut off from the others (isolate leader (n3), ",
        ") and still answered: at 8.162 s it answered p9’s read k3 with “24001”.",
        "n1 had been elected leader of term 3",
        "had acknowledged p10’s cas k3 24001 → 22003 at 7.446 s: n3 did not know that.",
        "<tr class=\"impossible\">",
        "there it would return 22003",
    ] {
        assert!(page.contains(part), "{part}");
    }
}
