//! The fault backends of the simulated cluster.

use super::cluster::SimulatedCluster;
use super::world::DiskFault;
use ordeal_nemesis::disk::{DiskError, DiskFaultId, Disks};
use ordeal_nemesis::network::{
    Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId,
};
use ordeal_nemesis::process::{Lifecycle, ProcessError, State};
use ordeal_nemesis::proof::{
    Damaged, Dropped, Killed, Lost, PacketCounts, Paused, Shaped, Slowed, Starved, Stopped,
};
use ordeal_nemesis::{Damage, DiskFaultKind, Edge, Grudge, Keep, Node, Shaping};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The memory that every node uses, in bytes.
const MEMORY: u64 = 4 << 20;

impl SimulatedCluster {
    /// Returns the pid of `node`, or the error for an attempt to `verb` a node that is down.
    fn pid(&self, node: Node, verb: &'static str) -> Result<u32, ProcessError> {
        let is = "is not running".to_owned();
        self.world()
            .pid(node)
            .ok_or(ProcessError::State { verb, node, is })
    }

    /// Puts the process of `node` into the state that `next` makes of its pid, and returns the pid.
    fn signal(
        &self,
        node: Node,
        verb: &'static str,
        next: fn(u32) -> State,
    ) -> Result<u32, ProcessError> {
        let pid = self.pid(node, verb)?;
        self.world().replica(node).process = next(pid);
        Ok(pid)
    }
}

/// Throttling and memory limits are confirmed, but have no effect.
impl Lifecycle for SimulatedCluster {
    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        let mut world = self.world();
        if world.pid(node).is_some() {
            let (verb, is) = ("start", "is already running".to_owned());
            return Err(ProcessError::State { verb, node, is });
        }
        Ok(world.start(node))
    }

    fn kill(&self, node: Node) -> Result<Killed, ProcessError> {
        let pid = self.signal(node, "kill", |pid| State::Ended { pid })?;
        Ok(Killed {
            node,
            pid,
            gone_after_us: 1,
            successor: None,
        })
    }

    fn pause(&self, node: Node) -> Result<Paused, ProcessError> {
        let pid = self.signal(node, "pause", |pid| State::Paused { pid })?;
        Ok(Paused {
            node,
            pid,
            processes: 1,
            threads: 1,
            stopped_after_us: 1,
        })
    }

    fn resume(&self, node: Node) -> Result<u32, ProcessError> {
        self.signal(node, "resume", |pid| State::Running { pid })
    }

    fn terminate(&self, node: Node, _: Duration) -> Result<Stopped, ProcessError> {
        let pid = self.signal(node, "stop", |pid| State::Ended { pid })?;
        let status = "exit status: 0".to_owned();
        Ok(Stopped {
            node,
            pid,
            status,
            in_order: true,
            gone_after_us: 1,
            successor: None,
        })
    }

    fn listens(&self, node: Node) -> Result<bool, ProcessError> {
        self.pid(node, "inspect")?;
        Ok(self.world().is_active(node))
    }

    fn slow(&self, node: Node, _: u8) -> Result<u32, ProcessError> {
        self.pid(node, "slow down")
    }

    fn slowed(&self, node: Node) -> Option<Slowed> {
        self.hasten(node).ok()
    }

    fn hasten(&self, node: Node) -> Result<Slowed, ProcessError> {
        let pid = self.pid(node, "speed up")?;
        Ok(Slowed {
            node,
            pid,
            stops: 1,
            stopped_us: 1,
            lasted_us: 2,
            cpu_us: 1,
        })
    }

    fn limit_memory(&self, node: Node, _: u64) -> Result<Starved, ProcessError> {
        let pid = self.pid(node, "limit the memory of")?;
        let (limit, had, most) = (MEMORY, MEMORY / 2, MEMORY / 2);
        Ok(Starved {
            node,
            pid,
            limit,
            had,
            most,
            ended: None,
            successor: None,
        })
    }

    fn memory(&self, node: Node) -> Result<u64, ProcessError> {
        self.pid(node, "inspect").map(|_| MEMORY)
    }

    fn allow_memory(&self, node: Node) -> Result<(), ProcessError> {
        self.pid(node, "lift the memory limit of").map(drop)
    }

    fn state(&self, node: Node) -> State {
        self.world().replica(node).process.clone()
    }
}

/// Fails with the error of a command that has disappeared if `is_broken`.
fn run_tool(is_broken: bool) -> Result<(), NetworkError> {
    let (program, said) = ("the simulated firewall".to_owned(), "broken".to_owned());
    if is_broken {
        Err(NetworkError::Tool { program, said })
    } else {
        Ok(())
    }
}

impl Network for SimulatedCluster {
    fn nodes(&self) -> u16 {
        self.world().replicas.len().try_into().unwrap()
    }

    fn namespace(&self, _: Node) -> &Namespace {
        &self.namespace
    }

    fn mechanism(&self) -> String {
        "simulated".to_owned()
    }

    fn bounds_tcp_backoff(&self) -> bool {
        true
    }

    fn renew(&self, _: Node) -> Result<(), NetworkError> {
        Ok(())
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        run_tool(self.behavior.cannot_cut)?;
        let (mut world, packets) = (self.world(), grudge.edges().map(|edge| (edge, 0)).collect());
        let id = world.new_id().into();
        world.cuts.insert(
            id,
            Dropped {
                packets,
                resumed_after_ms: None,
            },
        );
        Ok(PartitionId(id))
    }

    fn heal(&self, id: PartitionId) -> Result<Dropped, NetworkError> {
        run_tool(self.behavior.cannot_heal)?;
        self.world()
            .cuts
            .remove(&id.0)
            .ok_or(NetworkError::NoSuchCut(id))
    }

    fn dropped(&self, id: PartitionId) -> Result<Dropped, NetworkError> {
        self.world()
            .cuts
            .get(&id.0)
            .cloned()
            .ok_or(NetworkError::NoSuchCut(id))
    }

    fn cuts(&self) -> Vec<PartitionId> {
        self.world().cuts.keys().copied().map(PartitionId).collect()
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        _: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        let effects = shaping.effects().map(|effect| (effect, 0)).collect();
        let counts = PacketCounts {
            packets: 0,
            effects,
        };
        let edges = edges.iter().map(|edge| (*edge, counts.clone())).collect();
        let mut world = self.world();
        let id = world.new_id().into();
        world.shapings.insert(id, Shaped { edges });
        Ok(PacketFaultId(id))
    }

    fn unshape(&self, id: PacketFaultId) -> Result<Shaped, NetworkError> {
        self.world()
            .shapings
            .remove(&id.0)
            .ok_or(NetworkError::NoSuchShaping(id))
    }

    fn shaped(&self, id: PacketFaultId) -> Result<Shaped, NetworkError> {
        self.world()
            .shapings
            .get(&id.0)
            .cloned()
            .ok_or(NetworkError::NoSuchShaping(id))
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        self.world()
            .shapings
            .keys()
            .copied()
            .map(PacketFaultId)
            .collect()
    }
}

impl Disks for SimulatedCluster {
    fn remember(&self) {}

    fn lose_power(&self, node: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        let mut world = self.world();
        let replica = world.replica(node);
        replica.lost = replica.log.len() - replica.synced;
        replica.truncate(replica.synced);
        Ok(Lost {
            files: (replica.lost > 0).into(),
            bytes: replica.lost as u64,
            names: 0,
        })
    }

    fn lost_files(&self, node: Node) -> Vec<PathBuf> {
        Vec::from_iter((self.world().replica(node).lost > 0).then(|| "log".into()))
    }

    fn flush(&self) -> Result<(), DiskError> {
        for replica in self.world().replicas.values_mut() {
            replica.synced = replica.log.len();
        }
        Ok(())
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        let mut world = self.world();
        let id = world.new_id().into();
        world.disk_faults.insert(
            id,
            DiskFault {
                node,
                kind,
                hits: 0,
            },
        );
        Ok(DiskFaultId(id))
    }

    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let hits = self.world().disk_faults.get(&id.0).map(|fault| fault.hits);
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let hits = self
            .world()
            .disk_faults
            .remove(&id.0)
            .map(|fault| fault.hits);
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        self.world()
            .disk_faults
            .keys()
            .copied()
            .map(DiskFaultId)
            .collect()
    }

    fn damage(&self, node: Node, damage: Damage, _: u64) -> Result<Damaged, DiskError> {
        Err(DiskError::Nothing { node, damage })
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        Ok(())
    }
}
