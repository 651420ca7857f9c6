//! The HTML report of a violation, in a real browser if one is installed.

use crate::browser::Page;
use crate::script::{assert_contains, assert_error};
use crate::serve::assert_browser_filters_and_compares;
use crate::{Finish, Results, copy_files, ordeal, read, stdout};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

tests! {
    pages_work_in_a_browser: Waiting(20),
    large_report_opens_and_zooms: Benchmark(),
    report_names_the_stale_read_and_its_fault,
    logs_are_merged_on_the_clock_of_the_run,
    suggested_command_quotes_its_directory,
}

/// The number of synthetic operations that a large report adds to the recorded run. It is more than
/// a report keeps in memory for its static drawings.
const MANY: u64 = 26_000;
/// The number of workers that take turns at the synthetic operations.
const WORKERS: u64 = 20;

/// A copy of a recorded run in which a partitioned leader served a stale read.
struct Run(Results);

impl Run {
    fn with(operations: u64) -> Self {
        let copy = Results::new();
        copy_files("tests/runs/earlier", copy.path());
        let history = copy.path().join("history.jsonl");
        let mut lines = read(&history);
        let mut index = lines.lines().count() as u64;
        for number in 0..operations {
            let (invocation, completion) = operation(number);
            for mut event in [invocation, completion] {
                event["index"] = index.into();
                writeln!(lines, "{event}").unwrap();
                index += 1;
            }
        }
        fs::write(history, lines).unwrap();
        Run(copy)
    }

    /// Gives each node a log with a line of about `width` bytes for every 10 ms of `seconds`.
    fn with_logs(self, seconds: u64, width: usize) -> Self {
        let mut times = json!({ "origin_ns": 0 }).to_string() + "\n";
        for node in ["n1", "n2", "n3"] {
            let mut log = String::new();
            for tick in 0..seconds * 100 {
                writeln!(log, "tick {tick} of {node} <img src=x> {:.<width$}", "").unwrap();
                let mark = json!({ "time": tick * 10_000_000, "node": node, "bytes": log.len() });
                writeln!(times, "{mark}").unwrap();
            }
            self.0.write(&format!("nodes/{node}/log.txt"), log);
        }
        fs::write(self.0.at("log-times.jsonl"), times).unwrap();
        self
    }

    /// Generates the report and returns its path.
    fn report(&self) -> PathBuf {
        ordeal(&["report"]).arg(self.0.path()).exits(0);
        self.0.at("report.html")
    }
}

/// Returns the key of synthetic operation `number`. Each key has 200 consecutive operations.
fn key(number: u64) -> u64 {
    1_000 + number / 200
}

fn has_failed(number: u64) -> bool {
    number.is_multiple_of(7)
}

/// Returns the invocation and the completion of synthetic write `number`.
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

/// Counts the synthetic operations whose number satisfies `predicate`.
fn count(predicate: impl Fn(u64) -> bool) -> usize {
    (0..MANY).filter(|number| predicate(*number)).count()
}

/// The number of frames that are drawn while the timeline zooms in and out.
const FRAMES: u32 = 60;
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

/// A script that zooms to a window of 100 ms and counts the separate boxes in a lane.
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

/// Prints CPU times for `results/measure.py costs`. They depend on the machine, and have no limit.
fn large_report_opens_and_zooms() {
    let (mut page, run) = (Page::open(), Run::with(100_000).with_logs(600, 560));
    page.reset(1280, 900);
    let took = page.visit(&run.report());
    let bytes = run.0.at("report.html").metadata().unwrap().len();
    assert!(bytes < 10_000_000, "{bytes} bytes");
    let shown = page.run("Number(document.querySelector('.timeline').dataset.operations)");
    assert!(shown.as_u64() > Some(100_000), "{shown}");
    let before = page.cpu_time();
    page.run(&format!("({ZOOM})({FRAMES})"));
    let frame = (page.cpu_time() - before) / FRAMES;
    println!("{bytes} bytes, open after {took:?} of work, {frame:?} a frame");
}

/// Tests all pages in one browser, which is slow to start.
fn pages_work_in_a_browser() {
    let mut page = Page::open();
    assert_large_report_has_every_operation(&mut page);
    assert_narrow_screen_needs_no_horizontal_scrolling(&mut page);
    assert_anomaly_has_its_logs_and_marks(&mut page);
    assert_browser_filters_and_compares(&mut page);
}

fn assert_anomaly_has_its_logs_and_marks(page: &mut Page) {
    let run = Run::with(0).with_logs(20, 100);
    let file = run.report();
    page.reset(1280, 900);
    page.visit(&file);
    let shown = page.run(
        "{ const form = document.querySelector('.logs form');
           form.elements.text.value = 'TICK 810 ';
           form.querySelector('[value=n2]').click();
           [...document.querySelectorAll('.lines > div:not([hidden], .event, .gap)')]
             .map((line) => line.textContent.slice(0, 37)) }",
    );
    let line = |node| format!("8.100 s {node} tick 810 of {node} <img src=x>");
    assert_eq!(shown, json!([line("n1"), line("n3")]));
    let note = page.run("document.querySelector('.logs .note').textContent");
    assert_contains(note.as_str().unwrap(), &["trimmed"]);
    let state = page.run(
        "new Promise((done) => {
           document.querySelector('[data-marks]').click();
           const line = document.querySelector('.timeline');
           const dots = document.querySelector('canvas[data-decades]');
           const pixels = dots.getContext('2d').getImageData(0, 0, dots.width, dots.height).data;
           const look = () => line.style.getPropertyValue('--w') > line.dataset.span / 2
             ? requestAnimationFrame(look)
             : done([line.querySelectorAll('.focus').length, pixels.some(Boolean)]);
           look();
         })",
    );
    assert_eq!(state, json!([2, true]));
    page.assert_quiet(&file);
}

fn logs_are_merged_on_the_clock_of_the_run() {
    let logs = |run: &Run, flags: &str, code| run.0.exits(&format!("logs . {flags}"), code);
    let run = Run::with(0).with_logs(20, 0);
    let all = stdout(&logs(&run, "", 0));
    assert_eq!(all.matches(" tick ").count(), 6_000);
    assert_contains(&all, &[">>  isolate leader"]);
    let near = logs(&run, "--around 8.162 --within 10ms --node 3 --node n1", 0);
    insta::assert_snapshot!(stdout(&near));
    assert_error(&logs(&run, "--node n9", 64), 64, &["n9", "n1 n2 n3"]);
    fs::remove_file(run.0.at("log-times.jsonl")).unwrap();
    assert_eq!(stdout(&logs(&run, "", 0)).matches(" tick ").count(), 6_000);
    assert_error(&logs(&run, "--around 8s", 64), 64, &["no times"]);
}

fn suggested_command_quotes_its_directory() {
    let (run, parent) = (Run::with(0).with_logs(1, 0), Results::new());
    let directory = parent.at("my run");
    copy_files(run.0.path().to_str().unwrap(), &directory);

    let printed = stdout(&ordeal(&["report"]).arg(&directory).exits(0));
    assert_contains(&printed, &[&format!("shrink '{}'", directory.display())]);
}

fn assert_large_report_has_every_operation(page: &mut Page) {
    let run = Run::with(MANY);
    let file = run.report();
    page.reset(1280, 900);
    page.visit(&file);
    let shown = page.run("Number(document.querySelector('.timeline').dataset.operations)");
    assert!(shown.as_u64().unwrap() > MANY, "{shown}");
    let lane = search_operations(page);
    page.run("document.forms.search.reset(); new Promise((done) => setTimeout(done, 50))");
    let seen = page.run(&format!("({BOXES})({lane})"));
    let expected = seen["width"].as_f64().unwrap() / 11.6;
    let boxes = seen["boxes"].as_f64().unwrap();
    assert!((boxes - expected).abs() < 2.0, "{seen}");
    page.assert_quiet(&file);
}

/// Tests every search field. Returns the lane of one synthetic operation.
fn search_operations(page: &mut Page) -> String {
    let mut found = |fields: &[(&str, &str)]| {
        let set = fields.iter().map(|(name, value)| {
            format!("document.forms.search.elements.{name}.value = '{value}';")
        });
        let set: String = set.collect();
        let text = page.run(&format!(
            "document.forms.search.reset(); {set} document.forms.search.oninput();
             document.querySelector('#found .count').textContent"
        ));
        let text = text.as_str().unwrap().replace(',', "");
        text.split(' ').next().unwrap().parse::<usize>().unwrap()
    };
    let is_of = |number: u64| key(number) == 1_005;
    assert_eq!(found(&[("key", "k1005")]), count(is_of));
    assert_eq!(found(&[("key", "1005")]), count(is_of));
    let failed = count(|number| is_of(number) && has_failed(number));
    assert_eq!(found(&[("key", "k1005"), ("outcome", "fail")]), failed);
    let on_n2 = count(|number| is_of(number) && number % 3 == 1);
    assert_eq!(found(&[("key", "k1005"), ("node", "n2")]), on_n2);
    assert_eq!(found(&[("text", "no such words")]), 0);
    assert_eq!(found(&[("key", "k1005"), ("type", "read")]), 0);
    // The result list shows the operation's client.
    assert_eq!(found(&[("text", "write k1005 = 1100 ")]), 1);
    let client = "{ const name = document.querySelector('#found td[data-head=client]').textContent;
      [...document.querySelectorAll('.row.client .name')]
        .findIndex((row) => row.textContent.split(' ').includes(name)) }";
    let client = page.run(client).to_string();
    let of_client = page.run(&format!(
        "document.forms.search.reset(); document.forms.search.elements.key.value = 'k1005';
         document.forms.search.elements.client.value = '{client}';
         document.forms.search.oninput(); document.querySelectorAll('#found tbody tr').length"
    ));
    assert_eq!(of_client, 10);
    client
}

/// A script that lists the elements that scroll horizontally.
const SIDEWAYS: &str = "[document.documentElement, ...document.querySelectorAll('body *')]
  .filter((one) => one.scrollWidth > one.clientWidth + 1 && (one === document.documentElement
    || ['auto', 'scroll'].includes(getComputedStyle(one).overflowX)))
  .map((one) => `${one.tagName} ${one.id} ${one.className}: ${one.scrollWidth}`)";

fn assert_narrow_screen_needs_no_horizontal_scrolling(page: &mut Page) {
    page.reset(360, 740);
    let run = Run::with(0).with_logs(9, 100);
    let file = run.report();
    page.visit(&file);
    let open = "document.querySelectorAll('details').forEach((one) => { one.open = true; })";
    page.run(open);
    page.run("document.forms.search.elements.key.value = 'k3'; document.forms.search.oninput(); 0");
    assert_eq!(page.run("innerWidth"), 360);
    assert_eq!(page.run(SIDEWAYS), json!([]));
    page.assert_quiet(&file);
}

fn report_names_the_stale_read_and_its_fault() {
    let run = Run::with(0);
    let page = read(run.report());
    let between = |start: &str, end: &str| {
        let rest = page.split(start).nth(1).unwrap();
        &rest[..rest.find(end).unwrap()]
    };
    let sentence = between("<span class=\"sentence\">", "</span>");
    let lead = &format!("{sentence} {}", between("<figcaption>", "</figcaption>"));
    assert_contains(lead, &["n3", "24001", "8.162 s", "isolate leader"]);
    assert_contains(lead, &["22003", "7.446 s"]);
    assert!(page.contains("<tr class=\"impossible\">"));
    let position = |markup| page.find(markup).unwrap();
    assert!(position("class=\"drawing\"") < position("id=\"timeline\""));
    insta::assert_snapshot!(lead);
}
