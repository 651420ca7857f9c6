//! An instrument is invisible until its fault starts.
//!
//! Each program in `instruments/` reads clocks, waits for a deadline, uses files, exchanges data
//! with a server and starts a child, as its runtime does these things. It must print the same lines
//! without any instrument, and with all of them armed.

use std::{
    fs,
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use ordeal_nemesis::{
    DiskFaultKind, Endpoint,
    clock::VdsoClocks,
    disk::{Directories, Disks, FuseDisks, SeccompDisks},
    internal::{InterceptingDisks, Localhost, create_routing_relay, route_localhost},
    network::{CLIENT_ADDRESS, Network},
    process::{Lifecycle, Processes, SpawnOptions},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use crate::{
    runner::Case,
    support::{self, N1, TIMEOUT, node_command},
};

/// The output of every program.
const EXPECTED: &str = "clocks agree\nwait timed out on time\nfile has 5 bytes and a current time\n\
                        server sent ping\nchild exited with 7\n";

/// A program, and the means to run it.
struct Runtime {
    name: &'static str,
    /// The command that must work for this test to run. Its program names the prerequisite.
    requires: &'static str,
    /// The shell command that builds the program, with `$SOURCES` and `$ROOT` as directories.
    build: &'static str,
    /// The command, in which `$BUILT` is the directory of the build.
    run: &'static str,
    is_slow: bool,
}

const RUNTIMES: [Runtime; 7] = [
    Runtime {
        name: "dynamic_c",
        requires: "cc --version",
        build: "cc -pthread -o program $SOURCES/program.c",
        run: "$BUILT/program",
        is_slow: false,
    },
    Runtime {
        name: "static_c",
        requires: "cc --version",
        build: "cc -static -pthread -o program $SOURCES/program.c",
        run: "$BUILT/program",
        is_slow: true,
    },
    Runtime {
        name: "rust",
        requires: "cargo --version",
        build: "cp $SOURCES/program.rs $ROOT/Cargo.lock . && cp $SOURCES/manifest.toml Cargo.toml \
                && cargo build --offline --quiet --target-dir target",
        run: "$BUILT/target/debug/program",
        is_slow: true,
    },
    Runtime {
        name: "go",
        requires: "go version",
        build: "CGO_ENABLED=0 go build -o program $SOURCES/program.go",
        run: "$BUILT/program",
        is_slow: true,
    },
    Runtime {
        name: "java",
        requires: "javac -version",
        build: "javac -d . $SOURCES/Program.java",
        run: "java -cp $BUILT Program",
        is_slow: true,
    },
    Runtime {
        name: "node",
        requires: "node --version",
        build: "cp $SOURCES/program.mjs .",
        run: "node $BUILT/program.mjs",
        is_slow: true,
    },
    Runtime {
        name: "python",
        requires: "python3 --version",
        build: "cp $SOURCES/program.py .",
        run: "python3 $BUILT/program.py",
        is_slow: true,
    },
];

pub(crate) fn cases() -> Vec<Case> {
    let case = |runtime: &'static Runtime| {
        let path = format!("{}::are_invisible_to_{}", module_path!(), runtime.name);
        let case = Case::test(&path, move || {
            support::inside(|sandbox| compare(sandbox, runtime));
        });
        if runtime.is_slow { case.slow() } else { case }
    };
    RUNTIMES.iter().map(case).collect()
}

/// A built program.
struct Program {
    runtime: &'static Runtime,
    built: TempDir,
}

impl Program {
    fn build(runtime: &'static Runtime) -> Self {
        let required = Vec::from_iter(runtime.requires.split(' '));
        support::require(required[0], &required);
        let (built, package) = (
            tempfile::tempdir().unwrap(),
            Path::new(env!("CARGO_MANIFEST_DIR")),
        );
        let mut build = Command::new("sh");
        build.args(["-c", runtime.build]).current_dir(built.path());
        build.env("SOURCES", package.join("tests/sandboxed/instruments"));
        let output = build.env("ROOT", package.join("..")).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Self { runtime, built }
    }

    /// Returns the command that uses the directory `data`, and a new server at `ip`.
    fn command(&self, data: &Path, ip: std::net::Ipv4Addr) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec {} \"$@\"", self.runtime.run), "sh"]);
        let server = echo_server((ip, 0).into());
        command
            .arg(data)
            .args([ip.to_string(), server.port().to_string()]);
        command.env("BUILT", self.built.path());
        command
    }

    /// Runs the program as n1 of `network`, and returns its output.
    fn run_as_node(&self, network: &dyn Network, data: &Path, options: &SpawnOptions) -> String {
        let clients = network.addresses_of(Endpoint::Clients, Endpoint::Clients)[0];
        let home = tempfile::tempdir().unwrap();
        let command = node_command(&self.command(data, clients), home.path(), "log");
        let (sender, exits) = mpsc::channel();
        let on_exit = move |exit| sender.send(exit).unwrap();
        let processes = Processes::with_options(network, [(N1, command)].into(), on_exit, options);
        processes.start(N1).unwrap();
        let exit = exits.recv_timeout(TIMEOUT);
        let output = fs::read_to_string(home.path().join("log")).unwrap();
        assert!(
            exit.is_ok_and(|exit| exit.status.starts_with("exit status: 0")),
            "{output}"
        );
        output
    }
}

/// Starts a server that returns the first four bytes of one connection.
fn echo_server(address: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind(address).unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || -> io::Result<()> {
        let (mut stream, mut bytes) = (listener.accept()?.0, [0; 4]);
        stream.read_exact(&mut bytes)?;
        stream.write_all(&bytes)
    });
    address
}

fn clocks() -> Option<Arc<VdsoClocks>> {
    cfg!(target_arch = "x86_64").then(|| Arc::new(VdsoClocks::new([N1])))
}

fn paths(data: &TempDir) -> std::collections::BTreeMap<ordeal_nemesis::Node, PathBuf> {
    [(N1, data.path().to_owned())].into()
}

fn compare(sandbox: &Sandbox, runtime: &'static Runtime) {
    support::require_disks(sandbox);
    let program = Program::build(runtime);
    let switch = support::switch(sandbox, 1);
    let data = tempfile::tempdir().unwrap();
    let native = program
        .command(data.path(), CLIENT_ADDRESS)
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&native.stderr);
    assert_eq!(
        String::from_utf8_lossy(&native.stdout),
        EXPECTED,
        "without instruments: {errors}"
    );
    for is_routed in [false, true] {
        let output = in_namespaces(sandbox, &switch, &program, is_routed);
        assert_eq!(output, EXPECTED, "in namespaces; routed: {is_routed}");
    }
    assert_eq!(behind_the_relay(&program), EXPECTED, "behind the relay");
}

/// Arms the switch, the simulated disk, the vDSO patch and their seccomp listener. If `is_routed`
/// is true, the routing of localhost shares that listener.
fn in_namespaces(
    sandbox: &Sandbox,
    switch: &dyn Network,
    program: &Program,
    is_routed: bool,
) -> String {
    let (data, clocks) = (tempfile::tempdir().unwrap(), clocks());
    let mut disks = FuseDisks::mount(sandbox, paths(&data), Directories::Journalled).unwrap();
    if let Some(clocks) = &clocks {
        disks = disks.with_clocks(clocks);
    }
    let disks = Arc::new(disks);
    let intercepting = InterceptingDisks::Fuse(Arc::clone(&disks));
    let prepare = Some(if is_routed {
        let localhost = Localhost::new(|conflict| panic!("{conflict}"));
        route_localhost(&localhost, switch, Some(intercepting), clocks.clone())
    } else {
        intercepting.into_hook(clocks.clone())
    });

    let output = program.run_as_node(switch, data.path(), &SpawnOptions { prepare, clocks });
    assert!(disks.honors_sync());
    output
}

/// Arms the relay, the seccomp disk backend and the vDSO patch.
fn behind_the_relay(program: &Program) -> String {
    use DiskFaultKind::{FsyncError, Full, ReadError, SlowFsync, WriteError};
    let (data, clocks) = (tempfile::tempdir().unwrap(), clocks());
    let faults = [
        ReadError,
        WriteError,
        FsyncError,
        Full,
        SlowFsync(Duration::ZERO),
    ];
    let disks = Arc::new(SeccompDisks::new(paths(&data), &faults.into()).unwrap());
    let relay = create_routing_relay(
        support::mark_in_sandbox(),
        1,
        Some(disks),
        clocks.clone(),
        None,
    )
    .unwrap();
    let options = SpawnOptions {
        prepare: None,
        clocks,
    };
    program.run_as_node(&relay, data.path(), &options)
}
