//! A test runner for tests that need a single-threaded process. Each test runs in its own process,
//! inside or outside a sandbox, and the output imitates libtest. `RUST_TEST_THREADS` or
//! `--test-threads=` sets the number of concurrent tests, which defaults to one.
//!
//! A test that needs a feature that this machine lacks calls [`lacks`] and is reported as ignored.
//! `ORDEAL_REQUIRE` lists features whose absence is a failure instead, as in `fuse netem`. The
//! value `all` requires every feature, and also requires each filter to match a test.
#![allow(dead_code, reason = "each test file uses a part of this")]

pub(crate) mod line;
pub(crate) mod outcomes;
pub(crate) mod probes;

use std::{
    env,
    io::Read,
    process::{Command, ExitCode, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc,
    },
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Node,
    disk::{Directories, DiskError, FuseDisks},
    sandbox::{self, Sandbox},
};

use self::outcomes::{Outcome, TestOutcomes};

/// A test function and the environment in which it runs.
#[derive(Clone, Copy)]
pub(crate) enum Body {
    /// Runs inside a sandbox, as the harness does.
    Inside(fn(&Sandbox)),
    /// Runs inside a sandbox if FUSE disks can be mounted there, and is ignored otherwise.
    OnDisks(fn(&Sandbox)),
    /// Runs in an ordinary process, which can start sandboxes and observe them from outside.
    Outside(fn()),
    /// Runs in an ordinary process after all other tests, and can read their [`outcomes`].
    Afterwards(fn()),
    /// A helper program that tests start with their own arguments. It is not a test.
    Program(fn(&[String])),
}

/// The name and body of a test or helper program.
pub(crate) type TestCase = (&'static str, Body);

/// Builds the list of cases from function names.
#[macro_export]
macro_rules! cases {
    ($($place:ident $name:ident),+ $(,)?) => {
        [$((stringify!($name), $crate::support::Body::$place($name))),+]
    };
}

/// Runs `cases` as selected by the command line. Each test binary's `main` calls this.
pub(crate) fn main(cases: &[TestCase]) -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    if let [flag, name, rest @ ..] = args.as_slice()
        && flag == "--case"
    {
        let (_, body) = cases
            .iter()
            .find(|case| case.0 == name)
            .expect("no such case");
        return run_body(*body, rest);
    }
    let tests: Vec<&TestCase> = cases
        .iter()
        .filter(|case| is_selected(case, &args))
        .collect();
    if args.iter().any(|arg| arg == "--list") {
        tests.iter().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    if is_required(EVERYTHING) {
        let matches_a_test = |filter: &str| cases.iter().any(|case| case.0.contains(filter));
        let unmatched = filters(&args).find(|filter| !matches_a_test(filter));
        if tests.is_empty() || unmatched.is_some() {
            println!(
                "error: no test matches `{}`",
                unmatched.map_or("", String::as_str)
            );
            return ExitCode::FAILURE;
        }
    }
    run_tests(
        &tests,
        concurrency(&args),
        args.iter().any(|arg| arg == "--nocapture"),
    )
}

/// Returns the number of tests to run concurrently.
fn concurrency(args: &[String]) -> usize {
    let given = args
        .iter()
        .find_map(|arg| arg.strip_prefix("--test-threads="));
    let given = given.map(str::to_owned);
    let given = given.or_else(|| env::var("RUST_TEST_THREADS").ok());
    given.map_or(1, |text| {
        text.parse()
            .expect("the number of test threads is an integer")
    })
}

/// The value of `ORDEAL_REQUIRE` that requires every feature.
const EVERYTHING: &str = "all";

/// Returns true if `ORDEAL_REQUIRE` requires `feature`.
fn is_required(feature: &str) -> bool {
    let required = env::var("ORDEAL_REQUIRE").unwrap_or_default();
    required
        .split_whitespace()
        .any(|one| one == feature || one == EVERYTHING)
}

/// The reason why this process's test was skipped, if it was.
static LACKING: Mutex<Option<String>> = Mutex::new(None);

/// The exit code of a skipped test.
const IGNORED: u8 = 77;

/// Marks the current test as ignored because this machine lacks `feature`. The test must return
/// afterward.
pub(crate) fn lacks(feature: &str, description: impl std::fmt::Display) {
    assert!(
        !is_required(feature),
        "{feature} is required here: {description}"
    );
    println!("lacking: {feature}: {description}");
    *LACKING.lock().expect("the lock is not poisoned") = Some(description.to_string());
}

/// Returns true if a FUSE disk can be mounted. Otherwise marks the test as ignored.
pub(crate) fn has_disks(sandbox: &Sandbox) -> bool {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let paths = [(Node(1), directory.path().to_owned())].into();
    match FuseDisks::mount(sandbox, paths, Directories::Journalled) {
        Ok(_) => true,
        Err(error @ DiskError::Fuse { .. }) => {
            lacks("fuse", error);
            false
        }
        Err(error) => panic!("{error}"),
    }
}

/// Returns the reason why a test was ignored, given its `output`.
pub(crate) fn lacking(output: &str) -> Option<&str> {
    let mut lines = output.lines().rev();
    lines.find_map(|line| line.strip_prefix("lacking: "))
}

/// Returns a command that runs the case `name` of this test binary in a new process.
pub(crate) fn case(name: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("the test's own path"));
    command.args(["--case", name]).stdin(Stdio::null());
    command
}

fn run_body(body: Body, args: &[String]) -> ExitCode {
    match body {
        Body::Inside(test) | Body::OnDisks(test) => match sandbox::enter() {
            Ok(sandbox) => {
                if !matches!(body, Body::OnDisks(_)) || has_disks(&sandbox) {
                    test(&sandbox);
                }
            }
            Err(error) => {
                eprintln!("error: {error}");
                return ExitCode::from(70);
            }
        },
        Body::Outside(test) | Body::Afterwards(test) => test(),
        Body::Program(program) => program(args),
    }
    let lacking = LACKING.lock().expect("the lock is not poisoned").is_some();
    ExitCode::from(if lacking { IGNORED } else { 0 })
}

/// Returns true if `args` select `case`. As in libtest, positional arguments match substrings of
/// names.
fn is_selected(case: &TestCase, args: &[String]) -> bool {
    let filters: Vec<&String> = filters(args).collect();
    let exact = args.iter().any(|arg| arg == "--exact");
    let matches = |filter: &&String| {
        if exact {
            case.0 == filter.as_str()
        } else {
            case.0.contains(filter.as_str())
        }
    };
    !matches!(case.1, Body::Program(_)) && (filters.is_empty() || filters.iter().any(matches))
}

fn filters(args: &[String]) -> impl Iterator<Item = &String> {
    args.iter().filter(|arg| !arg.starts_with('-'))
}

/// The time after which a test is considered hung.
const TEST_DEADLINE: Duration = Duration::from_secs(60);

fn run_tests(tests: &[&TestCase], concurrency: usize, shows_all: bool) -> ExitCode {
    let began = Instant::now();
    println!("\nrunning {} tests", tests.len());
    let outcomes = Mutex::new(TestOutcomes::default());
    let run = |name: &str, before: &str| {
        let (outcome, output) = run_test(name, before);
        let mut outcomes = outcomes.lock().expect("the lock is not poisoned");
        if shows_all {
            print!("{output}");
        }
        println!("test {name} ... {outcome}");
        outcomes.add(name, outcome);
    };
    let is_last = |case: &&&TestCase| matches!(case.1, Body::Afterwards(_));
    let (last, others): (Vec<&TestCase>, Vec<&TestCase>) = tests.iter().partition(is_last);
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..concurrency {
            scope.spawn(|| {
                while let Some((name, _)) = others.get(next.fetch_add(1, Relaxed)) {
                    run(name, "");
                }
            });
        }
    });
    for (name, _) in last {
        let before = outcomes
            .lock()
            .expect("the lock is not poisoned")
            .to_string();
        run(name, &before);
    }
    let outcomes = outcomes.into_inner().expect("the lock is not poisoned");
    for (name, output) in outcomes.failures() {
        println!("\n---- {name} ----\n{output}");
    }
    let [passed, failed, ignored] = outcomes.counts();
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    println!(
        "\ntest result: {verdict}. {passed} passed; {failed} failed; {ignored} ignored; \
         0 measured; 0 filtered out; finished in {:.2}s\n",
        began.elapsed().as_secs_f64()
    );
    match failed {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// Runs test `name` in its own process, passing it the earlier outcomes in `before`. Returns its
/// outcome and output.
fn run_test(name: &str, before: &str) -> (Outcome, String) {
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let mut command = case(name);
    command.env(outcomes::VARIABLE, before);
    command
        .stdout(writer.try_clone().expect("a pipe's end"))
        .stderr(writer);
    let mut child = command.spawn().expect("the test binary can be started");
    // The command holds the write end of the pipe, which must be closed for reading to finish.
    drop(command);
    let (sender, output) = mpsc::channel();
    std::thread::spawn(move || {
        let mut chunk = [0; 4096];
        while let Ok(length @ 1..) = reader.read(&mut chunk) {
            let _ = sender.send(chunk[..length].to_vec());
        }
    });
    let began = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait().expect("our own child") {
            break status;
        }
        if began.elapsed() > TEST_DEADLINE {
            child.kill().expect("our own child");
            let _ = child.wait();
            let seconds = TEST_DEADLINE.as_secs();
            let why = format!("timed out after {seconds} s");
            return (Outcome::Failed(why), String::new());
        }
        std::thread::sleep(Duration::from_millis(2));
    };
    // Do not wait for end of file, because a process leaked by the test may keep the pipe open.
    let timeout = Duration::from_millis(if status.success() { 1 } else { 200 });
    let mut text = Vec::new();
    while let Ok(chunk) = output.recv_timeout(timeout) {
        text.extend(chunk);
    }
    let text = String::from_utf8_lossy(&text).into_owned();
    let outcome = if status.success() {
        Outcome::Passed
    } else if status.code() == Some(IGNORED.into()) {
        Outcome::Ignored(lacking(&text).unwrap_or("no reason given").to_owned())
    } else {
        Outcome::Failed(format!("{text}{status}"))
    };
    (outcome, text)
}

/// Polls `condition` until it holds. Panics with `description` after five seconds.
pub(crate) fn eventually(description: &str, condition: impl FnMut() -> bool) {
    eventually_with(|| description.to_owned(), condition);
}

/// Polls `condition` until it holds. Panics with the result of `description` after five seconds.
pub(crate) fn eventually_with(
    description: impl Fn() -> String,
    mut condition: impl FnMut() -> bool,
) {
    let began = Instant::now();
    while !condition() {
        assert!(
            began.elapsed() < Duration::from_secs(5),
            "timed out after 5 s waiting until {}",
            description()
        );
        std::thread::sleep(Duration::from_millis(1));
    }
}
