//! The test runner: libtest's command line and output, a limit on concurrent clusters, and tests
//! that are ignored at run time because they lack a prerequisite.
//!
//! The output and the filters see a test's [`Kind`] as a prefix of its name: `[cluster]`,
//! `[server]`, `[slow]` or `[benchmark]`. So `--list '[cluster]'` lists the real clusters of the
//! default suite.

use crate::prerequisite::{self, Ignored};
use clap::Parser;
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use nix::sys::signal::{SigHandler, Signal, signal};
use parking_lot::{Condvar, Mutex};
use std::any::Any;
use std::cmp::Reverse;
use std::panic;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

/// The number of tests that may have a cluster at the same time. Clusters are mostly idle, so about
/// this many keep two cores busy. A slow test has a larger cluster, and counts twice. The servers
/// of a built-in system can keep one core busy, so their test counts three times.
const CLUSTERS_MAX: usize = 6;

/// Declares the tests of a module. A function that is not listed is reported as dead code.
///
/// A name alone is a plain test. Otherwise a [`Kind`] follows, as in `name: Cluster(5)`. A test
/// that consists of one call needs no function: `name => assert_served("etcd")`.
macro_rules! tests {
    ($($name:ident $(: $kind:ident $arguments:tt)? $(=> $call:expr)?),* $(,)?) => {
        pub(crate) const TESTS: &[crate::runner::Test] = &[$(crate::runner::Test {
            path: concat!(module_path!(), "::", stringify!($name)),
            kind: tests!(@kind $($kind $arguments)?),
            body: tests!(@body $name $($call)?),
        }),*];
    };
    (@body $name:ident) => { $name };
    (@body $name:ident $call:expr) => { || $call };
    (@kind) => { crate::runner::Kind::Plain };
    (@kind $kind:ident $arguments:tt) => { crate::runner::Kind::$kind $arguments };
}

/// What a test needs from the machine.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    /// Starts no real cluster.
    Plain,
    /// Starts no real cluster, but spends about this many seconds waiting.
    Waiting(u32),
    /// Starts real clusters, one at a time, and takes about this many seconds. The longest tests
    /// start first.
    Cluster(u32),
    /// Like `Cluster`, and needs no namespaces.
    Unprivileged(u32),
    /// Like `Cluster`, for a built-in system whose server may not be installed.
    Server(u32),
    /// Like `Cluster`, but runs only with `--ignored` or `--include-ignored`, for this reason.
    Slow(&'static str),
    /// Like `Slow`, and no other cluster runs at the same time.
    SlowAlone(&'static str),
    /// Asserts a speed. It runs alone, and only with `--bench`.
    Benchmark(),
}

impl Kind {
    /// Returns the expected duration.
    fn seconds(self) -> u32 {
        match self {
            Kind::Plain => 0,
            Kind::Waiting(seconds)
            | Kind::Cluster(seconds)
            | Kind::Unprivileged(seconds)
            | Kind::Server(seconds) => seconds,
            Kind::Slow(_) => u32::MAX - 1,
            Kind::SlowAlone(_) | Kind::Benchmark() => u32::MAX,
        }
    }

    /// Returns the prefix of the test's name, and the number of slots that it takes in its lane.
    fn label_and_slots(self) -> (&'static str, usize) {
        match self {
            Kind::Plain | Kind::Waiting(_) => ("", 1),
            Kind::Cluster(_) | Kind::Unprivileged(_) => ("cluster", 1),
            Kind::Server(_) => ("server", 3),
            Kind::Slow(_) => ("slow", 2),
            Kind::SlowAlone(_) => ("slow", CLUSTERS_MAX),
            Kind::Benchmark() => ("benchmark", CLUSTERS_MAX),
        }
    }
}

/// An entry of [`tests!`].
pub(crate) struct Test {
    pub(crate) path: &'static str,
    pub(crate) kind: Kind,
    pub(crate) body: fn(),
}

impl Test {
    /// Returns the path without the name of the crate.
    fn name(&self) -> &'static str {
        self.path.split_once("::").unwrap().1
    }

    /// Runs the test in a thread that has its name.
    fn run(&self) -> Result<Completion, Failed> {
        let (kind, body) = (self.kind, self.body);
        let thread = std::thread::Builder::new().name(self.name().to_owned());
        let thread = thread.spawn(move || {
            if !matches!(kind, Kind::Plain | Kind::Waiting(_) | Kind::Unprivileged(_)) {
                prerequisite::namespaces();
            }
            body();
        });
        match thread?
            .join()
            .map_err(Box::<dyn Any + Send>::downcast::<Ignored>)
        {
            Ok(()) => Ok(Completion::Completed),
            Err(Ok(ignored)) => Ok(Completion::ignored_with(ignored.0)),
            Err(Err(_)) => {
                let mut panics = PANICS.lock();
                let own = panics.extract_if(.., |(thread, _)| thread == self.name());
                Err(own.map(|(_, message)| message).collect::<String>().into())
            }
        }
    }
}

/// The messages of the panics in tests, each with the name of its thread.
static PANICS: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

/// Returns true if the current thread unwinds from a failure, and not from a missing prerequisite.
pub(crate) fn has_failed() -> bool {
    let current = std::thread::current();
    let is_own = |(thread, _): &(String, String)| Some(thread.as_str()) == current.name();
    std::thread::panicking() && PANICS.lock().iter().any(is_own)
}

/// Keeps the panics of tests for the list of failures. Those of other threads are printed at once.
fn capture_panics() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| match std::thread::current().name() {
        Some(name) if name != "main" => {
            PANICS.lock().push((name.to_owned(), format!("{panic}\n")));
        }
        _ => print(panic),
    }));
}

/// A shell's background job ignores SIGINT, and its children would inherit that. With a handler
/// that does nothing, this process still ignores it, but its children do not.
#[allow(unsafe_code, reason = "there is no safe way to set a handler")]
fn let_children_be_interrupted() {
    extern "C" fn nothing(_: i32) {}
    // SAFETY: none of these handlers executes any code.
    unsafe {
        if matches!(
            signal(Signal::SIGINT, SigHandler::SigDfl),
            Ok(SigHandler::SigIgn)
        ) {
            signal(Signal::SIGINT, SigHandler::Handler(nothing)).unwrap();
        }
    }
}

/// A queue of tests that share a number of slots, and start in the order of their tickets.
struct Lane {
    /// The next ticket to start, and the number of free slots.
    state: Mutex<(usize, usize)>,
    changed: Condvar,
}

impl Lane {
    fn new(slots: usize) -> Arc<Self> {
        let (state, changed) = (Mutex::new((0, slots)), Condvar::new());
        Arc::new(Lane { state, changed })
    }

    /// Waits for the turn of `ticket`, and holds `slots` during `work`, which must not panic.
    fn run<T>(&self, ticket: usize, slots: usize, work: impl FnOnce() -> T) -> T {
        let mut state = self.state.lock();
        let must_wait = |&mut (next, free): &mut _| next != ticket || free < slots;
        self.changed.wait_while(&mut state, must_wait);
        *state = (ticket + 1, state.1 - slots);
        drop(state);
        self.changed.notify_all();
        let result = work();
        self.state.lock().1 += slots;
        self.changed.notify_all();
        result
    }
}

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    libtest: Arguments,
    /// More filters. A test runs if it matches any
    filters: Vec<String>,
    /// Print the duration of each test
    #[arg(long)]
    report_time: bool,
}

impl Options {
    /// Returns true if the filters, `--skip` and `--ignored` select `trial`.
    fn selects(&self, trial: &Trial) -> bool {
        let mut filters = self.filters.iter().cloned().map(Some);
        let matches = |filter| {
            let mut arguments = self.libtest.clone();
            arguments.filter = filter;
            !arguments.is_filtered_out(trial)
        };
        matches(self.libtest.filter.clone()) || filters.any(matches)
    }
}

/// Runs the tests that the command line selects. Tests with clusters mostly wait and plain tests
/// compute, so each kind has its own lane, and the lanes run side by side.
pub(crate) fn run(modules: &[&'static [Test]]) -> ExitCode {
    let mut options = Options::parse();
    let mut tests: Vec<&Test> = modules.iter().copied().flatten().collect();
    let is_bench = std::mem::take(&mut options.libtest.bench);
    tests.retain(|test| matches!(test.kind, Kind::Benchmark()) == is_bench);
    tests.sort_by_key(|test| Reverse(test.kind.seconds()));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut lanes = [(Lane::new(cores), 0..), (Lane::new(CLUSTERS_MAX), 0..)];
    let mut arguments = options.libtest.clone();
    let includes_slow = arguments.ignored || arguments.include_ignored || arguments.list;
    // libtest-mimic takes only one filter, so it is given the names of the tests to skip instead.
    (arguments.filter, arguments.skip, arguments.exact) = (None, Vec::new(), true);
    let mut trials = Vec::new();
    for test in tests {
        let (label, slots) = test.kind.label_and_slots();
        let slow = match test.kind {
            Kind::Slow(reason) | Kind::SlowAlone(reason) => Some(reason),
            _ => None,
        };
        // A slow test that does not run is not flagged, because only then is its reason printed.
        let is_flagged = slow.is_some() && includes_slow;
        let labelled = |trial: Trial| trial.with_kind(label).with_ignored_flag(is_flagged);
        let idle = Trial::ignorable_test(test.name(), move || {
            let reason = slow.map(str::to_owned);
            Ok(Completion::Ignored { reason })
        });
        let idle = labelled(idle);
        let is_selected = options.selects(&idle);
        if !is_selected {
            arguments.skip.push(test.name().to_owned());
        }
        if !is_selected || (slow.is_some() && !includes_slow) {
            trials.push(idle);
            continue;
        }
        let (lane, tickets) = &mut lanes[usize::from(!matches!(test.kind, Kind::Plain))];
        let (lane, ticket) = (lane.clone(), tickets.next().unwrap());
        let work = move || {
            let (start, outcome) = (Instant::now(), test.run());
            if options.report_time {
                eprintln!("{:.1} s: {}", start.elapsed().as_secs_f64(), test.name());
            }
            outcome
        };
        let queued = move || lane.run(ticket, slots, work);
        trials.push(labelled(Trial::ignorable_test(test.name(), queued)));
    }
    // Every test waits for its lane in a thread of its own, unless `--test-threads` allows fewer.
    arguments.test_threads.get_or_insert(trials.len());
    capture_panics();
    let_children_be_interrupted();
    libtest_mimic::run(&arguments, trials).exit_code()
}
