//! Sends admin commands to nodes. Each is sent from the node's own network namespace, so that
//! partitions do not block it.

use super::namespace::spawn_inside;
use crate::target::{Administrator, OrderFailure, Target};
use ordeal_nemesis::Node;
use ordeal_nemesis::lever::{Admin, Order, OrderError, Standing};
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
        work: impl AsyncFnOnce(&mut dyn Administrator) -> T + Send + 'static,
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
    fn order(&self, at: Node, order: &Order) -> Result<(), OrderError> {
        let (node, command, order) = (at, order.clone(), order.to_string());
        let response = self.inside(at, async move |node| node.order(&command).await);
        match response {
            Ok(Ok(())) => Ok(()),
            // A command that was never sent has no effect, like one that was rejected.
            Ok(Err(OrderFailure::Refused(why))) | Err(why) => {
                Err(OrderError::Refused { node, order, why })
            }
            Ok(Err(OrderFailure::Unclear(why))) => Err(OrderError::Unclear { node, order, why }),
        }
    }

    fn standing(&self, node: Node) -> Result<Standing, OrderError> {
        let response = self.inside(node, async |node| node.standing().await);
        response.and_then(|standing| standing).map_err(|why| {
            let order = "report its status".to_owned();
            OrderError::Unclear { node, order, why }
        })
    }
}
