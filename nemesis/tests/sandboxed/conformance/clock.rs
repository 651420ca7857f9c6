//! Clock faults, as observed by processes that read the time.
//!
//! The probe and the test read the same kernel clock. The probe's reading minus the expected offset
//! must therefore lie between two readings by the test, to the nanosecond and regardless of
//! scheduling delays.

#![allow(
    clippy::disallowed_types,
    reason = "these tests measure the wall clock"
)]

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use ordeal_nemesis::{
    Proof, Skew,
    clock::{ClockError, Clocks, VdsoClocks},
    process::{Lifecycle, ProcessError, SpawnOptions, State},
    sandbox::Sandbox,
};

use super::Measured;
use crate::{
    measured_here,
    support::{
        self, N1, N2, TIMEOUT,
        cluster::{Cluster, Setup},
        connection::{Connection, dial, dial_again},
        matched,
        single::Single,
    },
};

pub(crate) fn rows() -> Vec<Measured> {
    measured_here! {
        "`clock n1: +3600s`": "exactly one hour ahead, also after SIGKILL and restart; the \
                               monotonic clock and the other node are unaffected",
            "vdso": clock::applies_offset;
        "`clock n1: rate 2`": "the wall clock advances twice as fast as the monotonic clock",
            "vdso": clock::applies_rate;
        "`clock n1: strobe -5s every 40ms`": "every reading is either correct or 5 s behind",
            "vdso": clock::applies_strobe;
        "`clock n1: +288s`, then other offsets": "each change applies immediately, without a \
                                                  restart and also while paused",
            "vdso": clock::changes_apply_immediately;
        "`clock n1: -288s`, C programs": "`clock_gettime`, `gettimeofday` and `time` agree, with \
                                          static and dynamic linking",
            "vdso": clock::affects_c_programs;
        "`clock n1: +3600s`, a Go program": "unmodified etcd logs one hour ahead from its first \
                                             line, then 288 s behind after `clock n1: -288s`",
            "vdso": clock::affects_go_programs;
        "`clock n1: +3600s` and `disk n1: fsync-error`": "one process sees both EIO from fsync and \
                                                          a clock one hour ahead",
            "vdso, seccomp": seccomp::combines_with_clock_skew;
        "any clock fault, 32-bit executable": "the start fails with an error and leaves no process",
            "vdso": clock::rejects_32_bit_executables;
    }
}

const S: i64 = 1_000_000_000;

/// Starts two probes with the clock backend.
fn start(sandbox: &Sandbox) -> Cluster {
    let setup = Setup {
        has_clocks: true,
        ..Setup::new("probe", 2)
    };
    setup.start(sandbox)
}

fn numbers(line: &str) -> Vec<i64> {
    line.split(' ').map(|word| word.parse().unwrap()).collect()
}

pub(super) fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(since.as_nanos()).unwrap()
}

/// Returns a probe's wall-clock reading, between two readings of its monotonic clock.
fn times(connection: &mut Connection) -> [i64; 3] {
    numbers(&connection.must("wall")).try_into().unwrap()
}

/// Returns true if the probe's clock is exactly `ns` nanoseconds ahead.
fn is_ahead(connection: &mut Connection, ns: i64) -> bool {
    let before = now_ns();
    let [_, wall, _] = times(connection);
    (before..=now_ns()).contains(&(wall - ns))
}

pub(crate) fn applies_offset(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let (mut connection, mut other) = (dial(N1), dial(N2));
    assert!(is_ahead(&mut connection, 0));
    let pid = connection.pid();
    let proof = cluster.during("clock n1: +3600s", || {
        let (began, [start, ..]) = (now_ns(), times(&mut connection));
        assert!(is_ahead(&mut connection, 3600 * S) && is_ahead(&mut other, 0));
        let [.., end] = times(&mut connection);
        assert!(
            end - start <= now_ns() - began,
            "the monotonic clock is unaffected"
        );
        cluster.processes.kill(N1).unwrap();
        cluster.processes.start(N1).unwrap();
        let mut successor = dial_again(N1);
        assert_ne!(successor.pid(), pid);
        assert!(is_ahead(&mut successor, 3600 * S));
    });
    let nodes = matched!(&proof, Proof::Clocks { nodes } => nodes);
    assert_eq!((nodes[0].node, nodes[0].ahead_ns), (N1, 3600 * S));
    assert_eq!(nodes[0].end_ns, Some(3600 * S), "{proof}");
    assert!(is_ahead(&mut dial(N1), 0) && is_ahead(&mut other, 0));
    // A process started after the heal has the correct time.
    cluster.processes.kill(N1).unwrap();
    cluster.processes.start(N1).unwrap();
    assert!(is_ahead(&mut dial_again(N1), 0));
}

pub(crate) fn applies_rate(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let mut connection = dial(N1);
    let proof = cluster.during("clock n1: rate 2", || {
        let [before_first, first, after_first] = times(&mut connection);
        std::thread::sleep(Duration::from_millis(300));
        let [before_last, last, after_last] = times(&mut connection);
        let elapsed = last - first;
        // NTP can slew the wall clock by at most 500 ppm.
        let (least, most) = (before_last - after_first, after_last - before_first);
        assert!(
            (least * 2 - least / 500..=most * 2 + most / 500).contains(&elapsed),
            "{elapsed}"
        );
    });
    let nodes = matched!(&proof, Proof::Clocks { nodes } => nodes);
    assert!(nodes[0].end_ns.unwrap() >= 300_000_000, "{proof}");
    assert!(is_ahead(&mut connection, 0));
}

pub(crate) fn applies_strobe(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let mut connection = dial(N1);
    cluster.during("clock n1: strobe -5s every 40ms", || {
        let mut seen = [0; 2];
        while seen.iter().any(|count| *count < 20) {
            let before = now_ns();
            let [_, reported, _] = times(&mut connection);
            let after = now_ns();
            let which = [0, -5 * S]
                .into_iter()
                .position(|ahead| (before..=after).contains(&(reported - ahead)));
            seen[which.expect("the clock is correct or 5 s behind")] += 1;
            std::thread::sleep(Duration::from_millis(1));
        }
    });
    for _ in 0..100 {
        assert!(is_ahead(&mut connection, 0));
        std::thread::sleep(Duration::from_millis(1));
    }
}

pub(crate) fn changes_apply_immediately(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let mut connection = dial(N1);
    let pid = connection.pid();
    cluster.during("clock n1: +288s", || {
        assert!(is_ahead(&mut connection, 288 * S));
    });
    assert!(is_ahead(&mut connection, 0));
    let clocks = cluster.clocks.as_deref().unwrap();
    for ns in [1, -7 * S, 86_400 * S] {
        let reading = clocks.set(N1, Some(Skew::Offset { ns })).unwrap().unwrap();
        assert_eq!((reading.pid, reading.ahead_ns), (pid, ns));
        assert!(is_ahead(&mut connection, ns));
    }
    cluster.processes.pause(N1).unwrap();
    let minute = Skew::Offset { ns: 60 * S };
    clocks.set(N1, Some(minute)).unwrap();
    cluster.processes.resume(N1).unwrap();
    assert!(is_ahead(&mut connection, 60 * S));
    assert_eq!(clocks.wrong(), [N1]);
    clocks.set(N1, None).unwrap();
    assert!(is_ahead(&mut connection, 0) && clocks.wrong().is_empty());
    assert_eq!(connection.pid(), pid);
}

/// A C program that prints the time from three functions every 5 ms.
const PROGRAM: &str = r#"
#include <stdio.h>
#include <sys/time.h>
#include <time.h>
int main(void) {
  for (;;) {
    struct timespec a, m, w = {0, 5000000};
    struct timeval b;
    clock_gettime(CLOCK_REALTIME, &a);
    gettimeofday(&b, 0);
    time_t c = time(0);
    clock_gettime(CLOCK_MONOTONIC, &m);
    printf("%lld %lld %lld %lld\n", a.tv_sec * 1000000000LL + a.tv_nsec,
           b.tv_sec * 1000000LL + b.tv_usec, (long long)c, m.tv_sec * 1000000000LL + m.tv_nsec);
    fflush(stdout);
    nanosleep(&w, 0);
  }
}
"#;

pub(crate) fn affects_c_programs(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("clock.c"), PROGRAM).unwrap();
    for (name, flags) in [("dynamic", &[][..]), ("static", &["-static"][..])] {
        let mut compile = Command::new("cc");
        compile.current_dir(directory.path()).args(flags);
        compile
            .args(["-O1", "-o", name, "clock.c"])
            .stderr(Stdio::null());
        if !compile.status().is_ok_and(|status| status.success()) {
            support::lacks("cc", format!("`cc` cannot build a {name} executable"));
            continue;
        }
        let (clocks, node) = with_clocks(sandbox, &Command::new(directory.path().join(name)));
        node.processes.start(N1).unwrap();
        for ahead_s in [0, -288, 288, 0] {
            let skew = Skew::Offset { ns: ahead_s * S };
            let skew = (ahead_s != 0).then_some(skew);
            clocks.set(N1, skew).unwrap();
            assert_all_functions_ahead(&node, ahead_s);
        }
        node.assert_no_deaths();
    }
}

/// Prepares `command` as node n1, with the clock backend.
pub(super) fn with_clocks(sandbox: &Sandbox, command: &Command) -> (Arc<VdsoClocks>, Single) {
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let options = SpawnOptions {
        prepare: None,
        clocks: Some(Arc::clone(&clocks)),
    };
    (clocks, Single::with_options(sandbox, command, &options))
}

/// Checks the second line written from now on, because the first may predate the skew.
fn assert_all_functions_ahead(node: &Single, ahead_s: i64) {
    let lines = || node.log().lines().count();
    let (before, seen) = (now_ns(), lines());
    support::eventually("the program prints the time", || lines() >= seen + 3);
    let reported = numbers(node.log().lines().nth(seen + 1).unwrap());
    let after = now_ns();
    for (reported, unit) in reported.iter().zip([1, 1000, S]) {
        let true_ns = reported * unit - ahead_s * S;
        let range = before - unit + 1..=after;
        // `time` uses the kernel's coarse clock, which lags by at most one 10 ms tick.
        let range = (range.start() - 10_000_000)..=*range.end();
        assert!(
            range.contains(&true_ns),
            "{reported} in units of {unit} ns, {ahead_s} s ahead"
        );
    }
}

/// Finds etcd on the `PATH`, or in the directory into which the node's benchmark unpacks it.
fn etcd() -> Option<PathBuf> {
    let unpacked = Path::new(env!("CARGO_TARGET_TMPDIR")).join("etcd-server/usr/bin/etcd");
    [PathBuf::from("etcd"), unpacked].into_iter().find(|etcd| {
        let mut version = Command::new(etcd);
        version.arg("--version").stdout(Stdio::null());
        version.status().is_ok_and(|status| status.success())
    })
}

pub(crate) fn affects_go_programs(sandbox: &Sandbox) {
    let Some(etcd) = etcd() else {
        return support::lacks("etcd", "not installed (Debian: `apt install etcd-server`)");
    };
    let mut command = Command::new(etcd);
    command.env("TZ", "UTC").args([
        "--data-dir=data",
        "--logger=zap",
        "--log-outputs=stderr",
        "--heartbeat-interval=10",
        "--election-timeout=100",
        // Each corruption check writes a log line.
        "--experimental-corrupt-check-time=50ms",
    ]);
    let (clocks, node) = with_clocks(sandbox, &command);
    let hour = Skew::Offset { ns: 3600 * S };
    clocks.set(N1, Some(hour)).unwrap();
    let began = now_ns();
    node.processes.start(N1).unwrap();
    // The last line that etcd logs during startup.
    node.await_count("cluster version is updated", 1);
    assert_log_is_ahead(&node.log(), 0, 3600, began);
    let behind = Skew::Offset { ns: -288 * S };
    let changed = now_ns();
    clocks.set(N1, Some(behind)).unwrap();
    let first = node.log().lines().count();
    node.await_count("\n", first + 3);
    node.processes.terminate(N1, TIMEOUT).unwrap();
    node.assert_no_deaths();
    // Skip one line, which may have been timestamped before the change.
    assert_log_is_ahead(&node.log(), first + 1, -288, changed);
}

/// Asserts that every timestamp in `log`, starting at line `from`, lies between `began` and now on
/// a clock that is `ahead_s` seconds ahead. Compares milliseconds within a day.
fn assert_log_is_ahead(log: &str, from: usize, ahead_s: i64, began: i64) {
    const DAY_MS: i64 = 86_400_000;
    let took = now_ns() / 1_000_000 - began / 1_000_000;
    let reported = log.lines().skip(from).filter_map(|line| {
        let (_, time) = line.split_once("\"ts\":\"")?;
        let (_, clock) = time.split_once('"')?.0.split_once('T')?;
        let clock = clock.get(..12)?.split([':', '.']);
        let numbers: Vec<i64> = clock.map(|word| word.parse().unwrap()).collect();
        let [h, m, s, ms] = numbers.try_into().expect(line);
        Some((((h * 60 + m) * 60 + s) * 1000 + ms, line))
    });
    let mut count = 0;
    for (reported, line) in reported {
        count += 1;
        let since = (reported - ahead_s * 1000 - began / 1_000_000).rem_euclid(DAY_MS);
        assert!(since <= took, "{ahead_s} s ahead, {since} ms: {line}");
    }
    assert!(count > 0, "no line has a timestamp: {log}");
}

/// Returns a 32-bit executable that exits immediately: `mov $1, %eax; xor %ebx, %ebx; int $0x80`.
fn executable_32_bit() -> Vec<u8> {
    const AT: u32 = 0x0804_8000;
    let code = [0xb8, 1, 0, 0, 0, 0x31, 0xdb, 0xcd, 0x80];
    let mut bytes = b"\x7fELF\x01\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\x03\0\x01\0\0\0".to_vec();
    let length = 0x54 + u32::try_from(code.len()).unwrap();
    for word in [AT + 0x54, 0x34, 0, 0, 0x0020_0034, 0x0028_0001, 0] {
        bytes.extend(word.to_le_bytes());
    }
    for word in [1, 0, AT, AT, length, length, 5, 0x1000] {
        bytes.extend(word.to_le_bytes());
    }
    bytes.extend(code);
    bytes
}

pub(crate) fn rejects_32_bit_executables(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("of-32-bits");
    fs::write(&program, executable_32_bit()).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    if let Err(error) = Command::new(&program).status() {
        return support::lacks("ia32", format!("cannot run 32-bit executables: {error}"));
    }
    let (clocks, node) = with_clocks(sandbox, &Command::new(program));
    let error = node.processes.start(N1).unwrap_err();
    let source = matched!(error, ProcessError::Clock { node: N1, source } => source);
    assert!(matches!(source, ClockError::Patch { .. }), "{source}");
    assert_eq!(clocks.read(N1).unwrap(), None);
    assert!(matches!(node.processes.state(N1), State::Absent));
    let task = fs::read_to_string("/proc/thread-self/children").unwrap();
    assert_eq!(task.trim(), "", "the process was killed and reaped");
}
