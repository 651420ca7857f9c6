//! The values of placeholders: predefined ones such as `{ip}` and `{data}`, lists, and options.
//!
//! A list is an entry of `[lists]`, which expands to one item per node, such as the addresses of
//! all peers. A spare is a node that is not an initial member, but may be added during the run.

use super::super::executable::find_executable;
use super::super::template;
use super::external::{ExternalNode, key_prefix};
use super::keys::{Description, Role};
use super::line;
use super::values::NodeList;
use crate::store::Secrets;
use crate::target::NodeSpec;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Topology;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The subdirectory of a run directory that all nodes share.
pub(in crate::target::system) const SHARED: &str = "shared";

/// The placeholders that every template may use, in addition to the names of lists and options.
pub(super) const PLACEHOLDERS: [&str; 11] = [
    "id", "ip", "port", "node", "data", "home", "dir", "cluster", "count", "seed", "flags",
];
/// The placeholders that the template of a node list may use.
pub(super) const LIST_PLACEHOLDERS: [&str; 6] = ["id", "ip", "port", "node", "data", "home"];
/// Further placeholders for all templates, including those of lists. They are not reserved: files
/// for earlier releases may have an option or a list of the same name, which takes precedence.
pub(super) const NODE_PLACEHOLDERS: [&str; 3] = ["host", "role", "index"];
/// Further placeholders for all templates except those of lists. They are not reserved either.
const CLUSTER_PLACEHOLDERS: [&str; 5] = [
    // The directory that all nodes share.
    "shared",
    // The directory that all nodes share, and that no run directory keeps.
    "secrets",
    // The run's key prefix in an external cluster, and otherwise empty.
    "prefix",
    // The address and the host name of the first node in the node's group.
    "first_ip",
    "first_host",
];

/// Returns the names of the placeholders that every template outside the lists may use.
pub(super) fn common_names(description: &Description) -> BTreeSet<&str> {
    let user_defined = description
        .lists
        .keys()
        .chain(description.options.keys())
        .chain(port_names(description));
    user_defined
        .map(String::as_str)
        .chain(PLACEHOLDERS)
        .chain(NODE_PLACEHOLDERS)
        .chain(CLUSTER_PLACEHOLDERS)
        .collect()
}

/// Returns the names in the `ports` of all roles.
pub(super) fn port_names(description: &Description) -> BTreeSet<&String> {
    BTreeSet::from_iter(
        description
            .roles
            .values()
            .flat_map(|role| role.ports.keys()),
    )
}

/// The nodes and directories of one run.
#[derive(Clone, Debug)]
pub(in crate::target::system) struct Site {
    pub(crate) run_dir: PathBuf,
    /// The directory with the target's own files.
    pub(crate) dir: PathBuf,
    /// The address of each node, including the spares.
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) topology: Topology,
    /// The description of each of the topology's roles.
    pub(crate) roles: Vec<Role>,
    /// The nodes, if the cluster is external.
    external: Vec<ExternalNode>,
    /// The client port of each node, if the description lists them.
    ports: Vec<u16>,
    secrets: Option<Arc<Secrets>>,
}

impl Site {
    /// Returns the site of a run whose first `members` of `addresses` are the initial nodes.
    pub(crate) fn new(
        description: &Description,
        [run_dir, dir]: [&Path; 2],
        addresses: &[Ipv4Addr],
        members: u16,
    ) -> Self {
        Site {
            run_dir: run_dir.to_owned(),
            dir: dir.to_owned(),
            addresses: addresses.to_vec(),
            topology: description.topology(members),
            roles: description.roles(),
            external: (description.external.as_ref())
                .map_or(Vec::new(), |external| external.nodes.clone()),
            ports: description.ports.clone(),
            secrets: None,
        }
    }

    /// Creates the directory for secrets, if `description` may use it.
    pub(crate) fn create_secrets(&mut self, description: &Description) -> io::Result<()> {
        if description.may_use_secrets() {
            self.secrets = Some(Arc::new(Secrets::create(&self.run_dir)?));
        }
        Ok(())
    }

    /// Returns the directory for secrets, once it is created.
    pub(crate) fn secrets(&self) -> Option<&Path> {
        self.secrets.as_deref().map(Secrets::path)
    }

    /// Returns a site for checks that depend only on the relative layout of the directories.
    pub(crate) fn example(description: &Description, dir: &Path) -> Self {
        let count = u16::try_from(description.default_nodes()).unwrap_or(u16::MAX);
        let addresses = vec![Ipv4Addr::LOCALHOST; count.into()];
        Site::new(description, [Path::new("/run"), dir], &addresses, count)
    }

    pub(crate) fn role(&self, node: Node) -> &Role {
        let name = &self.topology.role_of(node).name;
        let found = self.roles.iter().find(|role| role.name == *name);
        found.expect("the topology has the roles of the description")
    }

    /// Returns all nodes, including the spares.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> {
        (1..).zip(&self.addresses).map(|(id, _)| Node(id))
    }

    /// Returns the first node of the group of `node`.
    pub(crate) fn first_of_group(&self, node: Node) -> Node {
        let group = |node| &self.topology.role_of(node).group;
        let first = self.nodes().find(|other| group(*other) == group(node));
        first.unwrap_or(node)
    }

    pub(crate) fn ip(&self, node: Node) -> Ipv4Addr {
        self.addresses[usize::from(node.0) - 1]
    }

    /// Returns the port on which `node` serves clients.
    pub(crate) fn port(&self, node: Node) -> u16 {
        let listed = self.ports.get(usize::from(node.0) - 1).copied();
        let own = listed.or_else(|| self.external(node)?.port());
        own.unwrap_or(self.role(node).port)
    }

    fn external(&self, node: Node) -> Option<&ExternalNode> {
        self.external.get(usize::from(node.0) - 1)
    }

    /// Returns the directory of `node` in the run directory.
    pub(crate) fn home(&self, node: Node) -> PathBuf {
        self.run_dir.join(format!("nodes/{node}"))
    }
}

/// The values of all placeholders for one node.
#[derive(Clone, Copy)]
pub(in crate::target::system) struct Placeholders<'a> {
    pub(crate) description: &'a Description,
    pub(crate) options: &'a BTreeMap<String, String>,
    pub(crate) site: &'a Site,
    pub(crate) node: Node,
    pub(crate) seed: u64,
    pub(crate) flags: &'a [String],
    /// The members of the node's group, if they are not the initial ones.
    pub(crate) members: Option<&'a BTreeSet<Node>>,
    /// The nodes that an admin command concerns.
    pub(crate) subjects: &'a [Node],
    /// The shard that an admin command or a custom fault concerns.
    pub(crate) shard: Option<&'a str>,
    /// The data directory and the cluster name, if a caller of the `Target` trait chose them.
    pub(crate) spec: Option<&'a NodeSpec<'a>>,
}

impl<'a> Placeholders<'a> {
    pub(crate) fn new(
        description: &'a Description,
        options: &'a BTreeMap<String, String>,
        site: &'a Site,
        node: Node,
    ) -> Self {
        Placeholders {
            description,
            options,
            site,
            node,
            seed: 0,
            flags: &[],
            members: None,
            subjects: &[],
            shard: None,
            spec: None,
        }
    }

    /// Returns the node's data directory.
    pub(crate) fn data(&self) -> PathBuf {
        let own_spec = self.spec.filter(|spec| spec.id == self.node.0);
        let chosen = own_spec.map(|spec| spec.data_dir.to_owned());
        let disk = chosen.unwrap_or_else(|| self.site.home(self.node).join("data"));
        if self.description.has_literal_commands() {
            // The disk also has the node's changes to its project, and this must start empty.
            disk.join("data")
        } else {
            disk
        }
    }

    /// Returns the parent of the node's disk.
    pub(crate) fn home(&self) -> PathBuf {
        if self.description.has_literal_commands() {
            return self.site.home(self.node);
        }
        let data = self.data();
        data.parent().unwrap_or(&data).to_owned()
    }

    /// Expands the validated template `text`.
    pub(crate) fn fill(&self, text: &str) -> String {
        template::fill(text, |name| self.value(name))
    }

    /// Returns the command that runs the shell line `text`, with its placeholders expanded.
    pub(crate) fn shell_command(&self, text: &str) -> Vec<String> {
        let names = common_names(self.description);
        let words = |name: &str| match self.description.lists.get(name) {
            Some(list) if list.is_split() => Some(self.entries(list)),
            _ if name == "flags" => Some(self.flags.to_vec()),
            _ => names.contains(name).then(|| vec![self.value(name)]),
        };

        // People write such lines for bash, with `source` or `&>`. `+B` keeps braces literal, and
        // `lastpipe` lets the last command of a pipeline replace the shell.
        let is_on_host = self.site.role(self.node).image.is_none();
        let shell: &[&str] = if is_on_host && find_executable("bash").is_some() {
            &["bash", "--norc", "+B", "-O", "lastpipe", "-c"]
        } else {
            &["sh", "-c"]
        };
        let shell = shell.iter().map(|word| (*word).to_owned());
        shell.chain([line::fill(text, words)]).collect()
    }

    /// Expands the arguments of a command.
    pub(crate) fn fill_all(&self, args: &[String]) -> Vec<String> {
        self.fill_all_with(args, |name| self.value(name))
    }

    /// Expands the arguments of a command with `value`, except that a list with `split` becomes
    /// one argument per entry.
    pub(crate) fn fill_all_with(
        &self,
        args: &[String],
        value: impl Fn(&str) -> String,
    ) -> Vec<String> {
        let expand = |arg: &String| match self.description.split_list(arg) {
            Some(list) => self.entries(list),
            None => vec![template::fill(arg, &value)],
        };
        args.iter().flat_map(expand).collect()
    }

    /// Returns the value of the placeholder `name`. The description's own names take precedence,
    /// because it may be older than some predefined ones.
    pub(crate) fn value(&self, name: &str) -> String {
        if let Some(list) = self.description.lists.get(name) {
            return self.entries(list).join(list.separator());
        }
        self.options
            .get(name)
            .cloned()
            .unwrap_or_else(|| self.predefined(name))
    }

    /// Expands the template of `list` once for each node that it includes.
    fn entries(&self, list: &NodeList) -> Vec<String> {
        let nodes = self.site.nodes().filter(|node| self.is_listed(list, *node));
        let entry = |node| Placeholders { node, ..*self }.fill_predefined(list.entry());
        nodes.map(entry).collect()
    }

    /// Returns true if `list`, as it is expanded for `self.node`, includes `node`.
    fn is_listed(&self, list: &NodeList, node: Node) -> bool {
        if node == self.node && list.omits_self() {
            return false;
        }

        let topology = &self.site.topology;
        // Only the group that receives admin commands can change its members. In any other, the
        // members are the initial nodes, which have the lowest numbers.
        let is_member = match self.members {
            Some(members) if topology.contains(topology.admin_group(), node) => {
                members.contains(&node)
            }
            _ => node.0 <= topology.count(),
        };
        let has_role = list.role().is_none_or(|role| topology.contains(role, node));
        has_role && (is_member || list.includes_spares())
    }

    fn fill_predefined(&self, text: &str) -> String {
        template::fill(text, |name| self.predefined(name))
    }

    /// Returns the value of a placeholder that ordeal defines, or of a named port.
    fn predefined(&self, name: &str) -> String {
        let site = self.site;
        let node = self.node;
        let role = site.role(node);
        let path = |path: &Path| path.display().to_string();
        let subjects = |show: &dyn Fn(Node) -> String| {
            Vec::from_iter(self.subjects.iter().copied().map(show)).join(",")
        };

        match name {
            "id" => node.0.to_string(),
            "ip" => site.ip(node).to_string(),
            "host" if let Some(listed) = site.external(node) => listed.host().to_owned(),
            "host" => node.to_string(),
            "port" => site.port(node).to_string(),
            "node" => format!("{}:{}", site.ip(node), site.port(node)),
            "first_ip" | "first_host" => {
                let node = site.first_of_group(node);
                Placeholders { node, ..*self }.predefined(name.trim_start_matches("first_"))
            }
            "role" => role.name.clone(),
            // The node's position within its role, starting at 1.
            "index" => {
                let peers = site
                    .nodes()
                    .filter(|other| site.role(*other).name == role.name);
                peers.take_while(|other| *other <= node).count().to_string()
            }
            "count" => site.topology.role_of(node).count.to_string(),
            "data" => path(&self.data()),
            "home" => path(&self.home()),
            "dir" => path(&site.dir),
            "shared" => path(&site.run_dir.join(SHARED)),
            "secrets" => path(site.secrets().unwrap_or(&site.run_dir.join(name))),
            "cluster" => match self.spec {
                Some(spec) => spec.cluster.to_owned(),
                None => site
                    .run_dir
                    .file_name()
                    .unwrap_or_default()
                    .display()
                    .to_string(),
            },
            "prefix" if !site.external.is_empty() => key_prefix(&site.run_dir),
            "group" if let Some(shard) = self.shard => shard.to_owned(),
            "seed" => self.seed.to_string(),
            "flags" => self.flags.join(" "),
            "member" => subjects(&|node| node.to_string()),
            "member_id" => subjects(&|node| node.0.to_string()),
            "member_ip" | "members" => subjects(&|node| site.ip(node).to_string()),
            // Any other name is one of `ports`. The node's own role is searched first, and then the
            // others, so that a node can name the port on which it reaches another role.
            name => {
                let mut roles = [role].into_iter().chain(&site.roles);
                roles
                    .find_map(|role| role.ports.get(name))
                    .map(u16::to_string)
                    .unwrap_or_default()
            }
        }
    }
}
