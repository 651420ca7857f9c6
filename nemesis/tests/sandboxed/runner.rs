//! A test runner that gives each test its own process, and whose flags and output are libtest's.
//! The tests of the bundled node use it too.
//!
//! Most tests wait more than they compute, so [`TESTS_PER_CORE`] run at a time on each core, the
//! longest first. `--test-threads` sets another number, and `--report-time` prints the durations.
//!
//! A test that needs a feature that this machine lacks calls [`lacks`] or [`skip`], and is reported
//! as ignored. `ORDEAL_REQUIRE` lists features whose absence is a failure instead, as in
//! `fuse netem`. The value `all` requires every feature, and each filter to match a test.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    env, fmt,
    fs::File,
    io::{Read, Seek},
    process::{Command, ExitCode, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

const TESTS_PER_CORE: usize = 5;

/// The time after which a test is considered hung, unless `ORDEAL_SEEDS` gives it more work.
const TEST_DEADLINE: Duration = Duration::from_secs(180);

/// The value of `ORDEAL_REQUIRE` that requires every feature.
const EVERYTHING: &str = "all";

/// The exit code of a skipped test.
const IGNORED: u8 = 77;

/// Whether this process's test was skipped.
static IS_LACKING: AtomicBool = AtomicBool::new(false);

/// The outcome of one test.
enum Outcome {
    Passed,
    /// The test failed with this output.
    Failed(String),
    /// The test was skipped for this reason.
    Ignored(String),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("ok"),
            Self::Failed(_) => f.write_str("FAILED"),
            Self::Ignored(why) => write!(f, "ignored, {why}"),
        }
    }
}

type Body = Box<dyn Fn(&[String]) + Sync>;

/// A test, or a program that tests start.
pub(crate) struct Case {
    name: String,
    /// Whether the runner starts it, as opposed to another test.
    is_test: bool,
    /// Whether it runs alone, after all others.
    is_last: bool,
    /// Whether it runs only with `--ignored`.
    is_slow: bool,
    /// The approximate duration, which decides the order of the tests.
    seconds: u32,
    body: Body,
}

impl Case {
    /// Creates a test. `path` is its full path, whose first component is the crate.
    pub(crate) fn test(path: &str, body: impl Fn() + Sync + 'static) -> Self {
        let (_, name) = path.split_once("::").expect("the path names the crate");
        Self {
            is_test: true,
            ..Self::program(name, move |_| body())
        }
    }

    /// Creates a program that tests start with [`case`] and their own arguments.
    pub(crate) fn program(name: &str, body: impl Fn(&[String]) + Sync + 'static) -> Self {
        Self {
            name: name.to_owned(),
            is_test: false,
            is_last: false,
            is_slow: false,
            seconds: 0,
            body: Box::new(body),
        }
    }

    /// Makes the test run alone, after all others.
    #[allow(dead_code, reason = "only the node's tests use it")]
    pub(crate) fn last(self) -> Self {
        let is_last = true;
        Self { is_last, ..self }
    }

    /// Makes the test run only with `--ignored`, which `.ci/long` passes.
    #[allow(dead_code, reason = "the node's tests do not use it")]
    pub(crate) fn slow(self) -> Self {
        let is_slow = true;
        Self { is_slow, ..self }
    }

    /// Declares that the test takes about `seconds`, so that it starts before shorter ones.
    pub(crate) fn lasting(self, seconds: u32) -> Self {
        Self { seconds, ..self }
    }
}

/// The command line. Flags that are not listed here have no effect.
#[derive(Default)]
struct Options {
    filters: Vec<String>,
    skipped: Vec<String>,
    threads: Option<usize>,
    switches: Vec<String>,
}

impl Options {
    fn parse(args: &[String]) -> Self {
        let (mut options, mut args) = (Self::default(), args.iter());
        while let Some(arg) = args.next() {
            let (flag, attached) = arg.split_once('=').unzip();
            let mut value = || {
                let value = attached.or_else(|| args.next().map(String::as_str));
                value.unwrap_or_else(|| panic!("{arg} needs a value"))
            };
            match flag.unwrap_or(arg) {
                "--skip" => options.skipped.push(value().to_owned()),
                "--test-threads" => options.threads = Some(value().parse().expect("a number")),
                "--color" | "--format" => _ = value(),
                flag if flag.starts_with('-') => options.switches.push(flag.to_owned()),
                _ => options.filters.push(arg.clone()),
            }
        }
        options
    }

    fn has(&self, switch: &str) -> bool {
        self.switches.iter().any(|given| given == switch)
    }

    fn matches(&self, case: &Case, filter: &str) -> bool {
        case.name == filter || !self.has("--exact") && case.name.contains(filter)
    }

    /// Returns true if `case` should run. `--ignored` selects the slow tests instead of the others.
    fn selects(&self, case: &Case) -> bool {
        let is_among = |filters: &[String]| filters.iter().any(|it| self.matches(case, it));
        case.is_test
            && self.has("--ignored") == case.is_slow
            && (self.filters.is_empty() || is_among(&self.filters))
            && !is_among(&self.skipped)
    }
}

/// Runs `cases` as selected by the command line.
pub(crate) fn main(cases: &[Case]) -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    if let [flag, name, rest @ ..] = args.as_slice()
        && flag == "--case"
    {
        let case = cases.iter().find(|case| case.name == *name);
        (case.expect("no such case").body)(rest);
        return ExitCode::from(if IS_LACKING.load(Relaxed) { IGNORED } else { 0 });
    }
    let options = Options::parse(&args);
    let mut tests: Vec<&Case> = cases.iter().filter(|it| options.selects(it)).collect();
    if options.has("--list") {
        for case in tests {
            println!("{}: test", case.name);
        }
        return ExitCode::SUCCESS;
    }
    let is_unmatched = |filter: &&String| !cases.iter().any(|it| options.matches(it, filter));
    if let Some(filter) = options.filters.iter().find(is_unmatched)
        && is_required(EVERYTHING)
    {
        println!("error: no test matches `{filter}`");
        return ExitCode::FAILURE;
    }
    tests.sort_by_key(|case| Reverse(case.seconds));
    run_tests(&tests, &options)
}

/// Returns true if `ORDEAL_REQUIRE` requires `feature`.
fn is_required(feature: &str) -> bool {
    let required = env::var("ORDEAL_REQUIRE").unwrap_or_default();
    required
        .split_whitespace()
        .any(|one| one == feature || one == EVERYTHING)
}

/// Marks the current test as ignored because this machine lacks `feature`. The test must return
/// afterward.
pub(crate) fn lacks(feature: &str, description: impl fmt::Display) {
    assert!(
        !is_required(feature),
        "{feature} is required here: {description}"
    );
    println!("lacking: {feature}: {description}");
    IS_LACKING.store(true, Relaxed);
}

/// Ends the current test as ignored because this machine lacks `feature`. Nothing is dropped, so
/// the test must not own a temporary directory yet.
pub(crate) fn skip(feature: &str, description: impl fmt::Display) -> ! {
    lacks(feature, description);
    std::process::exit(IGNORED.into())
}

/// Skips the test for lack of `feature` unless `command` succeeds.
pub(crate) fn require(feature: &str, command: &[&str]) {
    let why = match Command::new(command[0]).args(&command[1..]).output() {
        Ok(output) if output.status.success() => return,
        Ok(output) => String::from_utf8_lossy(&output.stderr).replace('\n', " "),
        Err(error) => error.to_string(),
    };
    skip(feature, format!("`{}` fails: {why}", command.join(" ")))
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

fn run_tests(tests: &[&Case], options: &Options) -> ExitCode {
    let began = Instant::now();
    println!("\nrunning {} tests", tests.len());
    let outcomes = Mutex::new(BTreeMap::new());
    let run = |name: &str| {
        let began = Instant::now();
        let (outcome, output) = run_test(name);
        let mut outcomes = outcomes.lock().expect("the lock is not poisoned");
        if options.has("--nocapture") || options.has("--no-capture") {
            print!("{output}");
        }
        let time = options.has("--report-time");
        let time = time.then(|| format!(" <{:.3}s>", began.elapsed().as_secs_f64()));
        println!("test {name} ... {outcome}{}", time.unwrap_or_default());
        outcomes.insert(name.to_owned(), outcome);
    };
    let (last, others): (Vec<&Case>, Vec<&Case>) = tests.iter().partition(|case| case.is_last);
    let (next, cores) = (AtomicUsize::new(0), thread::available_parallelism());
    let default = cores.map_or(1, usize::from) * TESTS_PER_CORE;
    thread::scope(|scope| {
        for _ in 0..options.threads.unwrap_or(default) {
            scope.spawn(|| {
                while let Some(case) = others.get(next.fetch_add(1, Relaxed)) {
                    run(&case.name);
                }
            });
        }
    });
    for case in last {
        run(&case.name);
    }
    let outcomes = outcomes.into_inner().expect("the lock is not poisoned");
    report(&outcomes, began)
}

fn report(outcomes: &BTreeMap<String, Outcome>, began: Instant) -> ExitCode {
    let count = |is: fn(&&Outcome) -> bool| outcomes.values().filter(is).count();
    let passed = count(|it| matches!(it, Outcome::Passed));
    let failed = count(|it| matches!(it, Outcome::Failed(_)));
    let ignored = outcomes.len() - passed - failed;
    let (verdict, code) = match failed {
        0 => ("ok", ExitCode::SUCCESS),
        _ => {
            println!("\nfailures:");
            ("FAILED", ExitCode::FAILURE)
        }
    };
    for (name, outcome) in outcomes {
        if let Outcome::Failed(output) = outcome {
            println!("\n---- {name} ----\n{output}");
        }
    }
    println!(
        "\ntest result: {verdict}. {passed} passed; {failed} failed; {ignored} ignored; \
         0 measured; 0 filtered out; finished in {:.2}s\n",
        began.elapsed().as_secs_f64()
    );
    code
}

/// Runs test `name` in its own process. Returns its outcome and output.
fn run_test(name: &str) -> (Outcome, String) {
    // Unlike a pipe, a file can be read to its end while a process that the test leaked is alive.
    let mut file = tempfile::tempfile().expect("a temporary file");
    let writer = || File::try_clone(&file).expect("a second descriptor");
    let child = case(name).stdout(writer()).stderr(writer()).spawn();
    let (mut child, began) = (child.expect("the test binary starts"), Instant::now());
    let (has_deadline, mut remark) = (env::var_os("ORDEAL_SEEDS").is_none(), "");
    let status = loop {
        if let Some(status) = child.try_wait().expect("our own child") {
            break status;
        }
        if has_deadline && began.elapsed() > TEST_DEADLINE {
            child.kill().expect("our own child");
            remark = ", because the test hung";
        }
        thread::sleep(Duration::from_millis(10));
    };
    let mut text = Vec::new();
    let read = file.rewind().and_then(|()| file.read_to_end(&mut text));
    read.expect("the output can be read");
    let text = String::from_utf8_lossy(&text).into_owned();
    let outcome = if status.success() {
        Outcome::Passed
    } else if status.code() == Some(IGNORED.into()) {
        Outcome::Ignored(lacking(&text).unwrap_or("no reason given").to_owned())
    } else {
        Outcome::Failed(format!("{text}{status}{remark}"))
    };
    (outcome, text)
}
