//! The `[external]` table of a `target.toml`: nodes that already run, and the commands that inject
//! faults into them. `docs/reference/external-clusters.md` documents the keys.

mod sets;

use super::SystemError;
use super::values::KeyedArgs;
use crate::config::span::Span;
use crate::target::parts::{ExternalAction, ExternalStep};
use ordeal_nemesis::network::NODES_MAX;
use ordeal_nemesis::{FaultClass, Node};
use serde::{Deserialize, Serialize};
use sets::{Containers, Ssh};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

/// The default of `expiry`, and its limits, in seconds.
const EXPIRY_S: u64 = 30;
const EXPIRY_LIMITS_S: (u64, u64) = (3, 3600);

/// A cluster that ordeal does not start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct External {
    /// The nodes, starting with n1.
    pub(crate) nodes: Vec<ExternalNode>,
    /// The time after which a fault ends by itself unless ordeal renews it. This protects the
    /// cluster if ordeal is killed.
    expiry: Option<Span>,
    /// Selects the built-in commands that inject faults over ssh.
    ssh: Option<Ssh>,
    /// Selects the built-in commands that inject faults into containers.
    containers: Option<Containers>,
    /// The user's own commands for kills.
    kill: Option<FaultCommands>,
    /// The user's own commands for pauses.
    pause: Option<FaultCommands>,
    /// The user's own commands for partitions.
    partition: Option<FaultCommands>,
    /// The commands of each class: its own table, or else those of `ssh` or `containers`.
    #[serde(skip)]
    commands: BTreeMap<FaultClass, FaultCommands>,
}

/// An entry of `external.nodes`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ExternalNode {
    /// The host name or IPv4 address at which clients reach the node, and optionally `:PORT`.
    address: String,
    /// The ssh destination, or the name of the container. The default is the host of `address`.
    host: Option<String>,
    /// The address from which the node's packets reach the other nodes, if it is not `address`.
    peer_ip: Option<Ipv4Addr>,
    /// The role of the node.
    pub(super) role: Option<String>,
}

/// The commands of one class of faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct FaultCommands {
    /// Runs for every node before the workload starts. A failure ends the run.
    check: Option<Vec<String>>,
    /// Starts the fault. Exit code 75 means that it changed nothing.
    inject: Vec<String>,
    /// Succeeds once a kill or pause has taken effect, or prints the packets that were dropped.
    confirm: Vec<String>,
    /// Postpones the fault's expiry by `{expiry}` seconds.
    renew: Option<Vec<String>>,
    /// Ends the fault. It must succeed if the fault is not active.
    heal: Vec<String>,
}

impl FaultCommands {
    fn get(&self, action: ExternalAction) -> Option<&[String]> {
        match action {
            ExternalAction::Check => self.check.as_deref(),
            ExternalAction::Inject => Some(&self.inject),
            ExternalAction::Confirm => Some(&self.confirm),
            ExternalAction::Renew => self.renew.as_deref(),
            ExternalAction::Heal => Some(&self.heal),
        }
    }
}

impl ExternalNode {
    /// Returns the node's address without its port.
    fn name(&self) -> &str {
        let parts = self.address.split_once(':');
        parts.map_or(&self.address, |(name, _)| name)
    }

    /// Returns the port in the node's address, if it has a valid one.
    pub(crate) fn port(&self) -> Option<u16> {
        let port = self.address.split_once(':')?.1.parse().ok();
        port.filter(|port| *port != 0)
    }

    /// Returns the name by which commands reach the node.
    pub(crate) fn host(&self) -> &str {
        self.host.as_deref().unwrap_or(self.name())
    }

    /// Looks up the node's IP address.
    ///
    /// # Errors
    /// If its name has no IPv4 address.
    pub(crate) fn resolve(&self) -> Result<Ipv4Addr, String> {
        let name = self.name();
        let failed = |cause: String| format!("cannot resolve {name}: {cause}");
        let all = (name, 0).to_socket_addrs();
        let mut all = all.map_err(|error| failed(error.to_string()))?;
        let ip = all.find_map(|address| match address.ip() {
            IpAddr::V4(ip) => Some(ip),
            IpAddr::V6(_) => None,
        });
        ip.ok_or_else(|| failed("it has no IPv4 address".to_owned()))
    }

    fn check(&self, node: Node) -> Result<(), SystemError> {
        let address = &self.address;
        let host = self.host();
        if self.name().is_empty() || address.contains(':') && self.port().is_none() {
            bail!(
                "external.nodes: {node}: address must be a host name or an IPv4 address, \
                 optionally with `:PORT`, got {address:?}"
            );
        }

        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.@:/".contains(c);
        if !host.starts_with(|c: char| c.is_ascii_alphanumeric()) || !host.chars().all(is_plain) {
            bail!(
                "external.nodes: {node}: the host must start with a letter or a digit, and consist \
                 of those and `-_.@:/`, got {host:?}"
            );
        }
        Ok(())
    }
}

impl External {
    /// Selects the commands of each fault class: its own table, or else a built-in set.
    pub(super) fn select_commands(&mut self) {
        for (class, own) in [
            (FaultClass::Kill, &self.kill),
            (FaultClass::Pause, &self.pause),
            (FaultClass::Partition, &self.partition),
        ] {
            let commands = (own.clone())
                .or_else(|| self.ssh.as_ref()?.commands(class))
                .or_else(|| Some(self.containers.as_ref()?.commands(class)));
            if let Some(commands) = commands {
                self.commands.insert(class, commands);
            }
        }
    }

    /// Returns the name and the contents of the script that the built-in sets run, if one is used.
    pub(super) fn script(&self) -> Option<(&'static str, &'static str)> {
        (self.ssh.is_some() || self.containers.is_some()).then_some(sets::SCRIPT)
    }

    /// Returns the time after its last renewal at which a fault expires, in whole seconds.
    pub(crate) fn expiry(&self) -> Duration {
        Duration::from_secs(self.expiry.map_or(EXPIRY_S, |span| span.0.as_secs()))
    }

    /// Returns the name by which commands reach each node.
    pub(crate) fn hosts(&self) -> Vec<&str> {
        self.nodes.iter().map(ExternalNode::host).collect()
    }

    /// Returns true if some class of faults has commands.
    pub(crate) fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Returns true if faults of `class` expire unless they are renewed.
    pub(crate) fn expires(&self, class: FaultClass) -> bool {
        let commands = self.commands.get(&class);
        commands.is_some_and(|commands| commands.renew.is_some())
    }

    /// Looks up the IP address of each node.
    ///
    /// # Errors
    /// If a name is unknown, or two nodes have the same address.
    pub(crate) fn resolve(&self) -> Result<Vec<Ipv4Addr>, String> {
        let mut found = Vec::new();
        for (node, listed) in (1..).map(Node).zip(&self.nodes) {
            let ip = listed.resolve()?;
            if found.contains(&ip) {
                return Err(format!(
                    "{node} has the IP address {ip} of an earlier node; give each node its own, \
                     such as 127.0.0.{} for a port of this machine",
                    node.0
                ));
            }
            found.push(ip);
        }
        Ok(found)
    }

    /// Returns all commands, each with its key.
    pub(super) fn commands(&self) -> Vec<KeyedArgs<'_>> {
        let mut all = Vec::new();
        for (class, commands) in &self.commands {
            for action in ExternalAction::ALL {
                if let Some(args) = commands.get(action) {
                    let key = key(*class, action);
                    all.push(KeyedArgs { key, args });
                }
            }
        }
        all
    }

    /// Returns the key and the command of `step` for `node`, with the placeholders of the fault
    /// expanded. `addresses` are those of all nodes.
    pub(crate) fn command(
        &self,
        step: &ExternalStep,
        node: Node,
        addresses: &[Ipv4Addr],
    ) -> Option<(String, Vec<String>)> {
        let command = self.commands.get(&step.class)?.get(step.action)?;
        let values = self.placeholder_values(step, node, addresses);
        let command = command.iter().map(|arg| expand(arg, &values)).collect();
        Some((key(step.class, step.action), command))
    }

    /// Returns each placeholder of a fault, with its value in `step` for `node`.
    fn placeholder_values(
        &self,
        step: &ExternalStep,
        node: Node,
        addresses: &[Ipv4Addr],
    ) -> [(&'static str, String); 5] {
        // The sources of a partition are the nodes whose packets `node` must drop.
        let mut source_ips = Vec::new();
        let mut source_hosts = Vec::new();
        for &source in &step.sources {
            source_ips.push(self.peer_ip(source, addresses).to_string());
            source_hosts.push(self.nodes[index_of(source)].host());
        }

        [
            ("{fault}", step.name.clone()),
            ("{expiry}", self.expiry().as_secs().to_string()),
            ("{peer_ip}", self.peer_ip(node, addresses).to_string()),
            ("{sources}", source_ips.join(",")),
            ("{source_hosts}", source_hosts.join(",")),
        ]
    }

    /// Returns the address from which the packets of `node` reach the other nodes.
    fn peer_ip(&self, node: Node, addresses: &[Ipv4Addr]) -> Ipv4Addr {
        let index = index_of(node);
        self.nodes[index].peer_ip.unwrap_or(addresses[index])
    }

    /// Returns the reason why faults of `class` cannot be injected, if there is one.
    pub(super) fn unsupported_reason(&self, class: FaultClass) -> Option<String> {
        let needed = match class {
            FaultClass::Admin => return None,
            FaultClass::Kill | FaultClass::CrashLoop => FaultClass::Kill,
            FaultClass::Pause | FaultClass::Partition => class,
            _ => return Some(format!("an external cluster has no {class} faults")),
        };
        let remedy = match (&self.ssh, needed) {
            (Some(_), FaultClass::Kill) => "set `pid` and `start` in [external.ssh]".to_owned(),
            (Some(_), _) => "set `pid` in [external.ssh]".to_owned(),
            _ => format!("add [external.ssh], [external.containers] or [external.{needed}]"),
        };
        (!self.commands.contains_key(&needed)).then(|| format!("no {needed} commands; {remedy}"))
    }

    pub(super) fn check(&self) -> Result<(), SystemError> {
        let count = self.nodes.len();
        let (least, most) = EXPIRY_LIMITS_S;
        if !(1..=NODES_MAX.into()).contains(&count) {
            bail!("external.nodes: list 1 to {NODES_MAX} nodes, got {count}");
        }
        for (number, node) in (1..).zip(&self.nodes) {
            node.check(Node(number))?;
        }

        let expiry = self.expiry().as_secs();
        if !(least..=most).contains(&expiry) {
            bail!("external.expiry: must be between {least}s and {most}s, got {expiry}s");
        }
        if self.ssh.is_some() && self.containers.is_some() {
            bail!("external.containers: cannot be combined with [external.ssh]; remove one");
        }
        match self
            .commands()
            .iter()
            .find(|command| command.args.is_empty())
        {
            Some(KeyedArgs { key, .. }) => bail!("{key}: the command is empty"),
            None => Ok(()),
        }
    }
}

/// Returns the position of `node` in a list that starts with n1.
fn index_of(node: Node) -> usize {
    usize::from(node.0) - 1
}

/// Replaces each placeholder of `values` in `arg`.
///
/// Other placeholders, such as `{host}`, are expanded later, so each escaped brace, `{{`, must stay
/// intact and must not start a placeholder here.
fn expand(arg: &str, values: &[(&str, String)]) -> String {
    let mut parts = Vec::new();
    for part in arg.split("{{") {
        let mut part = part.to_owned();
        for (placeholder, value) in values {
            part = part.replace(*placeholder, value);
        }
        parts.push(part);
    }
    parts.join("{{")
}

fn key(class: FaultClass, action: ExternalAction) -> String {
    format!("external.{class}.{}", action.name())
}

/// Returns the prefix that the client puts before every key in the run in `run_dir`, so that it
/// touches no other data of the cluster. It is also a valid SQL and nftables identifier.
///
/// It does not derive from the seed, because a run that repeats a seed also needs unused keys.
pub(crate) fn key_prefix(run_dir: &Path) -> String {
    let mut hasher = DefaultHasher::new();
    (run_dir, nix::unistd::gethostname().ok(), std::process::id()).hash(&mut hasher);
    format!("ordeal_{:012x}_", hasher.finish() >> 16)
}
