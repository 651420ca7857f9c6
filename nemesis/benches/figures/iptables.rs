//! Measures the cost of partitions with the iptables backend.

use std::time::Duration;

use ordeal_nemesis::{
    Edge, Grudge, Node,
    network::{Iptables, IptablesOptions, Network, NetworkError, Variant},
    sandbox::Sandbox,
};

use super::{install_and_heal, row, timed};

/// The time allowed for the kernel to free the rules of a healed partition.
const FREED: Duration = Duration::from_millis(30);

/// Measures installing and healing partitions, both after a pause and while the kernel is still
/// freeing the rules of the previous one.
pub(crate) fn cuts(sandbox: &Sandbox) {
    for variant in [Variant::Nft, Variant::Legacy] {
        let options = IptablesOptions {
            variant,
            ..IptablesOptions::default()
        };
        let network = match Iptables::create(sandbox, 5, &options) {
            Ok(network) => network,
            Err(error @ NetworkError::Missing { .. }) => {
                println!("| {variant}: {error} | | | | |");
                continue;
            }
            Err(error) => panic!("{variant}: {error}"),
        };
        let halves = Grudge::halves(&[1, 2].map(Node).into(), &[3, 4, 5].map(Node).into());
        for (label, grudge) in [
            (
                "one edge",
                [Edge::new(Node(1), Node(2))].into_iter().collect(),
            ),
            ("one of 5 nodes", Grudge::isolate(Node(1), 5)),
            ("5 nodes into halves", halves),
        ] {
            let (install, undo) = (|_| network.cut(&grudge), |id| network.heal(id));
            let (cut, heal) = install_and_heal(50, FREED, install, undo);
            row(&format!("{variant}: partition {label}"), cut);
            row("… and heal it, verified", heal);
            let (cut, heal) = install_and_heal(50, Duration::ZERO, install, undo);
            row("… partition immediately after a heal", cut);
            row("… and heal it immediately", heal);
        }
        drop(network);
        let make = || Iptables::create(sandbox, 5, &options).unwrap();
        row(
            &format!("{variant}: create a network of 5 nodes"),
            (0..5).map(|_| timed(make)).collect(),
        );
    }
}
