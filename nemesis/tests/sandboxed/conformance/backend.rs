//! The network backends under test, and their requirements.

use ordeal_nemesis::{
    network::{
        self, IptablesOptions, Network, NetworkError, Ports, Switch, SwitchOptions, Variant,
    },
    sandbox::Sandbox,
};

use crate::support;

/// A network backend as a type, so that each test on it is a plain generic function.
pub(crate) trait Backend {
    /// The backend's name in the conformance table.
    const NAME: &'static str;
    /// The `ORDEAL_REQUIRE` feature that the backend needs.
    const FEATURE: &'static str;

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError>;
}

/// The switch with automatically selected devices.
pub(crate) struct Auto;
pub(crate) struct Tun;
pub(crate) struct Packet;
pub(crate) struct Iptables;
pub(crate) struct IptablesLegacy;

fn switch(sandbox: &Sandbox, nodes: u16, ports: Ports) -> Result<Box<dyn Network>, NetworkError> {
    let options = SwitchOptions {
        ports,
        ..SwitchOptions::default()
    };
    Ok(Box::new(Switch::create(sandbox, nodes, &options)?))
}

fn iptables(
    sandbox: &Sandbox,
    nodes: u16,
    variant: Variant,
) -> Result<Box<dyn Network>, NetworkError> {
    let options = IptablesOptions {
        variant,
        ..IptablesOptions::default()
    };
    let made = network::Iptables::create(sandbox, nodes, &options)?;
    Ok(Box::new(made))
}

impl Backend for Auto {
    const NAME: &'static str = "switch";
    const FEATURE: &'static str = "switch";

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError> {
        switch(sandbox, nodes, Ports::Auto)
    }
}

impl Backend for Tun {
    const NAME: &'static str = "switch";
    const FEATURE: &'static str = "tun";

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError> {
        switch(sandbox, nodes, Ports::Tun)
    }
}

impl Backend for Packet {
    const NAME: &'static str = "switch, `AF_PACKET`";
    const FEATURE: &'static str = "packet-sockets";

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError> {
        switch(sandbox, nodes, Ports::Packet)
    }
}

impl Backend for Iptables {
    const NAME: &'static str = "iptables (nft)";
    const FEATURE: &'static str = "iptables-nft";

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError> {
        iptables(sandbox, nodes, Variant::Nft)
    }
}

impl Backend for IptablesLegacy {
    const NAME: &'static str = "iptables (legacy)";
    const FEATURE: &'static str = "iptables-legacy";

    fn create(sandbox: &Sandbox, nodes: u16) -> Result<Box<dyn Network>, NetworkError> {
        iptables(sandbox, nodes, Variant::Legacy)
    }
}

/// Creates a network with backend `B`. If this machine does not support it, marks the test as
/// ignored and returns `None`.
pub(crate) fn network<B: Backend>(sandbox: &Sandbox, nodes: u16) -> Option<Box<dyn Network>> {
    match B::create(sandbox, nodes) {
        Ok(network) => return Some(network),
        Err(error @ (NetworkError::Missing { .. } | NetworkError::Tun { .. })) => {
            support::lacks(B::FEATURE, error);
        }
        // The commands exist, but the kernel rejects their requests.
        Err(error) => support::lacks(B::FEATURE, format!("{}: {error}", B::NAME)),
    }
    None
}
