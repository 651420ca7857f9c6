//! Nodes of several processes: scripts around a server, servers with workers, daemons, and a
//! process whose main thread has ended. Whatever is done to a node is done to all of it.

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
    Ailment, Skew,
    clock::{Clocks, VdsoClocks},
    disk::SeccompDisks,
    process::{Lifecycle, NodeCommand, Prepare, SpawnOptions, State},
    sandbox::Sandbox,
};

use crate::{N1, Rig, exists, letters, on_sigterm, sleeps, support};

// ---------------------------------------------------------------- programs

/// Goes on without its main thread.
#[allow(unsafe_code, reason = "no safe wrapper ends a single thread")]
pub(crate) fn loses_its_main_thread(_: &[String]) {
    std::thread::spawn(|| {
        let _listener = TcpListener::bind("10.77.0.1:7000").unwrap();
        sleeps(&[]);
    });
    // SAFETY: the call ends this thread alone, which holds nothing that others wait for.
    unsafe { libc::syscall(libc::SYS_exit, 0) };
}

/// Says whenever it is told to end; ends a moment after the first time.
pub(crate) fn counts_goodbyes(_: &[String]) {
    on_sigterm(|| {
        println!("goodbye");
        std::thread::spawn(|| on_sigterm(|| println!("goodbye again")));
        std::thread::sleep(Duration::from_millis(150));
    });
}

/// Serves as a daemon does.
pub(crate) fn listens(_: &[String]) {
    let _listener = TcpListener::bind("10.77.0.1:7000").unwrap();
    println!("server {}", std::process::id());
    sleeps(&[]);
}

/// Wants 64 MiB for a moment.
pub(crate) fn eats(_: &[String]) {
    std::hint::black_box(vec![1_u8; 64 << 20]);
    println!("had enough");
}

/// Tells the time for as long as it lives.
pub(crate) fn tells_the_time(args: &[String]) {
    loop {
        println!("{} {}", args[0], now_s());
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn now_s() -> i64 {
    ClockId::CLOCK_REALTIME.now().unwrap().tv_sec()
}

// ---------------------------------------------------------------- scripts

/// A node that is a script; `$NODE` in it runs a program of this file.
fn script(folder: &Path, script: &str) -> NodeCommand {
    let program = std::env::current_exe().unwrap();
    NodeCommand {
        program: "sh".into(),
        args: vec!["-c".into(), script.into()],
        env: vec![(
            "NODE".into(),
            format!("{} --case", program.display()).into(),
        )],
        cwd: folder.to_owned(),
        log: folder.join("log"),
    }
}

fn rig(sandbox: &Sandbox, text: &str) -> Rig {
    Rig::with(sandbox, |folder| script(folder, text))
}

/// The numbers that stand behind a word in the log.
fn told(rig: &Rig, word: &str) -> Vec<u32> {
    let log = rig.log();
    let told = log.lines().filter_map(|line| line.strip_prefix(word));
    told.map(|number| number.trim().parse().unwrap()).collect()
}

/// Whether no process runs but this one and the sandbox's first.
fn is_alone() -> bool {
    let names = fs::read_dir("/proc").unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let pids = names.filter_map(|name| name.parse::<u32>().ok());
    pids.filter(|pid| runs(*pid)).count() == 2
}

/// Whether it is more than an entry that its parent has not taken back yet.
fn runs(pid: u32) -> bool {
    letters(pid).chars().any(|state| state != 'Z')
}

// ---------------------------------------------------------------- tests

pub(crate) fn a_process_without_its_main_thread_is_one_like_others(sandbox: &Sandbox) {
    let rig = Rig::new(sandbox, "loses_its_main_thread");
    let pid = rig.start();
    support::eventually("the main thread has ended", || {
        letters(pid).starts_with('Z')
    });
    for _ in 0..3 {
        let paused = rig.processes.pause(N1).unwrap();
        assert_eq!((paused.pid, paused.threads), (pid, 1));
        assert_eq!(letters(pid), "ZT");
        assert!(rig.processes.listens(N1).unwrap());
        assert_eq!(rig.processes.resume(N1).unwrap(), pid);
        assert_ne!(letters(pid), "ZT");
    }
    let limited = rig.processes.limit_memory(N1, 1 << 20).unwrap();
    assert!(limited.had > 0 && rig.processes.memory(N1).unwrap() >= limited.had);
    rig.processes.allow_memory(N1).unwrap();
    rig.processes.slow(N1, 20).unwrap();
    let slowed = || rig.processes.slowed(N1).unwrap();
    support::eventually("it stands still now and then", || slowed().stops > 2);
    let _ = rig.processes.hasten(N1).unwrap();
    let _ = rig.processes.kill(N1).unwrap();
    assert!(!exists(pid));
    rig.assert_no_deaths();
}

pub(crate) fn a_server_behind_a_script_ends_in_order_and_is_told_once(sandbox: &Sandbox) {
    for text in [
        "$NODE counts_goodbyes & wait $!",
        "setsid $NODE counts_goodbyes & wait $!",
        "trap 'kill $!; wait $!' TERM; $NODE counts_goodbyes & wait $!",
        "$NODE counts_goodbyes; echo over",
        "exec $NODE counts_goodbyes",
    ] {
        let rig = rig(sandbox, text);
        rig.start();
        let stopped = rig
            .processes
            .terminate(N1, Duration::from_secs(10))
            .unwrap();
        assert!(stopped.in_order, "{text}: {stopped:?}");
        assert!(stopped.gone_after_us >= 150_000, "{text}: it had its time");
        assert_eq!(
            rig.log().matches("goodbye").count(),
            1,
            "{text}: {}",
            rig.log()
        );
        assert!(is_alone(), "{text}");
        rig.assert_no_deaths();
    }
}

pub(crate) fn what_does_not_end_behind_a_script_is_killed_and_was_not_in_order(sandbox: &Sandbox) {
    let rig = rig(sandbox, "$NODE ignores_sigterm & wait $!");
    rig.start();
    let stopped = rig
        .processes
        .terminate(N1, Duration::from_millis(200))
        .unwrap();
    assert!(!stopped.in_order, "{stopped:?}");
    assert!(stopped.status.contains("had to be killed"), "{stopped:?}");
    assert!(is_alone());
    rig.assert_no_deaths();
}

pub(crate) fn a_kill_leaves_nobody_who_starts_another(sandbox: &Sandbox) {
    // A supervisor, its workers, and what these start all the time.
    let text = "supervise() { while :; do $1; echo restarted; done; }
        busy() { while :; do sleep 0.001; done; }
        supervise busy & supervise \"$NODE works\" & setsid sh -c \"$NODE works & exit\"
        echo ready; wait";
    for _ in 0..10 {
        let rig = rig(sandbox, text);
        rig.start();
        support::eventually("both work", || rig.log().matches("worker ").count() == 2);
        let _ = rig.processes.kill(N1).unwrap();
        assert!(is_alone(), "nobody is left, not even for a moment");
        assert!(!rig.log().contains("restarted"), "{}", rig.log());
        rig.assert_no_deaths();
    }
}

pub(crate) fn a_daemon_is_the_node_that_its_starter_leaves(sandbox: &Sandbox) {
    let rig = rig(sandbox, "setsid $NODE listens & echo started");
    let pid = rig.start();
    let server = told(&rig, "server ")[0];
    support::eventually("its starter has ended", || letters(pid) == "Z");
    let paused = rig.processes.pause(N1).unwrap();
    assert_eq!((paused.pid, paused.processes), (pid, 1));
    assert_eq!(letters(server), "T");
    rig.processes.resume(N1).unwrap();
    let _ = rig.processes.kill(N1).unwrap();
    assert!(!runs(server) && !exists(pid));
    assert_eq!(rig.processes.state(N1), State::Ended { pid });

    rig.start();
    let server = told(&rig, "server ")[1];
    let stopped = rig
        .processes
        .terminate(N1, Duration::from_secs(10))
        .unwrap();
    assert!(stopped.in_order && !runs(server), "{stopped:?}");
    rig.assert_no_deaths();

    let pid = rig.start();
    let server = told(&rig, "server ")[2];
    support::eventually("its starter has ended", || letters(pid) == "Z");
    kill(Pid::from_raw(server.try_into().unwrap()), Signal::SIGKILL).unwrap();
    let death = rig.deaths.recv_timeout(Duration::from_secs(5)).unwrap();
    assert_eq!(death.pid, pid);
    assert!(
        death.status.contains("what it had left in the background"),
        "{death:?}"
    );
}

pub(crate) fn what_a_process_leaves_that_is_no_daemon_does_not_go_on(sandbox: &Sandbox) {
    let rig = rig(
        sandbox,
        "setsid $NODE sleeps & while ! grep -q ready log; do :; done; exit 3",
    );
    let pid = rig.start();
    let death = rig.deaths.recv_timeout(Duration::from_secs(5)).unwrap();
    assert_eq!((death.pid, death.status.as_str()), (pid, "exit status: 3"));
    support::eventually("nobody is left", is_alone);
}

pub(crate) fn the_memory_of_a_server_behind_a_script_is_limited(sandbox: &Sandbox) {
    let rig = rig(sandbox, "$NODE sleeps & wait $!");
    rig.start();
    let (had, limited) = (
        rig.processes.memory(N1).unwrap(),
        rig.processes.limit_memory(N1, 64 << 20).unwrap(),
    );
    assert_eq!((limited.had, limited.limit), (had, had + (64 << 20)));
    assert!(rig.processes.memory(N1).unwrap() >= had);
    let limits = || {
        let pids = fs::read_dir("/proc").unwrap();
        let pids = pids.map(|entry| entry.unwrap().path().join("limits"));
        let texts = pids.filter_map(|path| fs::read_to_string(path).ok());
        let softs = texts.filter_map(|text| {
            let line = text
                .lines()
                .find_map(|line| line.strip_prefix("Max data size"))?;
            Some(line.split_whitespace().next()?.to_owned())
        });
        softs.filter(|soft| soft != "unlimited").count()
    };
    assert_eq!(limits(), 2, "the script and its server");
    rig.processes.allow_memory(N1).unwrap();
    assert_eq!(limits(), 0);
}

pub(crate) fn a_server_that_is_started_again_tells_of_its_want_of_memory(sandbox: &Sandbox) {
    let rig = rig(
        sandbox,
        "echo ready; while :; do $NODE eats; sleep 0.02; done",
    );
    rig.start();
    support::eventually("it eats", || rig.log().contains("had enough"));
    let limited = rig.processes.limit_memory(N1, 1 << 20).unwrap();
    let refused = || rig.processes.refused_memory(N1);
    support::eventually("it is refused", || refused().is_some());
    assert!(refused().unwrap().contains("memory allocation of"));
    let pid = limited.pid;
    assert_eq!(rig.processes.state(N1), State::Running { pid });
    rig.processes.allow_memory(N1).unwrap();
    assert_eq!(refused(), None);
}

/// Holds 64 MiB, and starts a server as its worker.
pub(crate) fn supervises(_: &[String]) {
    let held = vec![1_u8; 64 << 20];
    // A program of another name.
    let server = Path::new("server");
    if !server.exists() {
        fs::copy(std::env::current_exe().unwrap(), server).unwrap();
    }
    println!("ready");
    let mut server = Command::new("./server");
    server.args(["--case", "works"]).status().unwrap();
    std::hint::black_box(held);
}

pub(crate) fn a_server_that_starts_again_has_no_more_memory_than_before(sandbox: &Sandbox) {
    let rig = rig(sandbox, "exec $NODE supervises");
    let server = |life: usize| {
        support::eventually("its server works", || told(&rig, "worker ").len() == life);
        told(&rig, "worker ")[life - 1]
    };
    let limit = |pid| {
        let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
        let line = limits.lines().find(|line| line.starts_with("Max data"));
        let soft = line.unwrap().split_whitespace().nth(3).unwrap();
        soft.parse::<u64>().unwrap()
    };
    rig.start();
    let first = server(1);
    rig.processes.limit_memory(N1, 8 << 20).unwrap();
    let before = limit(first);
    assert!(before < 64 << 20, "{before} bytes of a small server");
    let _ = rig.processes.kill(N1).unwrap();
    rig.start();
    rig.processes.limit_memory(N1, 64 << 20).unwrap();
    let second = server(2);
    let _ = rig.processes.memory(N1).unwrap();
    assert_eq!(limit(second), before, "not that of its supervisor");
    rig.processes.allow_memory(N1).unwrap();
    let _ = rig.processes.kill(N1).unwrap();
    rig.assert_no_deaths();
}

/// A child that executes a program, one that does not but has children that do, and the program
/// that the script executes in its own place.
const CLOCKS: &str = "$NODE tells_the_time child & \
                      (while :; do date +'date %s'; done) & \
                      exec $NODE tells_the_time own";

pub(crate) fn every_process_of_a_node_has_its_clock(sandbox: &Sandbox) {
    clocks_go_alike(sandbox, |_, _| None);
}

/// A process has one filter whose calls wait, and that of the disk is there first.
pub(crate) fn every_process_behind_the_filter_of_a_disk_has_its_clock(sandbox: &Sandbox) {
    clocks_go_alike(sandbox, |folder, clocks| {
        let (paths, ills) = ([(N1, folder.to_owned())], [Ailment::FsyncError]);
        let disks = SeccompDisks::new(paths.into(), &ills.into()).unwrap();
        let disks = disks.with_clocks(Arc::clone(clocks));
        Some(Arc::new(move |node, command| disks.filter(node, command)))
    });
}

fn clocks_go_alike(
    sandbox: &Sandbox,
    prepare: impl FnOnce(&Path, &Arc<VdsoClocks>) -> Option<Prepare>,
) {
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let folder = tempfile::tempdir().unwrap();
    let fittings = SpawnOptions {
        prepare: prepare(folder.path(), &clocks),
        clocks: Some(Arc::clone(&clocks)),
    };
    let rig = Rig::fitted(sandbox, &fittings, |folder| script(folder, CLOCKS));
    let hour = Skew::Offset {
        ns: 3_600_000_000_000,
    };
    let mut seen = 0;
    for start in [None, Some(hour)] {
        clocks.set(N1, start).unwrap();
        let pid = rig.processes.start(N1).unwrap();
        // From their first words on, which are told before anything changes.
        assert_all_are_ahead(&rig, seen, 0, start.is_some());
        for skew in [Some(hour), None, Some(hour)] {
            let reading = clocks.set(N1, skew).unwrap().unwrap();
            let hours = i64::from(skew.is_some());
            let expected = (pid, hours * 3_600_000_000_000);
            assert_eq!((reading.pid, reading.ahead_ns), expected);
            seen = rig.log().lines().count();
            // Each may be about to say what time it was.
            assert_all_are_ahead(&rig, seen, 1, skew.is_some());
        }
        let _ = rig.processes.kill(N1).unwrap();
        seen = rig.log().lines().count();
    }
}

/// Asserts that everybody who tells the time behind the given line is an hour ahead, or right, but
/// for the first `but` times.
fn assert_all_are_ahead(rig: &Rig, from: usize, but: usize, an_hour: bool) {
    for word in ["own ", "child ", "date "] {
        let told = || {
            let log = rig.log();
            // The last line may be half written.
            let whole = log.rfind('\n').map_or("", |end| &log[..end]);
            let lines = whole.lines().skip(from);
            let told = lines.filter_map(|line| line.strip_prefix(word)?.parse::<i64>().ok());
            told.skip(but).collect::<Vec<_>>()
        };
        support::eventually("it tells the time", || told().len() > 3);
        let ahead = told()
            .into_iter()
            .map(|told| (told - now_s() + 1800).div_euclid(3600));
        let ahead: BTreeSet<i64> = ahead.collect();
        assert_eq!(ahead, [i64::from(an_hour)].into(), "{word}");
    }
}
