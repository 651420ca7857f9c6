//! Combines the routing of localhost with the other backends that intercept a node's system calls.
//! A process can have only one seccomp listener, so one hook must install all their handlers.

use std::{collections::BTreeMap, process::Command, sync::Arc};

use crate::{
    clock::VdsoClocks,
    disk::{FuseDisks, SeccompDisks},
    intercept::{Interceptor, filter},
    network::{
        Network,
        localhost::{Localhost, router::Router},
    },
    node::Node,
    process::Prepare,
};

/// A disk backend that intercepts system calls.
pub enum InterceptingDisks {
    /// The simulated disks, which intercept sync(2) and syncfs(2).
    Fuse(Arc<FuseDisks>),
    /// The backend that injects all its faults with seccomp.
    Seccomp(Arc<SeccompDisks>),
}

impl InterceptingDisks {
    /// Returns the hook that attaches the disks and `clocks` to a node whose calls are not routed.
    pub fn into_hook(self, clocks: Option<Arc<VdsoClocks>>) -> Prepare {
        Arc::new(move |node, command: &mut Command| match &self {
            Self::Fuse(disks) => disks.intercept_syncs(node, command, clocks.as_deref()),
            Self::Seccomp(disks) => disks.filter(node, command),
        })
    }

    fn interceptor(&self, node: Node) -> Option<Box<dyn Interceptor>> {
        match self {
            Self::Fuse(disks) => disks.interceptor(node),
            Self::Seccomp(disks) => disks.interceptor(node),
        }
    }
}

/// Lets the nodes of `network`, which have namespaces, reach each other through `localhost`.
/// Returns the hook for their commands, which also attaches `disks` and `clocks`.
pub fn route_localhost(
    localhost: &Arc<Localhost>,
    network: &dyn Network,
    disks: Option<InterceptingDisks>,
    clocks: Option<Arc<VdsoClocks>>,
) -> Prepare {
    let attach = |node| (node, Router::attach(Arc::clone(localhost), network, node));
    let routers = BTreeMap::from_iter(Node::first(network.nodes()).map(attach));

    Arc::new(move |node, command: &mut Command| {
        let mut interceptors: Vec<Box<dyn Interceptor>> = vec![Box::new(routers[&node].clone())];
        interceptors.extend(disks.as_ref().and_then(|disks| disks.interceptor(node)));
        interceptors.extend(clocks.as_ref().and_then(|clocks| clocks.interceptor(node)));
        let is_required = true;
        filter(interceptors, is_required).map(|filter| filter.install_before_exec(command))
    })
}
