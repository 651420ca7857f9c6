//! The `[external]` table of a `target.toml`: nodes that already run, and the commands that inject
//! faults into them. `docs/external-clusters.md` documents the keys.

mod sets;

use super::{Description, SystemError};
use crate::config::span::Span;
use crate::target::parts::{ExternalAction, ExternalStep};
use ordeal_nemesis::backend::AdminCommandKind;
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

/// The keys of a role that do not concern how its nodes are started.
const ROLE_KEYS: &str = "count port ports serves_clients after available group reports_leader \
                         has_status ready bootstrap files env unsupported_faults";

/// A cluster that ordeal does not start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct External {
    /// The nodes, starting with n1.
    pub(crate) nodes: Vec<ExternalNode>,
    expiry: Option<Span>,
    ssh: Option<Ssh>,
    containers: Option<Containers>,
    kill: Option<FaultCommands>,
    pause: Option<FaultCommands>,
    partition: Option<FaultCommands>,
    /// The commands of each class: its own table, or else those of `ssh` or `containers`.
    #[serde(skip)]
    commands: BTreeMap<FaultClass, FaultCommands>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExternalNode {
    /// The host name or IPv4 address at which clients reach the node, and optionally `:PORT`.
    address: String,
    host: Option<String>,
    peer_ip: Option<Ipv4Addr>,
    role: Option<String>,
}

/// The commands of one class of faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FaultCommands {
    check: Option<Vec<String>>,
    inject: Vec<String>,
    confirm: Vec<String>,
    renew: Option<Vec<String>>,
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
    /// Returns the time after its last renewal at which a fault ends by itself, in whole seconds.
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

    /// Returns true if faults of `class` end by themselves unless they are renewed.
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
    pub(super) fn commands(&self) -> Vec<(String, &[String])> {
        let mut all = Vec::new();
        for (class, commands) in &self.commands {
            for action in ExternalAction::ALL {
                if let Some(command) = commands.get(action) {
                    all.push((key(*class, action), command));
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
        let index = |node: Node| usize::from(node.0) - 1;
        let peer_ip = |node: Node| {
            let listed = self.nodes[index(node)].peer_ip;
            listed.unwrap_or(addresses[index(node)]).to_string()
        };
        let host = |node: Node| self.nodes[index(node)].host().to_owned();
        let sources = |show: &dyn Fn(Node) -> String| {
            Vec::from_iter(step.sources.iter().copied().map(show)).join(",")
        };
        let values = [
            ("{fault}", step.name.clone()),
            ("{expiry}", self.expiry().as_secs().to_string()),
            ("{peer_ip}", peer_ip(node)),
            ("{sources}", sources(&peer_ip)),
            ("{source_hosts}", sources(&host)),
        ];
        let expand = |text: &str| {
            let replace = |text: String, (name, value): &(&str, String)| text.replace(name, value);
            values.iter().fold(text.to_owned(), replace)
        };
        // The result is still a template, in which `{{` is a literal brace.
        let expand_arg = |arg: &String| Vec::from_iter(arg.split("{{").map(expand)).join("{{");
        let command = command.iter().map(expand_arg).collect();
        Some((key(step.class, step.action), command))
    }

    /// Returns the reason why faults of `class` cannot be injected, if there is one.
    fn obstacle(&self, class: FaultClass) -> Option<String> {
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

    fn check(&self) -> Result<(), SystemError> {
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
        match self.commands().iter().find(|(_, args)| args.is_empty()) {
            Some((key, _)) => bail!("{key}: the command is empty"),
            None => Ok(()),
        }
    }
}

fn key(class: FaultClass, action: ExternalAction) -> String {
    format!("external.{class}.{}", action.name())
}

/// Returns the key prefix of the run in `run_dir`. It is also a valid SQL and nftables identifier.
///
/// It does not derive from the seed, because a repeated run needs empty keys too.
pub(crate) fn key_prefix(run_dir: &Path) -> String {
    let mut hasher = DefaultHasher::new();
    (run_dir, nix::unistd::gethostname().ok(), std::process::id()).hash(&mut hasher);
    format!("ordeal_{:012x}_", hasher.finish() >> 16)
}

impl Description {
    /// Returns the number of nodes in `[external]`, or 0 without that table.
    pub(crate) fn external_nodes(&self) -> u32 {
        let count = self
            .external
            .as_ref()
            .map_or(0, |external| external.nodes.len());
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// Determines the commands of each fault class of an external cluster, and marks the classes
    /// without commands as unsupported.
    pub(super) fn complete_external(&mut self) {
        let Some(external) = &mut self.external else {
            return;
        };
        for (class, own) in [
            (FaultClass::Kill, &external.kill),
            (FaultClass::Pause, &external.pause),
            (FaultClass::Partition, &external.partition),
        ] {
            let commands = (own.clone())
                .or_else(|| external.ssh.as_ref()?.commands(class))
                .or_else(|| Some(external.containers.as_ref()?.commands(class)));
            if let Some(commands) = commands {
                external.commands.insert(class, commands);
            }
        }
        if external.ssh.is_some() || external.containers.is_some() {
            let (name, text) = sets::SCRIPT;
            self.embedded_files.insert(name.to_owned(), text.to_owned());
        }
        for class in FaultClass::ALL {
            if let Some(reason) = external.obstacle(class) {
                self.unsupported_faults.entry(class).or_insert(reason);
            }
        }
        self.own_host.get_or_insert(false);
    }

    /// Validates `[external]`, and that the other keys fit an external cluster.
    pub(super) fn check_external(&self) -> Result<(), SystemError> {
        let Some(external) = &self.external else {
            return Ok(());
        };
        external.check()?;
        if let Some(key) = self.key_for_own_nodes() {
            bail!("{key}: this key is for nodes that ordeal starts; remove it, or [external]");
        }
        let client_args = &self.client.command;
        if !client_args.iter().any(|arg| arg.contains("{prefix}")) {
            let message = "the client of an external cluster must put a prefix before all keys, \
                           so that a run touches no other data; pass it {prefix}";
            return Err(SystemError::at("client.command", message));
        }
        self.check_external_placeholders()?;
        let count = u16::try_from(external.nodes.len()).expect("the length is valid");
        self.check_roles(Some(count))?;
        let topology = self.topology(count);
        for (node, listed) in Node::first(count).zip(&external.nodes) {
            let expected = &topology.role_of(node).name;
            if self.roles.is_empty() && listed.role.is_some() {
                bail!("external.nodes: {node} has a role, but there are no [roles]");
            } else if !self.roles.is_empty() && listed.role.as_ref() != Some(expected) {
                let roles = topology.roles.iter();
                let order =
                    Vec::from_iter(roles.map(|role| format!("{} {}", role.count, role.name)));
                bail!(
                    "external.nodes: {node} must have `role = \"{expected}\"`; the roles' counts \
                     and order are: {}",
                    order.join(", ")
                );
            }
        }
        Ok(())
    }

    /// Rejects definitions that hide `{host}` or `{prefix}`, and placeholders in `heal` commands
    /// that have another value in `ordeal heal`.
    fn check_external_placeholders(&self) -> Result<(), SystemError> {
        let lists = self.lists.keys().map(|name| ("lists", name));
        let mut names = lists.chain(self.options.keys().map(|name| ("options", name)));
        if let Some((table, name)) = names.find(|(_, name)| *name == "host" || *name == "prefix") {
            let message = "an external cluster defines this placeholder; choose another name";
            return Err(SystemError::at(format!("{table}.{name}"), message));
        }
        let commands = self.operation_commands();
        for (key, args) in commands.iter().filter(|(key, _)| key.ends_with(".heal")) {
            let mut of_run = ["{prefix}", "{cluster}", "{home}", "{data}", "{shared}"].into_iter();
            if let Some(name) = of_run.find(|name| args.iter().any(|arg| arg.contains(*name))) {
                bail!("{key}: {name} has another value in `ordeal heal`; do not use it");
            }
        }
        Ok(())
    }

    /// Returns a key that is set although it applies only to nodes that ordeal starts.
    fn key_for_own_nodes(&self) -> Option<String> {
        let has_members = self.admin.kinds().contains(&AdminCommandKind::Membership);
        let general = [
            ("own_host", self.has_own_hosts()),
            ("random_flags", !self.random_flags.is_empty()),
            ("protocol_events", self.protocol_events),
            ("logs", !super::is_default(&self.logs)),
            ("admin.add_member", has_members),
        ];
        if let Some((key, _)) = general.iter().find(|(_, is_set)| *is_set) {
            return Some((*key).to_owned());
        }
        self.roles().iter().find_map(|role| {
            let is_allowed = |key: &str| ROLE_KEYS.split(' ').any(|known| known == key);
            let key = role.keys().find(|key| !is_allowed(key))?;
            Some(format!("{}{key}", role.prefix))
        })
    }
}
