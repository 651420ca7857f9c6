//! The range of sizes and the availability that a description declares.

use super::super::Description;
use crate::target::system::SystemError;
use ordeal_nemesis::internal::Demand;
use ordeal_nemesis::network::NODES_MAX;
use std::collections::BTreeMap;

impl Description {
    /// Returns the faults under which the target promises service, if every role declares how many
    /// nodes it needs.
    pub(crate) fn demand(&self) -> Option<Demand> {
        let mut roles = self.roles().into_iter();
        let is_declared = roles.all(|role| role.available.is_some() || role.one_shot);
        is_declared.then_some(if self.partial_partitions {
            Demand::PartialPartitions
        } else {
            Demand::CleanPartitions
        })
    }

    pub(super) fn check_promises(&self) -> Result<(), SystemError> {
        if self.partial_partitions && self.demand().is_none() {
            bail!("partial_partitions: requires `available` for every role");
        }
        let least = self.min_nodes(&BTreeMap::new());
        match self.max_nodes {
            Some(most) if !(least..=NODES_MAX.into()).contains(&most) => {
                bail!("max_nodes: must be between {least} and {NODES_MAX}, got {most}")
            }
            _ => Ok(()),
        }
    }
}
