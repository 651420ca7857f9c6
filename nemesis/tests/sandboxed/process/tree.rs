//! Tests that faults reach every process of a node: wrapper scripts, workers, daemons, and
//! processes whose main thread has exited.

use std::{
    collections::BTreeSet, fs, net::TcpListener, path::Path, process::Command, sync::Arc,
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    time::ClockId,
    unistd::Pid,
};
use ordeal_nemesis::{
    DiskFaultKind, Skew,
    clock::{Clocks, VdsoClocks},
    disk::SeccompDisks,
    process::{Lifecycle, Prepare, SpawnOptions, State},
    sandbox::Sandbox,
};

use super::{on_sigterm, sleeps};
use crate::support::{
    self, N1, TIMEOUT, case, data_limit, exists, pids, single::Single, thread_states,
};

// ---------------------------------------------------------------- programs

/// Keeps running after its main thread has exited.
#[allow(unsafe_code, reason = "no safe wrapper ends a single thread")]
pub(crate) fn loses_its_main_thread(_: &[String]) {
    std::thread::spawn(|| {
        let _listener = TcpListener::bind("10.77.0.1:7000").unwrap();
        sleeps(&[]);
    });
    // SAFETY: the call exits only this thread, which holds no lock or resource that others wait
    // for.
    unsafe { libc::syscall(libc::SYS_exit, 0) };
}

/// Prints a line for each SIGTERM, and exits shortly after the first.
pub(crate) fn counts_sigterms(_: &[String]) {
    on_sigterm(|| {
        println!("goodbye");
        std::thread::spawn(|| on_sigterm(|| println!("goodbye again")));
        std::thread::sleep(Duration::from_millis(150));
    });
}

/// Listens on a TCP port, as a daemon would.
pub(crate) fn listens(_: &[String]) {
    let _listener = TcpListener::bind("10.77.0.1:7000").unwrap();
    println!("server {}", std::process::id());
    sleeps(&[]);
}

/// Allocates 64 MiB and exits.
pub(crate) fn allocates(_: &[String]) {
    std::hint::black_box(vec![1_u8; 64 << 20]);
    println!("allocated");
}

/// Prints the time every 2 ms.
pub(crate) fn prints_the_time(args: &[String]) {
    loop {
        println!("{} {}", args[0], now_s());
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn now_s() -> i64 {
    ClockId::CLOCK_REALTIME.now().unwrap().tv_sec()
}

// ---------------------------------------------------------------- scripts

/// Returns a node command that runs `script`, in which `$NODE` starts a helper program of this
/// binary.
pub(super) fn script(text: &str) -> Command {
    let program = std::env::current_exe().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", text]);
    shell.env("NODE", format!("{} --case", program.display()));
    shell
}

/// Returns true if only this process and the sandbox's init are running.
fn is_alone() -> bool {
    pids().into_iter().filter(|pid| runs(*pid)).count() == 2
}

/// Returns true if `pid` exists, and is neither a zombie (`Z`) nor being reaped (`X`).
fn runs(pid: u32) -> bool {
    thread_states(pid)
        .chars()
        .any(|state| !matches!(state, 'Z' | 'X'))
}

// ---------------------------------------------------------------- tests

pub(crate) fn faults_work_after_the_main_thread_exits(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("loses_its_main_thread"));
    let pid = node.start();
    support::eventually("the main thread has exited", || {
        thread_states(pid).starts_with('Z')
    });
    for _ in 0..3 {
        let paused = node.processes.pause(N1).unwrap();
        assert_eq!((paused.pid, paused.threads), (pid, 1));
        assert_eq!(thread_states(pid), "ZT");
        assert!(node.processes.listens(N1).unwrap());
        assert_eq!(node.processes.resume(N1).unwrap(), pid);
        assert_ne!(thread_states(pid), "ZT");
    }
    let limited = node.processes.limit_memory(N1, 1 << 20).unwrap();
    assert!(limited.had > 0 && node.processes.memory(N1).unwrap() >= limited.had);
    node.processes.allow_memory(N1).unwrap();
    node.processes.slow(N1, 20).unwrap();
    let slowed = || node.processes.slowed(N1).unwrap();
    support::eventually("the process is stopped periodically", || slowed().stops > 2);
    node.processes.hasten(N1).unwrap();
    node.processes.kill(N1).unwrap();
    assert!(!exists(pid));
    node.assert_no_deaths();
}

pub(crate) fn wrapped_server_gets_exactly_one_sigterm(sandbox: &Sandbox) {
    for text in [
        "$NODE counts_sigterms & wait $!",
        "setsid $NODE counts_sigterms & wait $!",
        "trap 'kill $!; wait $!' TERM; $NODE counts_sigterms & wait $!",
        "$NODE counts_sigterms; echo over",
        "exec $NODE counts_sigterms",
    ] {
        let node = Single::new(sandbox, &script(text));
        node.start();
        let stopped = node.processes.terminate(N1, TIMEOUT).unwrap();
        assert!(stopped.in_order, "{text}: {stopped:?}");
        assert!(
            stopped.gone_after_us >= 150_000,
            "{text}: the server was given time to exit"
        );
        assert_eq!(node.count("goodbye"), 1, "{text}: {}", node.log());
        assert!(is_alone(), "{text}");
        node.assert_no_deaths();
    }
}

pub(crate) fn wrapped_server_that_ignores_sigterm_is_killed(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &script("$NODE ignores_sigterm & wait $!"));
    node.start();
    let timeout = Duration::from_secs(2);
    let stopped = node.processes.terminate(N1, timeout).unwrap();
    assert!(!stopped.in_order, "{stopped:?}");
    // The root's exit status is followed by a remark about the processes that were killed.
    assert!(
        stopped.status.starts_with("signal: 15 (SIGTERM),"),
        "{stopped:?}"
    );
    assert!(is_alone());
    node.assert_no_deaths();
}

pub(crate) fn kill_prevents_a_supervisor_from_respawning(sandbox: &Sandbox) {
    // A supervisor, its workers, and a steady stream of short-lived children.
    let text = "supervise() { while :; do $1; echo restarted; done; }
        busy() { while :; do sleep 0.001; done; }
        supervise busy & supervise \"$NODE works\" & setsid sh -c \"$NODE works & exit\"
        echo ready; wait";
    for _ in 0..10 {
        let node = Single::new(sandbox, &script(text));
        node.start();
        node.await_count("worker ", 2);
        node.processes.kill(N1).unwrap();
        assert!(is_alone(), "no process is left when kill returns");
        assert!(!node.log().contains("restarted"), "{}", node.log());
        node.assert_no_deaths();
    }
}

pub(crate) fn kill_does_not_wake_the_children(sandbox: &Sandbox) {
    support::require("bash", &["bash", "--version"]);
    // With job control, each job has its own process group, which the root's exit orphans.
    let text = r#"exec bash -c 'set -m; for job in $(seq 30); do
        (trap "echo hangup" HUP; echo job; sleep 99 & wait) & done; echo ready; wait'"#;
    for _ in 0..5 {
        let node = Single::new(sandbox, &script(text));
        node.start();
        node.await_count("job", 30);
        node.processes.kill(N1).unwrap();
        assert!(!node.log().contains("hangup"), "{}", node.log());
    }
}

pub(crate) fn daemon_keeps_the_node_alive(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &script("setsid $NODE listens & echo started"));
    let pid = node.start();
    let server = node.logged("server ")[0];
    support::eventually("the root process has exited", || thread_states(pid) == "Z");
    let paused = node.processes.pause(N1).unwrap();
    assert_eq!((paused.pid, paused.processes), (pid, 1));
    assert_eq!(thread_states(server), "T");
    node.processes.resume(N1).unwrap();
    node.processes.kill(N1).unwrap();
    assert!(!runs(server) && !exists(pid));
    assert_eq!(node.processes.state(N1), State::Ended { pid });

    node.start();
    let server = node.logged("server ")[1];
    let stopped = node.processes.terminate(N1, TIMEOUT).unwrap();
    assert!(stopped.in_order && !runs(server), "{stopped:?}");
    node.assert_no_deaths();

    let pid = node.start();
    let server = node.logged("server ")[2];
    support::eventually("the root process has exited", || thread_states(pid) == "Z");
    // A daemon that exits before anyone has seen it leaves no trace.
    assert!(node.processes.memory(N1).unwrap() > 0);
    kill(Pid::from_raw(server.try_into().unwrap()), Signal::SIGKILL).unwrap();
    let exit = node.await_exit();
    assert_eq!(exit.pid, pid);
    // The root's exit status is followed by a remark about the daemon.
    assert!(exit.status.starts_with("exit status: 0,"), "{exit:?}");
}

pub(crate) fn crash_of_a_daemon_during_a_stop_is_reported(sandbox: &Sandbox) {
    let daemon = "ulimit -c 0; trap \"kill -SEGV $$\" TERM; echo server $$; echo ready; \
                  while :; do sleep 0.05; done";
    let node = Single::new(sandbox, &script(&format!("setsid sh -c '{daemon}' &")));
    let pid = node.start();
    node.logged("server ");
    support::eventually("the root process has exited", || thread_states(pid) == "Z");
    // The supervisor must have found the daemon before it exits.
    support::eventually("the daemon is watched", || {
        has_pidfd_of(node.logged("server ")[0])
    });

    let _ = node.processes.terminate(N1, TIMEOUT);
    if keeps_exit_statuses() {
        let exit = node.await_exit();
        assert!(exit.status.starts_with("signal: 11"), "{exit:?}");
    } else {
        node.assert_no_deaths();
    }
}

/// Returns true if this process has a pidfd of the process `pid`.
fn has_pidfd_of(pid: u32) -> bool {
    let mut descriptors = fs::read_dir("/proc/self/fdinfo").unwrap().flatten();
    descriptors.any(|entry| {
        let info = fs::read_to_string(entry.path()).unwrap_or_default();
        info.contains(&format!("Pid:\t{pid}\n"))
    })
}

/// Returns true if the kernel reports the exit status of a process to the holder of its pidfd.
fn keeps_exit_statuses() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let numbers = release.split(['.', '-']).take(2);
    Vec::from_iter(numbers.map(|number| number.trim().parse::<u32>().unwrap())) >= vec![6, 15]
}

pub(crate) fn kill_just_after_daemonizing_is_expected(sandbox: &Sandbox) {
    let text = "setsid $NODE sleeps & until [ -e go ]; do :; done";
    for _ in 0..20 {
        let node = Single::new(sandbox, &script(text));
        node.start();
        fs::write(node.directory.path().join("go"), "").unwrap();
        node.processes.kill(N1).unwrap();
        node.assert_no_deaths();
    }
}

pub(crate) fn children_of_a_failed_root_are_killed(sandbox: &Sandbox) {
    let text = "setsid $NODE sleeps & while ! grep -q ready log; do :; done; exit 3";
    let node = Single::new(sandbox, &script(text));
    let pid = node.start();
    let exit = node.await_exit();
    assert_eq!((exit.pid, exit.status.as_str()), (pid, "exit status: 3"));
    support::eventually("no process is left", is_alone);
}

pub(crate) fn memory_limit_reaches_a_wrapped_server(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &script("$NODE sleeps & wait $!"));
    node.start();
    let had = node.processes.memory(N1).unwrap();
    let limited = node.processes.limit_memory(N1, 64 << 20).unwrap();
    assert_eq!((limited.had, limited.limit), (had, had + (64 << 20)));
    assert!(node.processes.memory(N1).unwrap() >= had);
    let limits = || pids().into_iter().filter_map(data_limit).count();
    assert_eq!(limits(), 2, "the script and its server");
    node.processes.allow_memory(N1).unwrap();
    assert_eq!(limits(), 0);
}

pub(crate) fn allocation_failure_before_a_long_dump_explains_the_exit(sandbox: &Sandbox) {
    let text = "echo ready; until [ -e fail ]; do sleep 0.01; done
        echo mprotect: Cannot allocate memory; seq 5000
        until [ -e exit ]; do sleep 0.01; done; exit 1";
    for is_lifted_before_the_exit in [false, true] {
        let node = Single::new(sandbox, &script(text));
        let [fail, exit] = ["fail", "exit"].map(|name| node.directory.path().join(name));
        node.start();
        node.processes.limit_memory(N1, 64 << 20).unwrap();
        fs::write(fail, "").unwrap();
        if is_lifted_before_the_exit {
            support::eventually("the failure is logged", || {
                node.processes.refused_memory(N1).is_some()
            });
            node.processes.allow_memory(N1).unwrap();
        }
        fs::write(exit, "").unwrap();
        let exit = node.await_exit();
        assert!(exit.mentions_out_of_memory(), "{exit:?}");
    }
}

pub(crate) fn allocation_failure_of_a_respawned_server_is_reported(sandbox: &Sandbox) {
    let text = "echo ready; while :; do $NODE allocates; sleep 0.02; done";
    let node = Single::new(sandbox, &script(text));
    node.start();
    node.await_count("allocated", 1);
    let limited = node.processes.limit_memory(N1, 1 << 20).unwrap();
    let refused = || node.processes.refused_memory(N1);
    support::eventually("an allocation fails", || refused().is_some());
    assert!(refused().unwrap().contains("memory allocation of"));
    let pid = limited.pid;
    assert_eq!(node.processes.state(N1), State::Running { pid });
    node.processes.allow_memory(N1).unwrap();
    assert_eq!(refused(), None);
}

/// Holds 64 MiB while it runs a small server as its child.
pub(crate) fn supervises(_: &[String]) {
    let held = vec![1_u8; 64 << 20];
    // Copy the executable, because limits are tracked by executable name.
    let server = Path::new("server");
    if !server.exists() {
        fs::copy(std::env::current_exe().unwrap(), server).unwrap();
    }
    println!("ready");
    let mut server = Command::new("./server");
    server.args(["--case", "works"]).status().unwrap();
    std::hint::black_box(held);
}

pub(crate) fn restarted_server_keeps_its_memory_limit(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &script("exec $NODE supervises"));
    let server = |incarnation: usize| {
        node.await_count("worker ", incarnation);
        node.logged("worker ")[incarnation - 1]
    };
    let limit = |pid| data_limit(pid).unwrap();
    node.start();
    let first = server(1);
    node.processes.limit_memory(N1, 8 << 20).unwrap();
    let before = limit(first);
    assert!(
        before < 64 << 20,
        "the small server is limited to {before} bytes"
    );
    node.processes.kill(N1).unwrap();
    node.start();
    node.processes.limit_memory(N1, 64 << 20).unwrap();
    let second = server(2);
    node.processes.memory(N1).unwrap();
    assert_eq!(
        limit(second),
        before,
        "the server does not get its supervisor's limit"
    );
    node.processes.allow_memory(N1).unwrap();
    node.processes.kill(N1).unwrap();
    node.assert_no_deaths();
}

/// A script with three kinds of process: a child that calls exec, a forked child whose own children
/// call exec, and the root after it calls exec.
const CLOCKS: &str = "$NODE prints_the_time child & \
                      (while :; do date +'date %s'; sleep 0.002; done) & \
                      exec $NODE prints_the_time own";

pub(crate) fn clock_skew_reaches_every_process(sandbox: &Sandbox) {
    assert_clocks_agree(sandbox, |_, _| None);
}

/// A process can have only one seccomp listener, and the disk backend installs its own first.
pub(crate) fn clock_skew_works_with_the_seccomp_disk_backend(sandbox: &Sandbox) {
    assert_clocks_agree(sandbox, |directory, clocks| {
        let (paths, faults) = ([(N1, directory.to_owned())], [DiskFaultKind::FsyncError]);
        let disks = SeccompDisks::new(paths.into(), &faults.into()).unwrap();
        let disks = disks.with_clocks(Arc::clone(clocks));
        Some(Arc::new(move |node, command| disks.filter(node, command)))
    });
}

fn assert_clocks_agree(
    sandbox: &Sandbox,
    prepare: impl FnOnce(&Path, &Arc<VdsoClocks>) -> Option<Prepare>,
) {
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let directory = tempfile::tempdir().unwrap();
    let options = SpawnOptions {
        prepare: prepare(directory.path(), &clocks),
        clocks: Some(Arc::clone(&clocks)),
    };
    let node = Single::with_options(sandbox, &script(CLOCKS), &options);
    let hour = Skew::Offset {
        ns: 3_600_000_000_000,
    };
    let mut seen = 0;
    for start in [None, Some(hour)] {
        clocks.set(N1, start).unwrap();
        let pid = node.processes.start(N1).unwrap();
        // The initial skew must apply from each process's first line of output.
        assert_all_are_ahead(&node, seen, 0, start.is_some());
        for skew in [Some(hour), None, Some(hour)] {
            let reading = clocks.set(N1, skew).unwrap().unwrap();
            let hours = i64::from(skew.is_some());
            let expected = (pid, hours * 3_600_000_000_000);
            assert_eq!((reading.pid, reading.ahead_ns), expected);
            seen = node.log().lines().count();
            // Skip one line each, which may hold a time read before the change.
            assert_all_are_ahead(&node, seen, 1, skew.is_some());
        }
        node.processes.kill(N1).unwrap();
        seen = node.log().lines().count();
    }
}

/// Asserts that all times logged after line `from` are one hour ahead if `an_hour` is true, and
/// correct otherwise. Ignores the first `skip` times of each process.
fn assert_all_are_ahead(node: &Single, from: usize, skip: usize, an_hour: bool) {
    for prefix in ["own ", "child ", "date "] {
        let logged = || {
            let log = node.log();
            // The last line may be incomplete.
            let whole = log.rfind('\n').map_or("", |end| &log[..end]);
            let lines = whole.lines().skip(from);
            let logged = lines.filter_map(|line| line.strip_prefix(prefix)?.parse::<i64>().ok());
            logged.skip(skip).collect::<Vec<_>>()
        };
        support::eventually("the process prints the time", || logged().len() > 3);
        let ahead = logged()
            .into_iter()
            .map(|logged| (logged - now_s() + 1800).div_euclid(3600));
        let ahead: BTreeSet<i64> = ahead.collect();
        assert_eq!(ahead, [i64::from(an_hour)].into(), "{prefix}");
    }
}
