//! A shared handle to a simulated cluster.

use super::behavior::Behavior;
use super::world::World;
use ordeal_nemesis::network::Namespace;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

/// A simulated cluster. It is the run's target, its deployment and all of its fault backends.
/// Clones share their state.
#[derive(Clone)]
pub(super) struct SimulatedCluster {
    pub(super) behavior: Behavior,
    /// The state of the cluster, once it has been deployed.
    pub(super) world: Arc<OnceLock<Mutex<World>>>,
    /// The namespace of the test itself, which all nodes share.
    pub(super) namespace: Namespace,
}

impl SimulatedCluster {
    pub(super) fn new(behavior: Behavior) -> Self {
        SimulatedCluster {
            behavior,
            world: Arc::default(),
            namespace: Namespace::of_this_process().unwrap(),
        }
    }

    /// Returns the state of the cluster at the current time.
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        let mut world = self.world.get().unwrap().lock().unwrap();
        world.catch_up();
        world
    }
}
