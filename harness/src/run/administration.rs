//! Sends admin commands to nodes. Each is sent from the node's own network namespace, so that
//! partitions do not block it.

use super::namespace::spawn_inside;
use crate::target::{AdminClient, AdminFailure, Target};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{Admin, AdminCommand, AdminError, NodeStatus};
use ordeal_nemesis::network::Network;
use std::sync::Arc;
use std::time::Duration;

/// The time that a node has to respond to an admin command.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The fault backend for admin commands.
pub(super) struct Administration {
    pub(super) target: Arc<dyn Target>,
    pub(super) network: Arc<dyn Network>,
}

impl Administration {
    /// Runs `work` with an admin client in the namespace of `node`, and blocks until it finishes.
    fn inside<T: Send + 'static>(
        &self,
        node: Node,
        work: impl AsyncFnOnce(&mut dyn AdminClient) -> T + Send + 'static,
    ) -> Result<T, String> {
        let address = self.network.address(node);
        let administrator = self.target.administrator(address, TIMEOUT);
        let mut administrator = administrator
            .map_err(|error| error.to_string())?
            .ok_or("the target does not support admin commands")?;
        let task = async move || work(&mut *administrator).await;
        let thread = spawn_inside(self.network.namespace(node), "administrator", task);
        let thread = thread.map_err(|error| format!("cannot start the admin thread: {error}"))?;
        thread
            .join()
            .map_err(|_| "the admin thread panicked".to_owned())
    }
}

impl Admin for Administration {
    fn order(&self, at: Node, order: &AdminCommand) -> Result<(), AdminError> {
        let (node, command, order) = (at, order.clone(), order.to_string());
        let response = self.inside(at, async move |node| node.order(&command).await);
        match response {
            Ok(Ok(())) => Ok(()),
            // A command that was never sent has no effect, like one that was rejected.
            Ok(Err(AdminFailure::Refused(why))) | Err(why) => {
                Err(AdminError::Refused { node, order, why })
            }
            Ok(Err(AdminFailure::Unclear(why))) => Err(AdminError::Unclear { node, order, why }),
        }
    }

    fn standing(&self, node: Node) -> Result<NodeStatus, AdminError> {
        let response = self.inside(node, async |node| node.standing().await);
        response.and_then(|standing| standing).map_err(|why| {
            let order = "report its status".to_owned();
            AdminError::Unclear { node, order, why }
        })
    }
}
