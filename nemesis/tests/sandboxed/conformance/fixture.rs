//! A test cluster of probe processes, into which faults are injected as in a real run: through the
//! injector, in plan notation.
//!
//! ```rust,ignore
//! let fixture = Fixture::start(network, None);
//! let mut probe = fixture.dial(N1);
//! let proof = fixture.during("pause n1", || assert!(probe.request("pid").is_err()));
//! probe.receive().unwrap(); // the fault has been healed
//! ```

use std::{collections::BTreeMap, fs, sync::Arc, time::Instant};

use ordeal_nemesis::{
    Effect, Node, Proof, Schedule,
    backend::{FaultBackends, Observer},
    clock::{Clocks, VdsoClocks},
    disk::{Directories, Disks, FuseDisks},
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::Network,
    process::{Lifecycle, NodeCommand, Processes, SpawnOptions, State},
    sandbox::Sandbox,
    schedule::PlannedFault,
};
use tempfile::TempDir;

use super::{backend::network, probe::ProbeConnection};
use crate::support::{self, TIMEOUT};

pub(crate) const N1: Node = Node(1);
pub(crate) const N2: Node = Node(2);
const NODES: u16 = 2;

/// A cluster of two probe processes.
pub(crate) struct Fixture {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) disks: Option<Arc<FuseDisks>>,
    pub(crate) clocks: Option<Arc<VdsoClocks>>,
    pub(crate) processes: Arc<Processes>,
    _directory: TempDir,
}

impl Fixture {
    /// Starts probes on the switch, with ordinary directories.
    pub(crate) fn plain(sandbox: &Sandbox) -> Self {
        let network = network::<super::backend::Auto>(sandbox, NODES);
        Self::start(
            network
                .expect("the switch needs no external commands")
                .into(),
            None,
        )
    }

    /// Starts probes on the switch, with the clock backend.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn with_clocks(sandbox: &Sandbox) -> Self {
        let network = network::<super::backend::Auto>(sandbox, NODES);
        let network = network
            .expect("the switch needs no external commands")
            .into();
        let clocks = VdsoClocks::new(Node::first(NODES));
        Self::start(network, Some(Arc::new(clocks)))
    }

    /// Starts probes with simulated disks on network backend `B`. If either is unavailable, marks
    /// the test as ignored and returns `None`.
    pub(crate) fn with_disks<B: super::backend::Backend>(sandbox: &Sandbox) -> Option<Self> {
        let network = network::<B>(sandbox, NODES)?;
        if !support::has_disks(sandbox) {
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let data = |node: Node| directory.path().join(node.to_string());
        Node::first(NODES).for_each(|node| fs::create_dir(data(node)).unwrap());
        let paths = Node::first(NODES).map(|node| (node, data(node))).collect();
        let disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
        Some(Self::with_backends(
            network.into(),
            Some(Arc::new(disks)),
            None,
            directory,
        ))
    }

    fn start(network: Arc<dyn Network>, clocks: Option<Arc<VdsoClocks>>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data = |node: Node| directory.path().join(node.to_string());
        Node::first(NODES).for_each(|node| fs::create_dir(data(node)).unwrap());
        Self::with_backends(network, None, clocks, directory)
    }

    fn with_backends(
        network: Arc<dyn Network>,
        disks: Option<Arc<FuseDisks>>,
        clocks: Option<Arc<VdsoClocks>>,
        directory: TempDir,
    ) -> Self {
        let command = |node: Node| NodeCommand {
            program: std::env::current_exe().unwrap(),
            args: vec![
                "--case".into(),
                "probe".into(),
                node.to_string().into(),
                directory.path().join(node.to_string()).into(),
            ],
            env: Vec::new(),
            cwd: "/".into(),
            log: directory.path().join(format!("{node}.log")),
        };
        let commands: BTreeMap<_, _> = Node::first(NODES).map(|n| (n, command(n))).collect();
        let on_exit = |exit| panic!("unexpected exit: {exit:?}");
        let options = SpawnOptions {
            prepare: None,
            clocks: clocks.clone(),
        };
        let processes = Processes::with_options(&*network, commands, on_exit, &options);
        let processes = Arc::new(processes);
        let fixture = Self {
            network,
            disks,
            clocks,
            processes,
            _directory: directory,
        };
        for node in Node::first(NODES) {
            let pid = fixture.processes.start(node).unwrap();
            support::eventually("the node serves", || fixture.serving(node, pid));
        }
        fixture
    }

    /// Connects to `node` from the clients' namespace.
    pub(crate) fn dial(&self, node: Node) -> ProbeConnection {
        ProbeConnection::dial(node, TIMEOUT).unwrap()
    }

    /// Connects to `to` from the namespace of `from`.
    pub(crate) fn dial_from(&self, from: Node, to: Node) -> ProbeConnection {
        let dial = move || ProbeConnection::dial(to, TIMEOUT).unwrap();
        let dialing = self.network.namespace(from).spawn("dial", dial).unwrap();
        dialing.join().unwrap()
    }

    /// Connects to `node` from the clients' namespace, retrying until it is listening.
    pub(crate) fn dial_again(&self, node: Node) -> ProbeConnection {
        let mut connection = None;
        support::eventually("the node serves again", || {
            connection = ProbeConnection::dial(node, TIMEOUT).ok();
            connection.is_some()
        });
        connection.expect("the connection succeeded")
    }

    /// Injects `fault`, runs `body` while it is active, heals it and returns its confirmation. A
    /// disk fault is confirmed only if `body` hits it.
    pub(crate) fn during(&self, fault: &str, body: impl FnOnce() + Send) -> Proof {
        self.during_after(fault, &|| {}, body)
    }

    /// Injects `fault` like [`Fixture::during`], and runs `first` after the injector has started
    /// but before the fault is installed.
    pub(crate) fn during_after(
        &self,
        fault: &str,
        first: &(dyn Fn() + Sync),
        body: impl FnOnce() + Send,
    ) -> Proof {
        let planned = PlannedFault {
            id: 1,
            at_ms: 0,
            for_ms: 60_000,
            fault: fault.parse().unwrap(),
        };
        let schedule = Schedule {
            faults: vec![planned],
        };
        schedule.validate(NODES, 60_000).unwrap();
        let (stop, needs_hit) = (Stop::new(), fault.starts_with("disk "));
        let phase = if needs_hit {
            FaultPhase::Healing
        } else {
            FaultPhase::Installed
        };
        let hold = support::hold(phase, &stop, body);
        let sink = |event: FaultEvent| {
            if event.what == FaultPhase::Injecting {
                first();
            }
            hold(&event);
        };
        let records = self.inject(&schedule, &stop, &sink);
        let [record] = <[FaultRecord; 1]>::try_from(records).unwrap();
        assert!(record.healed, "{record:#?}");
        let left = (self.network.cuts(), self.network.shapings());
        assert_eq!(left, (vec![], vec![]));
        if let Some(disks) = &self.disks {
            assert_eq!(disks.ailments(), []);
        }
        if let Some(clocks) = &self.clocks {
            assert_eq!(clocks.wrong(), []);
        }
        match record.effect {
            Effect::Installed(proof) => proof,
            other => panic!("{fault}: {other}"),
        }
    }

    fn inject(
        &self,
        schedule: &Schedule,
        stop: &Stop,
        sink: &(dyn Fn(FaultEvent) + Sync),
    ) -> Vec<FaultRecord> {
        let backends = FaultBackends {
            processes: Some(self.processes.clone()),
            network: Some(self.network.clone()),
            disks: self.disks.clone().map(|disks| disks as Arc<dyn Disks>),
            clocks: self.clocks.clone().map(|clocks| clocks as Arc<dyn Clocks>),
            ..FaultBackends::default()
        };
        let began = Instant::now();
        Injector {
            nodes: NODES,
            spares: 0,
            levers: &backends,
            observer: self,
            clock: &|| u64::try_from(began.elapsed().as_nanos()).unwrap(),
            sink,
            stop,
            seed: 1,
            patience: Timeouts::default(),
        }
        .run(schedule)
    }
}

impl Observer for Fixture {
    /// Returns n1 if it is running, and otherwise n2.
    fn leader(&self) -> Option<Node> {
        match self.processes.state(N1) {
            State::Running { .. } | State::Paused { .. } => Some(N1),
            _ => Some(N2),
        }
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        let poll = move || {
            let mut connection = ProbeConnection::dial(node, TIMEOUT).ok()?;
            connection.request("pid").ok()?.ok()?.parse().ok()
        };
        let polling = self
            .network
            .namespace(node)
            .spawn("status poll", poll)
            .unwrap();
        polling.join().unwrap() == Some(pid)
    }
}
