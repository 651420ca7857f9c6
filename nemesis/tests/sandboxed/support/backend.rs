//! The network backends under test, and their requirements.

use ordeal_nemesis::{
    network::{Iptables, IptablesOptions, Network, Ports, Switch, SwitchOptions, Variant},
    sandbox::Sandbox,
};

#[derive(Clone, Copy)]
pub(crate) enum Backend {
    /// The switch with automatically selected devices.
    Auto,
    Tun,
    Packet,
    Iptables,
    IptablesLegacy,
}

impl Backend {
    /// Returns the backend's name in the conformance table.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Auto | Self::Tun => "switch",
            Self::Packet => "switch, `AF_PACKET`",
            Self::Iptables => "iptables (nft)",
            Self::IptablesLegacy => "iptables (legacy)",
        }
    }

    pub(crate) fn is_switch(self) -> bool {
        matches!(self, Self::Auto | Self::Tun | Self::Packet)
    }

    /// Creates a network, or skips the test if this machine does not support the backend.
    pub(crate) fn create(self, sandbox: &Sandbox, nodes: u16) -> Box<dyn Network> {
        let switch = |ports| {
            let options = SwitchOptions {
                ports,
                ..SwitchOptions::default()
            };
            Switch::create(sandbox, nodes, &options).map(|made| Box::new(made) as _)
        };
        let iptables = |variant| {
            let options = IptablesOptions {
                variant,
                ..IptablesOptions::default()
            };
            Iptables::create(sandbox, nodes, &options).map(|made| Box::new(made) as _)
        };
        let (feature, network) = match self {
            Self::Auto => return Box::new(super::switch(sandbox, nodes)),
            Self::Tun => ("tun", switch(Ports::Tun)),
            Self::Packet => ("packet-sockets", switch(Ports::Packet)),
            Self::Iptables => ("iptables-nft", iptables(Variant::Nft)),
            Self::IptablesLegacy => ("iptables-legacy", iptables(Variant::Legacy)),
        };
        network.unwrap_or_else(|error| super::skip(feature, format!("{}: {error}", self.name())))
    }
}
