//! The network backends, the user's preference among them, and the resulting choice.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::{Iptables, IptablesOptions, Network, NetworkError, Switch, SwitchOptions, TcpBackoff};
use crate::{sandbox::Sandbox, text::named_enum};

named_enum! {
    /// The network backend that a plan requests.
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum BackendPreference {
        /// Use iptables and tc if probes show that they support all planned faults, and the switch
        /// otherwise.
        #[default]
        Auto = "auto",
        /// Use iptables and tc, with no fallback.
        Iptables = "iptables",
        /// Use the userspace switch.
        Switch = "switch",
    }
}

/// A network backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Backend {
    /// Kernel forwarding with iptables and tc; see [`Iptables`].
    Iptables,
    /// Userspace forwarding; see [`Switch`].
    Switch,
}

/// The selected network backend and the reason for selecting it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// The selected backend.
    pub backend: Backend,
    /// The reason, on one short line.
    pub why: String,
}

impl Backend {
    /// Creates a network of `nodes` nodes with this backend, using default options except for
    /// `backoff`.
    ///
    /// # Errors
    ///
    /// See [`Switch::create`] and [`Iptables::create`].
    pub fn create(
        self,
        sandbox: &Sandbox,
        nodes: u16,
        backoff: TcpBackoff,
    ) -> Result<Box<dyn Network>, NetworkError> {
        // With a connection table of its own (Linux 6.1), a node's namespace can list its sockets
        // without a walk through those of the whole machine. The setting belongs to the sandbox.
        let _ = std::fs::write("/proc/sys/net/ipv4/tcp_child_ehash_entries", "2048");
        Ok(match self {
            Self::Iptables => {
                let options = IptablesOptions {
                    backoff,
                    ..IptablesOptions::default()
                };
                Box::new(Iptables::create(sandbox, nodes, &options)?)
            }
            Self::Switch => {
                let options = SwitchOptions {
                    backoff,
                    ..SwitchOptions::default()
                };
                Box::new(Switch::create(sandbox, nodes, &options)?)
            }
        })
    }
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Iptables => BackendPreference::Iptables.name(),
            Self::Switch => BackendPreference::Switch.name(),
        })
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.backend, self.why)
    }
}

/// The error for an unknown network backend name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown network backend `{0}`; expected auto, iptables or switch")]
pub struct NetworkNameError(String);

impl FromStr for BackendPreference {
    type Err = NetworkNameError;

    fn from_str(text: &str) -> Result<Self, NetworkNameError> {
        Self::from_name(text).ok_or_else(|| NetworkNameError(text.to_owned()))
    }
}
