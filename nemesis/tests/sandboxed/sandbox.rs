//! Tests the sandbox from the outside: its isolation, its forwarding of signals and exit codes, and
//! that it leaks nothing.

mod remains;

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{Child, ChildStdout, Command, ExitStatus, Stdio},
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use nix::{
    sys::{
        signal::{SigSet, SigmaskHow, Signal, kill},
        termios::{LocalFlags, SetArg, tcgetattr, tcsetattr},
    },
    unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, geteuid, setsid, ttyname},
};
use ordeal_nemesis::{
    Node,
    network::{Switch, SwitchOptions},
    process::{Lifecycle, Processes},
    sandbox::{self, Sandbox},
};
use remains::EnvMarker;
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use crate::{
    cases,
    runner::Case,
    support::{self, case, eventually, in_node, mount_tmpfs, node_command},
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside harness_is_pid_2_and_isolated,
        Inside orphans_are_reaped,
        Outside exit_code_is_forwarded,
        Outside signals_are_forwarded_once_each,
        Outside terminal_signals_reach_the_harness_once,
        Outside multithreaded_process_is_rejected,
        Outside exhausted_limit_and_masked_proc_are_diagnosed,
        Outside abrupt_end_of_any_process_leaks_nothing,
        Outside killing_outer_during_startup_leaks_nothing: 3,
        Outside unprivileged_sandbox_leaks_nothing,
        Program enters,
        Program exits,
        Program prints_signals,
        Program prints_signals_on_a_terminal,
        Program starts_a_thread_first,
        Program prints_enter_result,
        Program enters_twice_with_no_limit_left,
        Program enters_where_proc_is_masked,
        Program is_busy,
        Program blocks_signals,
    ]
}

// ---------------------------------------------------------------- inside

fn harness_is_pid_2_and_isolated(_: &Sandbox) {
    assert_eq!(std::process::id(), 2);
    assert_eq!(support::pids(), [1, 2]);
    let links = fs::read_to_string("/proc/net/dev").unwrap();
    assert!(!links.contains("eth0:"), "the host is visible: {links}");
}

fn orphans_are_reaped(_: &Sandbox) {
    let orphan = stdout_of(Command::new("/bin/sh").args(["-c", "sleep 0.01 & echo $!"]));
    let orphan = orphan.parse().unwrap();
    eventually("the orphan is reaped", || !support::exists(orphan));
}

// ---------------------------------------------------------------- exit codes

fn enters(_: &[String]) {
    support::inside(|_| {});
}

fn exits(args: &[String]) {
    let _sandbox = sandbox::enter().unwrap();
    std::process::exit(args[0].parse().unwrap());
}

fn exit_code_is_forwarded() {
    for code in [0, 1, 3, 70, 255] {
        let status = case("exits").arg(code.to_string()).status().unwrap();
        assert_eq!(status.code(), Some(code));
    }
}

// ---------------------------------------------------------------- signals

/// Enters a sandbox and prints the name of each signal received. Exits after SIGQUIT.
fn prints_signals(_: &[String]) {
    use Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    let signals = SigSet::from_iter([SIGINT, SIGTERM, SIGHUP, SIGQUIT]);
    let _sandbox = sandbox::enter().unwrap();
    signals.thread_swap_mask(SigmaskHow::SIG_BLOCK).unwrap();
    println!("ready");
    loop {
        let signal = signals.wait().unwrap();
        println!("{signal}");
        if signal == SIGQUIT {
            return;
        }
    }
}

pub(crate) fn start(command: &mut Command) -> (Child, BufReader<ChildStdout>) {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    (child, output)
}

pub(crate) fn line(output: &mut impl BufRead) -> String {
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    line.trim().to_owned()
}

fn pid(child: &Child) -> Pid {
    Pid::from_raw(child.id().try_into().unwrap())
}

fn signals_are_forwarded_once_each() {
    let (mut child, mut output) = start(&mut case("prints_signals"));
    assert_eq!(line(&mut output), "ready");
    for signal in [
        Signal::SIGINT,
        Signal::SIGTERM,
        Signal::SIGHUP,
        Signal::SIGINT,
        Signal::SIGQUIT,
    ] {
        kill(pid(&child), signal).unwrap();
        assert_eq!(line(&mut output), signal.as_str());
    }
    let mut rest = String::new();
    output.read_to_string(&mut rest).unwrap();
    assert_eq!(rest, "", "a signal was delivered twice");
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// Makes `args[0]` the controlling terminal, with `TOSTOP` set, and continues as
/// [`prints_signals`].
fn prints_signals_on_a_terminal(args: &[String]) {
    setsid().unwrap();
    // The first terminal that a session leader opens becomes its controlling terminal.
    let terminal = fs::File::options().read(true).write(true).open(&args[0]);
    let terminal = terminal.unwrap();
    let mut modes = tcgetattr(&terminal).unwrap();
    modes.local_flags |= LocalFlags::TOSTOP | LocalFlags::ISIG;
    modes.local_flags.remove(LocalFlags::ECHO);
    tcsetattr(&terminal, SetArg::TCSANOW, &modes).unwrap();
    dup2_stdin(&terminal).unwrap();
    dup2_stdout(&terminal).unwrap();
    dup2_stderr(&terminal).unwrap();
    drop(terminal);
    prints_signals(&[]);
}

fn terminal_signals_reach_the_harness_once() {
    let pty = nix::pty::openpty(None, None).unwrap();
    let path = ttyname(&pty.slave).unwrap();
    let mut child = case("prints_signals_on_a_terminal")
        .arg(&path)
        .spawn()
        .unwrap();
    let mut keyboard = fs::File::from(pty.master);
    let mut screen = BufReader::new(keyboard.try_clone().unwrap());
    assert_eq!(
        line(&mut screen),
        "ready",
        "the harness can write although it is not the foreground job"
    );
    for (key, signal) in [(0x03, "SIGINT"), (0x03, "SIGINT"), (0x1c, "SIGQUIT")] {
        keyboard.write_all(&[key]).unwrap();
        assert_eq!(line(&mut screen), signal);
    }
    assert_eq!(child.wait().unwrap().code(), Some(0));
    // There must be no further output. Reading a closed terminal fails rather than returning EOF.
    drop(pty.slave);
    let mut rest = String::new();
    let _ = screen.read_to_string(&mut rest);
    assert_eq!(rest, "", "a signal was delivered twice");
}

// ---------------------------------------------------------------- errors

fn starts_a_thread_first(_: &[String]) {
    std::thread::spawn(|| {
        loop {
            std::thread::park();
        }
    });
    println!("{:?}", sandbox::enter().unwrap_err());
}

fn prints_enter_result(_: &[String]) {
    match sandbox::enter() {
        Ok(sandbox) => println!("inside, rootless: {}", sandbox.is_rootless()),
        Err(error) => println!("{error:?}"),
    }
}

/// Drops `CAP_SYS_ADMIN`, so that creating namespaces requires a user namespace.
fn drop_sys_admin() {
    let mut sets = capabilities(None).unwrap();
    sets.effective.remove(CapabilitySet::SYS_ADMIN);
    sets.permitted.remove(CapabilitySet::SYS_ADMIN);
    set_capabilities(None, sets).unwrap();
}

/// Exhausts the user namespace limit, which is private to the outer sandbox, and tries to nest
/// another.
fn enters_twice_with_no_limit_left(_: &[String]) {
    drop_sys_admin();
    let sandbox = sandbox::enter().unwrap();
    assert!(sandbox.is_rootless());
    fs::write("/proc/sys/user/max_user_namespaces", "0").unwrap();
    drop_sys_admin();
    println!("{:?}", sandbox::enter().unwrap_err());
}

fn enters_where_proc_is_masked(_: &[String]) {
    let _sandbox = sandbox::enter().unwrap();
    mount_tmpfs("/proc/sys");
    drop_sys_admin();
    println!("{:?}", sandbox::enter().unwrap_err());
}

fn stdout_of(command: &mut Command) -> String {
    let output = command.stderr(Stdio::inherit()).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns true if `output` is the `Debug` form of `SandboxError::Forbidden`.
fn is_forbidden(output: &str) -> bool {
    output.starts_with("Forbidden(")
}

fn multithreaded_process_is_rejected() {
    assert_eq!(stdout_of(&mut case("starts_a_thread_first")), "Threads(2)");
}

fn exhausted_limit_and_masked_proc_are_diagnosed() {
    require_user_namespaces();
    for (program, hint) in [
        (
            "enters_twice_with_no_limit_left",
            "user.max_user_namespaces",
        ),
        ("enters_where_proc_is_masked", "systempaths=unconfined"),
    ] {
        let output = stdout_of(&mut case(program));
        assert!(is_forbidden(&output) && output.contains(hint), "{output}");
    }
}

/// Returns a command that runs the case `name` as an unprivileged user. It goes through `/proc`,
/// because that user may not have access to this binary's directory.
fn unprivileged(name: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command
        .args(["--case", name])
        .stdin(Stdio::null())
        .current_dir("/");
    if geteuid().is_root() {
        command.uid(12_345).gid(12_345);
    }
    command
}

/// Skips the test unless a user without privileges can enter a sandbox.
fn require_user_namespaces() {
    let output = stdout_of(&mut unprivileged("prints_enter_result"));
    if is_forbidden(&output) {
        support::skip("user-namespaces", output);
    }
    assert_eq!(output, "inside, rootless: true");
}

// ---------------------------------------------------------------- leaks

/// Runs a harness with a network, a mount and nodes that block signals. Prints its namespaces.
fn is_busy(_: &[String]) {
    let sandbox = sandbox::enter().unwrap();
    let signals: SigSet = [Signal::SIGUSR1].into_iter().collect();
    signals.thread_swap_mask(SigmaskHow::SIG_BLOCK).unwrap();
    mount_tmpfs("/mnt");
    for kind in ["pid", "mnt", "net", "uts", "ipc"] {
        let namespace = fs::read_link(format!("/proc/self/ns/{kind}")).unwrap();
        println!("{}", namespace.display());
    }
    let switch = match Switch::create(&sandbox, 3, &SwitchOptions::default()) {
        Ok(switch) => switch,
        Err(error) => return println!("no switch: {error:?}"),
    };
    let mut commands = BTreeMap::new();
    for node in Node::first(3) {
        let namespace = || fs::read_link("/proc/thread-self/ns/net").unwrap();
        println!("{}", in_node(&switch, node, namespace).display());
        let mut command = Command::new("/proc/self/exe");
        command.args(["--case", "blocks_signals"]);
        let log = format!("{node}.log");
        commands.insert(node, node_command(&command, "/mnt".as_ref(), &log));
    }
    let processes = Processes::new(&switch, commands, |exit| panic!("{exit:?}"));
    for node in Node::first(3) {
        processes.start(node).unwrap();
        let log = format!("/mnt/{node}.log");
        eventually("the node and its child have started", || {
            let log = fs::read_to_string(&log).unwrap();
            log.matches("blocking").count() == 2
        });
    }
    println!("ready");
    signals.wait().unwrap();
    // Exit without cleaning up the nodes, the network or the mount.
    std::process::exit(5);
}

/// Blocks all signals, and starts a child that does the same in its own session.
fn blocks_signals(args: &[String]) {
    SigSet::all().thread_block().unwrap();
    let mut child = None;
    if args.is_empty() {
        let mut again = Command::new("/proc/self/exe");
        again.args(["--case", "blocks_signals", "child"]);
        child = Some(again.spawn().unwrap());
    } else {
        setsid().unwrap();
    }
    println!("blocking");
    // Neither process ever exits voluntarily.
    if let Some(mut child) = child {
        child.wait().unwrap();
    }
    loop {
        std::thread::park();
    }
}

/// A running sandbox, and the information needed to detect its leaks.
struct Busy {
    outer: Child,
    marker: EnvMarker,
    namespaces: Vec<String>,
    before: remains::HostState,
    /// Descriptors of the namespaces, which keep the kernel from giving their numbers to others.
    _pins: Vec<fs::File>,
}

impl Busy {
    fn start(mut command: Command) -> Result<Self, String> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let marker = EnvMarker::new(COUNT.fetch_add(1, Relaxed));
        let before = remains::HostState::capture();
        let (outer, mut output) = start(marker.put_on(&mut command));
        let mut namespaces = Vec::new();
        loop {
            let line = line(&mut output);
            match line.as_str() {
                "ready" => break,
                line if line.contains(":[") => namespaces.push(line.to_owned()),
                "" => return Err("the process exited early".to_owned()),
                other => return Err(other.to_owned()),
            }
        }
        let holders = remains::holders(&namespaces);
        let pins = holders.iter().filter_map(|path| fs::File::open(path).ok());
        let busy = Self {
            _pins: pins.collect(),
            outer,
            marker,
            namespaces,
            before,
        };
        assert_eq!(busy.namespaces.len(), 8);
        assert_eq!(
            busy.marker.processes().len(),
            9,
            "outer, init, harness, 3 nodes, 3 children"
        );
        assert!(!holders.is_empty());
        Ok(busy)
    }

    /// Sends `signal` to `victim`, and asserts that nothing is left afterward. Returns the status
    /// of the outer process.
    fn end(mut self, signal: Signal, victim: Process) -> ExitStatus {
        let init = support::matched!(&remains::children(self.outer.id())[..], [only] => *only);
        let victim = match victim {
            Process::Outer => self.outer.id(),
            Process::Init => init,
            Process::Harness => remains::children(init).into_iter().min().unwrap(),
        };
        kill(Pid::from_raw(victim.try_into().unwrap()), signal).unwrap();
        eventually("no process is left", || self.marker.processes().is_empty());
        eventually("no namespace is left", || {
            remains::holders(&self.namespaces).is_empty()
        });
        assert_eq!(remains::HostState::capture(), self.before);
        self.outer.wait().unwrap()
    }
}

#[derive(Clone, Copy)]
enum Process {
    Outer,
    Init,
    Harness,
}

fn abrupt_end_of_any_process_leaks_nothing() {
    for (signal, victim, code_and_signal) in [
        (Signal::SIGKILL, Process::Outer, (None, Some(9))),
        (Signal::SIGKILL, Process::Init, (Some(137), None)),
        (Signal::SIGKILL, Process::Harness, (Some(137), None)),
        (Signal::SIGUSR1, Process::Harness, (Some(5), None)),
    ] {
        let status = Busy::start(case("is_busy")).unwrap().end(signal, victim);
        assert_eq!((status.code(), status.signal()), code_and_signal);
    }
}

fn unprivileged_sandbox_leaks_nothing() {
    require_user_namespaces();
    let busy = match Busy::start(unprivileged("is_busy")) {
        // An unprivileged user may lack access to TUN devices.
        Err(why) if why.starts_with("no switch: Tun ") => support::skip("tun", why),
        other => other.unwrap(),
    };
    let status = busy.end(Signal::SIGKILL, Process::Harness);
    assert_eq!(status.code(), Some(137));
}

fn killing_outer_during_startup_leaks_nothing() {
    for round in 0..40 {
        let marker = EnvMarker::new(1000 + round);
        let mut outer = marker
            .put_on(&mut case("is_busy"))
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        // The delays range from before the first instruction to after the setup.
        std::thread::sleep(Duration::from_micros(u64::from(round) * 700));
        outer.kill().unwrap();
        eventually("no process is left", || marker.processes().is_empty());
        outer.wait().unwrap();
    }
}
