//! Clock faults, as observed through system calls. The expectations are those of
//! clock_nanosleep(2) and futex(2) for a step of the real clock.
//!
//! The skews are so large that a wait which ignored one would end at once or outlast the test.

use std::{
    collections::BTreeMap,
    fs,
    process::Command,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Skew,
    clock::{Clocks, VdsoClocks},
    disk::{Directories, FuseDisks},
    internal::TimeInterface,
    process::Lifecycle,
    sandbox::Sandbox,
};

use super::{
    Measured,
    clock::{now_ns, with_clocks},
    clock_programs::{arms_timers, reads_without_the_vdso, waits_for_a_deadline},
};
use crate::{
    cases, measured_here,
    runner::Case,
    support::{self, N1, case, eventually, eventually_some, single::Single, sys::signal_thread},
};

pub(crate) fn programs() -> Vec<Case> {
    cases![Program waits_for_a_deadline, Program reads_without_the_vdso, Program arms_timers]
}

pub(crate) fn rows() -> Vec<Measured> {
    measured_here! {
        "`clock n1: ±3600s`, deadlines": "`clock_nanosleep`, `sem_timedwait` and \
                                          `pthread_cond_timedwait` wait for the requested time",
            "vdso, seccomp": clock_calls::waits_take_their_time;
        "`clock n1: +3600s`, waits in progress": "they end, also after a pause",
            "vdso, seccomp": clock_calls::forward_step_ends_waits;
        "`clock n1: -3600s`, waits in progress": "they last until the heal",
            "vdso, seccomp": clock_calls::backward_step_extends_waits;
        "`clock n1: -3600s`, wake-ups": "a post and a signal end a wait, and a pause does not",
            "vdso, seccomp": clock_calls::held_waits_can_be_woken;
        "`clock n1: -3600s`, other reads": "raw system calls, `adjtimex` and the times of files \
                                            are one hour behind",
            "vdso, seccomp, FUSE": clock_calls::reads_follow_the_skew;
        "`clock n1: +3600s`, a search of `PATH`": "a program that starts after 1000 failed execs \
                                                   is one hour ahead",
            "vdso, seccomp": clock_calls::skew_follows_failed_execs;
        "any clock fault, timers": "a timerfd and a POSIX timer are reported, unless their clock \
                                    is monotonic",
            "seccomp": clock_calls::wall_clock_timers_are_reported;
    }
}

const HOUR_S: i64 = 3600;
const HALF_HOUR_MS: u64 = 1_800_000;
const NAMES: [&str; 3] = ["sleep", "semaphore", "condition"];

fn skew(clocks: &VdsoClocks, seconds: i64) {
    let ns = seconds * 1_000_000_000;
    clocks
        .set(N1, (ns != 0).then_some(Skew::Offset { ns }))
        .unwrap();
}

/// A process whose threads wait for a deadline.
struct Waiter {
    clocks: Arc<VdsoClocks>,
    node: Single,
}

impl Waiter {
    /// Starts waits of `length_ms`, with a clock that is `ahead_s` ahead.
    fn start(sandbox: &Sandbox, length_ms: u64, ahead_s: i64) -> Self {
        let mut command = case("waits_for_a_deadline");
        let (clocks, node) = with_clocks(sandbox, command.arg(length_ms.to_string()));
        skew(&clocks, ahead_s);
        node.start();
        Self { clocks, node }
    }

    /// Returns the id of the thread `name`, once it is blocked or has ended.
    fn blocked_thread(&self, name: &str) -> u32 {
        let prefix = format!("{name} thread ");
        let thread = eventually_some("the thread starts", || self.node.logged(&prefix).pop());
        let current = || fs::read_to_string(format!("/proc/{thread}/syscall"));
        eventually("it blocks", || {
            !current().is_ok_and(|call| call.starts_with("running"))
        });
        thread
    }

    /// Returns the result and the length in milliseconds of each wait that has ended.
    fn ended(&self) -> BTreeMap<String, (i32, u64)> {
        let parse = |line: &str| match Vec::from_iter(line.split(' '))[..] {
            ["ended", name, result, ms] => {
                Some((name.to_owned(), (result.parse().ok()?, ms.parse().ok()?)))
            }
            _ => None,
        };
        self.node.log().lines().filter_map(parse).collect()
    }

    /// Asserts that all waits time out, each after at least `least_ms`.
    #[track_caller]
    fn assert_timeouts(&self, least_ms: u64) {
        self.node.await_count("ended", NAMES.len());
        for (name, (result, ms)) in self.ended() {
            let expected = if name == "sleep" { 0 } else { libc::ETIMEDOUT };
            assert!(result == expected && ms >= least_ms, "{}", self.node.log());
        }
    }
}

pub(crate) fn waits_take_their_time(sandbox: &Sandbox) {
    for ahead_s in [HOUR_S, -HOUR_S] {
        Waiter::start(sandbox, 50, ahead_s).assert_timeouts(50);
    }
}

pub(crate) fn forward_step_ends_waits(sandbox: &Sandbox) {
    for pauses in 0..3 {
        let waiter = Waiter::start(sandbox, HALF_HOUR_MS, 0);
        let processes = &waiter.node.processes;
        let await_blocked = || NAMES.map(|name| waiter.blocked_thread(name));
        await_blocked();
        // After a pause, the kernel resumes a wait without the filter seeing it.
        if pauses > 0 {
            processes.pause(N1).unwrap();
        }
        if pauses == 1 {
            processes.resume(N1).unwrap();
            await_blocked();
        }
        skew(&waiter.clocks, HOUR_S);
        if pauses == 2 {
            assert_eq!(waiter.ended().len(), 0);
            processes.resume(N1).unwrap();
        }
        waiter.assert_timeouts(0);
        assert_eq!(waiter.clocks.usage(N1).untranslated, []);
    }
}

pub(crate) fn backward_step_extends_waits(sandbox: &Sandbox) {
    // On a busy machine, the step can come too late for a short wait.
    for length_ms in [100, 1000, 10_000] {
        let deadline = Instant::now() + Duration::from_millis(length_ms);
        let waiter = Waiter::start(sandbox, length_ms, 0);
        let latest_deadline = Instant::now() + Duration::from_millis(length_ms);
        NAMES
            .iter()
            .for_each(|name| _ = waiter.blocked_thread(name));
        skew(&waiter.clocks, -HOUR_S);
        if Instant::now() > deadline {
            continue;
        }
        thread::sleep(latest_deadline + Duration::from_millis(50) - Instant::now());
        assert_eq!(waiter.ended().len(), 0, "{}", waiter.node.log());
        skew(&waiter.clocks, 0);
        return waiter.assert_timeouts(length_ms + 50);
    }
    panic!("the step took longer than every wait");
}

pub(crate) fn held_waits_can_be_woken(sandbox: &Sandbox) {
    let waiter = Waiter::start(sandbox, HALF_HOUR_MS, -HOUR_S);
    let [sleeper, ..] = NAMES.map(|name| waiter.blocked_thread(name));
    let pid = waiter.node.processes.pause(N1).unwrap().pid;
    waiter.node.processes.resume(N1).unwrap();
    assert_eq!(waiter.ended().len(), 0, "{}", waiter.node.log());
    signal_thread(pid, pid, libc::SIGUSR2);
    // A signal that arrives before the restart of the call would not interrupt it.
    eventually("two waits end", || {
        signal_thread(pid, sleeper, libc::SIGUSR1);
        waiter.ended().len() == 2
    });
    let ended = waiter.ended();
    assert_eq!((ended["semaphore"].0, ended["sleep"].0), (0, libc::EINTR));
    assert_eq!(waiter.clocks.usage(N1).waiters, [(N1, pid)]);
}

pub(crate) fn reads_follow_the_skew(sandbox: &Sandbox) {
    support::require_disks(sandbox);
    let data = tempfile::tempdir().unwrap();
    let (clocks, node) = with_clocks(sandbox, case("reads_without_the_vdso").arg(data.path()));
    let paths = [(N1, data.path().to_owned())].into();
    let disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
    let _disks = disks.with_clocks(&clocks);
    for ahead_s in [-HOUR_S, 0] {
        skew(&clocks, ahead_s);
        let node_seconds = || now_ns() / 1_000_000_000 + ahead_s;
        // `time` may use the coarse clock, which lags.
        let before = node_seconds() - 1;
        node.start();
        let (log, expected) = (node.log(), before..=node_seconds());
        let reads = Vec::from_iter(log.lines().rev().skip(1).take(6));
        for read in reads {
            let seconds = read.rsplit(' ').next().unwrap().parse().unwrap();
            assert!(expected.contains(&seconds), "{read}, expected {expected:?}");
        }
        node.processes.kill(N1).unwrap();
    }
}

pub(crate) fn skew_follows_failed_execs(sandbox: &Sandbox) {
    let path = format!("{}/usr/bin:/bin", "/nonexistent:".repeat(1000));
    let script = format!("env PATH={path} date +%s; echo ready; exec sleep 3600");
    let (clocks, node) = with_clocks(sandbox, Command::new("/bin/sh").args(["-c", &script]));
    skew(&clocks, HOUR_S);

    let node_seconds = || now_ns() / 1_000_000_000 + HOUR_S;
    let before = node_seconds();
    node.start();

    let log = node.log();
    let seconds: i64 = log.lines().next().unwrap().parse().unwrap();
    assert!((before..=node_seconds()).contains(&seconds), "{log}");
}

pub(crate) fn wall_clock_timers_are_reported(sandbox: &Sandbox) {
    let lists_timers = fs::exists("/proc/self/timers").unwrap();
    let assumed = Vec::from_iter((!lists_timers).then_some(TimeInterface::PosixTimer));
    let both = vec![TimeInterface::Timerfd, TimeInterface::PosixTimer];
    for (clock, expected) in [
        (libc::CLOCK_REALTIME, both),
        (libc::CLOCK_MONOTONIC, assumed),
    ] {
        let (clocks, node) = with_clocks(sandbox, case("arms_timers").arg(clock.to_string()));
        node.start();
        skew(&clocks, 1);
        let uses = clocks.usage(N1).untranslated;
        assert_eq!(
            Vec::from_iter(uses.iter().map(|used| used.interface)),
            expected
        );
    }
}
