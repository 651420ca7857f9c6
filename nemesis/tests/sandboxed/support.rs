//! The environments in which tests run, and waits for conditions.

pub(crate) mod line;
pub(crate) mod probes;

use std::{
    process::{Child, Command},
    sync::Mutex,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Node,
    disk::{Directories, DiskError, FuseDisks},
    injector::{FaultEvent, FaultPhase, Stop},
    sandbox::{self, Sandbox, SandboxError},
};

pub(crate) use crate::runner::{case, lacking, lacks};

/// The limit of every wait for something that must happen. It only ends a hang.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Lists a module's cases, each as `PLACE FUNCTION`. A long test adds `: SECONDS`.
///
/// | place | the function runs |
/// |---|---|
/// | `Inside` | in a sandbox, as the harness does |
/// | `OnDisks` | in a sandbox in which FUSE disks can be mounted |
/// | `Outside` | in an ordinary process, which can start sandboxes and observe them |
/// | `Afterwards` | in an ordinary process, after all other tests |
/// | `Program` | only if a test starts it |
#[macro_export]
macro_rules! cases {
    (@ Program $name:ident) => { Case::program(stringify!($name), $name) };
    (@ Afterwards $name:ident) => { Case::test(cases!(@ $name), $name).last() };
    (@ Inside $name:ident) => { Case::test(cases!(@ $name), || support::inside($name)) };
    (@ OnDisks $name:ident) => { Case::test(cases!(@ $name), || support::on_disks($name)) };
    (@ Outside $name:ident) => { Case::test(cases!(@ $name), || support::outside($name)) };
    (@ $name:ident) => { concat!(module_path!(), "::", stringify!($name)) };
    ($($place:ident $name:ident $(: $seconds:literal)?),+ $(,)?) => {
        vec![$(cases!(@ $place $name)$(.lasting($seconds))?),+]
    };
}

/// Runs `test` in a sandbox, or marks it as ignored if namespaces are forbidden.
pub(crate) fn inside(test: impl FnOnce(&Sandbox)) {
    match sandbox::enter() {
        Ok(sandbox) => test(&sandbox),
        Err(error @ SandboxError::Forbidden(_)) => lacks("namespaces", error),
        Err(error) => panic!("{error}"),
    }
}

pub(crate) fn on_disks(test: fn(&Sandbox)) {
    inside(|sandbox| {
        if has_disks(sandbox) {
            test(sandbox);
        }
    });
}

/// Runs `test` in this process, or marks it as ignored if a child cannot enter a sandbox.
pub(crate) fn outside(test: fn()) {
    let output = case("enters").output().unwrap().stdout;
    match lacking(&String::from_utf8_lossy(&output)) {
        Some(why) => lacks("namespaces", why.trim_start_matches("namespaces: ")),
        None => test(),
    }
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

/// Returns a sink for an injector that runs one long fault. It runs `body` while the fault is
/// active and the injector waits, and then has the fault healed.
///
/// `phase` is `Installed`, or `Healing` for a fault that only `body` can confirm. In that case the
/// injector never applies a stimulus, however long `body` takes to hit the fault.
pub(crate) fn hold<'a>(
    phase: FaultPhase,
    stop: &'a Stop,
    body: impl FnOnce() + Send + 'a,
) -> impl Fn(&FaultEvent) + Sync + 'a {
    let body = Mutex::new(Some(body));
    move |event| {
        if event.what == phase {
            body.lock().unwrap().take().expect("there is one fault")();
        }
        if event.what == phase || phase == FaultPhase::Healing {
            stop.request();
        }
    }
}

/// Busy loops that run until this value is dropped.
pub(crate) struct BusyLoops(Vec<Child>);

impl BusyLoops {
    /// Starts two loops in separate sessions, because the scheduler divides CPU time between
    /// sessions. The concurrent tests add to the load.
    pub(crate) fn start() -> Self {
        let spin = ["sh", "-c", "while kill -0 $PPID; do :; done"];
        let start = |_| Command::new("setsid").args(spin).spawn().unwrap();
        Self((0..2).map(start).collect())
    }
}

impl Drop for BusyLoops {
    fn drop(&mut self) {
        for process in &mut self.0 {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// Polls `condition` until it holds. Panics with `description` after [`TIMEOUT`].
pub(crate) fn eventually(description: &str, condition: impl FnMut() -> bool) {
    eventually_with(|| description.to_owned(), condition);
}

/// Polls `condition` until it holds. Panics with the result of `description` after [`TIMEOUT`].
pub(crate) fn eventually_with(
    description: impl Fn() -> String,
    mut condition: impl FnMut() -> bool,
) {
    let began = Instant::now();
    while !condition() {
        let waited = began.elapsed();
        assert!(
            waited < TIMEOUT,
            "timed out waiting until {}",
            description()
        );
        let [least, most] = [1, 20].map(Duration::from_millis);
        std::thread::sleep((waited / 8).clamp(least, most));
    }
}
