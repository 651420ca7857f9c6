//! The wording of the finding on refused socket calls.
//!
//! Without namespaces, a relay stands in for the network, and refuses the calls that it cannot
//! support.

use super::list;
use crate::finding::facts::DeniedCalls;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::SocketInterface;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

impl Display for DeniedCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut callers: BTreeMap<SocketInterface, Vec<Node>> = BTreeMap::new();
        for denial in &self.denials {
            callers
                .entry(denial.interface)
                .or_default()
                .push(denial.node);
        }
        for (interface, nodes) in callers {
            let name = match interface {
                SocketInterface::Multicast => "multicast or broadcast",
                SocketInterface::UnboundListen => "`listen` without `bind`",
                SocketInterface::InaccessibleProcess => {
                    "the socket calls of a process that changed its user or is not dumpable"
                }
            };
            write!(f, "ordeal denied {name} on {}; ", list(&nodes))?;
        }
        f.write_str("run with --sandbox namespaces")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::internal::Denial;

    #[test]
    fn denial_names_its_interface_and_the_fix() {
        let denials = vec![Denial {
            node: Node(2),
            interface: SocketInterface::Multicast,
        }];
        insta::assert_snapshot!(DeniedCalls { denials }.to_string());
    }
}
