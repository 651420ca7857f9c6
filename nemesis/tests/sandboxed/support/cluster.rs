//! A cluster of test nodes, into which faults are injected as in a real run: through the injector,
//! in plan notation.
//!
//! ```rust,ignore
//! let cluster = Setup::new("probe", 2).start(sandbox);
//! let proof = cluster.during("kill n1", || assert!(Connection::open(N1, TIMEOUT).is_err()));
//! dial(N1).pid(); // the fault has been healed
//! ```

use std::{
    fs,
    path::PathBuf,
    process::Command,
    sync::{Arc, Mutex},
    time::Instant,
};

use ordeal_nemesis::{
    Effect, Node, Proof,
    backend::{FaultBackends, Observer},
    clock::{Clocks, VdsoClocks},
    disk::{Directories, Disks, FuseDisks},
    injector::FaultPhase,
    network::Network,
    process::{Lifecycle, Processes, SpawnOptions, State, UnexpectedExit},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use super::{
    TIMEOUT,
    backend::Backend,
    case,
    connection::{Connection, dial},
    eventually, in_node, matched, node_command, require_disks,
    run::{Report, Run},
};

/// The description of a cluster.
pub(crate) struct Setup {
    /// The program that serves [`Connection`]s. Its argument is the name of its node, which is also
    /// the relative path of its data directory.
    pub(crate) program: &'static str,
    pub(crate) nodes: u16,
    pub(crate) backend: Backend,
    pub(crate) has_disks: bool,
    pub(crate) has_clocks: bool,
    /// Whether the nodes are started by a wrapper script, so that a child process responds.
    pub(crate) is_wrapped: bool,
}

/// A running cluster. When it is dropped, the test must have taken every unexpected exit.
pub(crate) struct Cluster {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) disks: Option<Arc<FuseDisks>>,
    pub(crate) clocks: Option<Arc<VdsoClocks>>,
    pub(crate) processes: Arc<Processes>,
    exits: Arc<Mutex<Vec<UnexpectedExit>>>,
    is_wrapped: bool,
    directory: TempDir,
}

impl Setup {
    /// Describes a cluster on the switch, with ordinary directories and clocks.
    pub(crate) fn new(program: &'static str, nodes: u16) -> Self {
        Self {
            program,
            nodes,
            backend: Backend::Auto,
            has_disks: false,
            has_clocks: false,
            is_wrapped: false,
        }
    }

    /// Starts the nodes and waits until they serve. Skips the test if a backend is unavailable.
    pub(crate) fn start(self, sandbox: &Sandbox) -> Cluster {
        let network: Arc<dyn Network> = self.backend.create(sandbox, self.nodes).into();
        if self.has_disks {
            require_disks(sandbox);
        }
        let (directory, nodes) = (tempfile::tempdir().unwrap(), || Node::first(self.nodes));
        let data = |node: Node| directory.path().join(node.to_string());
        nodes().for_each(|node| fs::create_dir(data(node)).unwrap());
        let disks = self.has_disks.then(|| {
            let paths = nodes().map(|node| (node, data(node))).collect();
            Arc::new(FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap())
        });
        let options = SpawnOptions {
            prepare: None,
            clocks: self.has_clocks.then(|| Arc::new(VdsoClocks::new(nodes()))),
        };
        let commands = nodes().map(|node| {
            let log = format!("{node}.log");
            (
                node,
                node_command(&self.command(node), directory.path(), &log),
            )
        });
        let exits: Arc<Mutex<Vec<UnexpectedExit>>> = Arc::default();
        let seen = Arc::clone(&exits);
        let on_exit = move |exit| seen.lock().unwrap().push(exit);
        let processes = Processes::with_options(&*network, commands.collect(), on_exit, &options);
        let cluster = Cluster {
            network,
            disks,
            clocks: options.clocks,
            processes: Arc::new(processes),
            exits,
            is_wrapped: self.is_wrapped,
            directory,
        };
        for node in nodes() {
            cluster.processes.start(node).unwrap();
        }
        cluster.assert_healthy();
        cluster
    }

    fn command(&self, node: Node) -> Command {
        let mut command = case(self.program);
        command.arg(node.to_string());
        if !self.is_wrapped {
            return command;
        }
        let mut wrapper = Command::new("sh");
        wrapper.args(["-c", "\"$0\" \"$@\" & wait $!"]);
        wrapper.arg(command.get_program()).args(command.get_args());
        wrapper
    }
}

impl Cluster {
    /// Returns the path of `name` in the nodes' working directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the pid of `node`, which must be running.
    pub(crate) fn pid(&self, node: Node) -> u32 {
        matched!(self.processes.state(node), State::Running { pid } => pid)
    }

    /// Connects to `to` from the namespace of `from`.
    pub(crate) fn dial_from(&self, from: Node, to: Node) -> Connection {
        in_node(&*self.network, from, move || dial(to))
    }

    /// Waits for an unexpected exit, and accepts it.
    pub(crate) fn take_exit(&self) -> UnexpectedExit {
        let exits = || self.exits.lock().unwrap();
        eventually("the exit is noticed", || !exits().is_empty());
        exits().remove(0)
    }

    pub(crate) fn run(&self) -> Run<'_> {
        let backends = FaultBackends {
            processes: Some(self.processes.clone()),
            network: Some(self.network.clone()),
            disks: self.disks.clone().map(|disks| disks as Arc<dyn Disks>),
            clocks: self.clocks.clone().map(|clocks| clocks as Arc<dyn Clocks>),
            admin: None,
        };
        Run::new(self.network.nodes(), backends, self)
    }

    /// Injects `fault`, runs `body` while it is active, heals it and returns its confirmation. A
    /// disk fault or memory limit is confirmed only if `body` hits it.
    pub(crate) fn during(&self, fault: &str, body: impl FnOnce() + Send) -> Proof {
        let phase = match fault.split_once(' ') {
            Some(("disk" | "memory", _)) => FaultPhase::Healing,
            _ => FaultPhase::Installed,
        };
        self.proof(&self.run().hold(fault, phase, body))
    }

    /// Returns the confirmation of the only fault in `report`, which must be healed.
    pub(crate) fn proof(&self, report: &Report) -> Proof {
        let record = report.record();
        assert!(record.healed, "{record:#?}");
        self.assert_no_fault_is_left();
        matched!(&record.effect, Effect::Installed(proof) => proof.clone())
    }

    fn assert_no_fault_is_left(&self) {
        assert_eq!(self.network.cuts(), []);
        assert_eq!(self.network.shapings(), []);
        if let Some(disks) = &self.disks {
            assert_eq!(disks.ailments(), []);
        }
        if let Some(clocks) = &self.clocks {
            assert_eq!(clocks.wrong(), []);
        }
    }

    /// Asserts that no fault is left, and waits until every node serves.
    pub(crate) fn assert_healthy(&self) {
        self.assert_no_fault_is_left();
        for node in Node::first(self.network.nodes()) {
            let (pid, since) = (self.pid(node), Instant::now());
            eventually("the node serves", || self.serves_since(node, pid, since));
        }
    }

    /// Returns the pid of the process that responds for `node`. Partitions do not affect the query.
    fn responder(&self, node: Node) -> Option<u32> {
        in_node(&*self.network, node, move || {
            let mut connection = Connection::open(node, TIMEOUT).ok()?;
            connection.request("pid").ok()?.ok()?.parse().ok()
        })
    }
}

impl Observer for Cluster {
    /// Treats the first running node as the leader.
    fn leader(&self) -> Option<Node> {
        let runs = |node: &Node| matches!(self.processes.state(*node), State::Running { .. });
        Node::first(self.network.nodes()).find(runs)
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        assert!(!self.is_wrapped, "a child of the wrapper responds");
        self.responder(node) == Some(pid)
    }

    fn serves_since(&self, node: Node, pid: u32, _: Instant) -> bool {
        if self.is_wrapped {
            self.responder(node).is_some_and(|child| child != pid)
        } else {
            self.serving(node, pid)
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert_eq!(*self.exits.lock().unwrap(), [], "unexpected exits");
        }
    }
}
