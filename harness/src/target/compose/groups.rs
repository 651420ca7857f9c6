//! Decides which services replicate each other: those whose image, command, role and dependencies
//! agree.
//!
//! The heuristics look for words in names and values. A vocabulary, such as [`SETS`], is a list of
//! words separated by spaces, and [`has_word`] matches any one of them.

use super::Import;
use super::relations::reachable;
use super::service::{Kind, Service};
use super::settings::{JOINING, ROLES, addresses, ends_with_word, has_word, is_among, stem, words};
use std::collections::BTreeSet;

/// Words that end the name of a setting that selects a role.
const SELECTORS: &str = "role roles mode type target kind component services";
/// Words for the set of nodes to which a node belongs.
const SETS: &str = "shard cluster replset set group scope";
/// Words for settings that are expected to differ between replicas.
const PER_REPLICA: &str = "zone rack region dc datacenter locality az priority weight heap memory \
    mem opts log debug verbose ui password user";
/// Words of a script that waits for a peer or joins it.
const WAIT_OR_JOIN: &str = "sleep join";
/// Words for settings that identify a node.
const IDENTITIES: &str = "id name host hostname node addr address dir path file key token uuid";

/// Services that replicate each other, or a single one.
pub(super) struct Group<'a> {
    pub(super) services: Vec<&'a Service>,
}

impl Group<'_> {
    pub(super) fn kind(&self) -> Kind {
        self.services[0].kind
    }

    /// Returns the number of nodes.
    pub(super) fn size(&self) -> u32 {
        self.services.iter().map(|service| service.count).sum()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.services.iter().any(|service| service.name == name)
    }

    /// Lists the names of the services.
    pub(super) fn members(&self) -> String {
        Vec::from_iter(self.services.iter().map(|service| &*service.name)).join(", ")
    }
}

/// Returns the groups of `services`, and notes why similar services are in different ones.
pub(super) fn form<'a>(services: &'a [Service], import: &mut Import) -> Vec<Group<'a>> {
    let mut groups: Vec<Group<'a>> = Vec::new();
    for service in services {
        let is_similar = |other: &Service| {
            other.kind == Kind::Server
                && service.kind == Kind::Server
                && other.origin == service.origin
        };
        // The service joins the first group of its image from whose members it does not differ.
        let mut matching_group = None;
        let mut last_difference = None;
        for group in groups
            .iter_mut()
            .filter(|group| is_similar(group.services[0]))
        {
            let differs = |other: &&Service| {
                let name = &other.name;
                let what = difference(service, other, services)?;
                Some(format!("{} and {name} differ in {what}", service.name))
            };
            let Some(found) = group.services.iter().find_map(differs) else {
                matching_group = Some(group);
                break;
            };
            last_difference = Some(found);
        }

        if let Some(group) = matching_group {
            group.services.push(service);
            continue;
        }

        let advice = "so they are in different groups; if they replicate each other, set `group`";
        import
            .notes
            .extend(last_difference.map(|reason| format!("{reason}, {advice}")));
        groups.push(Group {
            services: vec![service],
        });
    }
    groups
}

/// Returns the difference that gives two services of one image different roles, if there is one.
fn difference(a: &Service, b: &Service, all: &[Service]) -> Option<String> {
    // The names differ only in a counter, as `db1` and `db2` do.
    let share_name_stem = stem(&a.name) == stem(&b.name);
    // A replica's script may wait for a peer or join it, and run the image's default command.
    let only_waits_or_joins = |replica: &Service, other: &Service| {
        let mut texts = replica.arguments().cloned().chain(replica.script());
        share_name_stem && !other.has_command() && texts.any(|text| has_word(&text, WAIT_OR_JOIN))
    };
    if !a.settings.runs_same_program(&b.settings)
        && !only_waits_or_joins(a, b)
        && !only_waits_or_joins(b, a)
    {
        return Some("their command".to_owned());
    }

    let mut names = a.settings.values.keys().chain(b.settings.values.keys());
    if let Some(name) = names.find(|name| defines_role(name, [a, b], share_name_stem, all)) {
        return Some(format!("the setting {name}"));
    }

    // Replicas depend on the same servers of other images.
    let needed_images = |service: &Service| {
        let needed = all
            .iter()
            .filter(|other| service.ancestors.contains(&other.name));
        let foreign =
            needed.filter(|other| other.kind == Kind::Server && other.origin != service.origin);
        BTreeSet::from_iter(foreign.map(|other| &other.origin))
    };
    let one_depends_on_other = a.ancestors.contains(&b.name) || b.ancestors.contains(&a.name);
    // A dependency suggests two tiers, unless it only orders the start of replicas.
    let are_separate_tiers = one_depends_on_other && !share_name_stem && !are_peers(a, b);
    if needed_images(a) != needed_images(b) || are_separate_tiers {
        return Some("their dependencies".to_owned());
    }

    // Services that refer to disjoint sets of peers belong to two clusters.
    let peer_sets = linked_peers(a, all).zip(linked_peers(b, all));
    let have_disjoint_peers = peer_sets.is_some_and(|(a, b)| a.is_disjoint(&b));
    have_disjoint_peers.then(|| "the peers that they name".to_owned())
}

/// Returns true if two services name the same cluster, or if one only joins the other.
fn are_peers(a: &Service, b: &Service) -> bool {
    let roles = |service: &Service| {
        Vec::from_iter(words(&service.name).filter(|word| is_among(word, ROLES)))
    };
    let mut names = a.settings.values.keys().chain(b.settings.values.keys());
    let joins = names.any(|name| has_word(name, JOINING));
    name_same_set(a, b) || joins && roles(a) == roles(b)
}

/// Returns true if two services name the same shard or cluster.
fn name_same_set(a: &Service, b: &Service) -> bool {
    let mut own = a.settings.values.iter();
    own.any(|(name, value)| names_set(name) && b.settings.values.get(name) == Some(value))
}

/// Returns true for a setting such as `--shard` or `CLUSTER_NAME`.
fn names_set(name: &str) -> bool {
    ends_with_word(name, SETS) || has_word(name, SETS) && ends_with_word(name, "name id")
}

/// Returns the servers of the same image that are linked to `service` by references in either
/// direction, also indirectly. Returns `None` unless one of them is named like a replica of it.
fn linked_peers(service: &Service, all: &[Service]) -> Option<BTreeSet<String>> {
    let is_linked = |a: &Service, b: &Service| {
        a.origin == b.origin && b.kind == Kind::Server && (a.uses(b) || b.uses(a))
    };
    let linked_peers = reachable(service, all, is_linked);
    let is_replica = |name: &String| *name != service.name && stem(name) == stem(&service.name);
    linked_peers.iter().any(is_replica).then_some(linked_peers)
}

/// Returns true if `host` is a name or an address of one of the services.
fn is_known_host(host: &str, all: &[Service]) -> bool {
    all.iter().any(|service| service.has_host(host))
}

/// Returns the words of a setting's `value`, without host names, which differ between replicas.
/// A host name such as `primary` may also be a role, so it is kept, unless the setting
/// `is_identity`, which means that it identifies a node.
fn words_without_hosts(value: &str, is_identity: bool, all: &[Service]) -> BTreeSet<String> {
    let parts = value.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
    let kept =
        parts.filter(|part| !is_known_host(part, all) || !is_identity && is_among(part, ROLES));
    BTreeSet::from_iter(kept.flat_map(words))
}

/// Returns true if `value`, a setting of `service`, names the host of another service.
fn names_other_service(service: &Service, value: &str, all: &[Service]) -> bool {
    addresses(value)
        .any(|address| is_known_host(address.host, all) && !service.has_host(address.host))
}

/// Returns true if `value` has the host of a service together with a port.
fn has_host_and_port(value: &str, all: &[Service]) -> bool {
    addresses(value).any(|address| address.port.is_some() && is_known_host(address.host, all))
}

/// Returns true if several nodes with the image of `service` have `value` for the setting `name`.
fn is_shared(name: &str, value: Option<&String>, service: &Service, all: &[Service]) -> bool {
    let similar = all.iter().filter(|other| other.origin == service.origin);
    let holders = similar.filter(|other| other.settings.values.get(name) == value);
    holders.map(|holder| holder.count).sum::<u32>() > 1
}

/// Returns true if `value` only turns something on or off.
fn is_switch(value: &str) -> bool {
    // The leading space admits the empty text of a bare flag or an absent setting.
    is_among(&value.to_lowercase(), " true false yes no on off 0 1")
}

/// Returns true if the setting `name` gives the two services different roles, as `MODE=primary`,
/// `--shard=2` or a `--replicaof db1` on one side does, but not `NODE_ID=2`. `share_name_stem`
/// is true if their names differ only in a counter. The first rule below that applies decides.
fn defines_role(name: &str, pair: [&Service; 2], share_name_stem: bool, all: &[Service]) -> bool {
    let [a, b] = pair;
    let values = pair.map(|service| service.settings.values.get(name));
    let [text_a, text_b] = values.map(|value| value.map_or("", String::as_str));

    // Some settings never select a role. One that is named like a host is probably an element of
    // a list of peers in a configuration file.
    if values[0] == values[1] || has_word(name, JOINING) || has_word(name, PER_REPLICA) {
        return false;
    }
    if is_known_host(name, all) && !is_among(name, ROLES) {
        return false;
    }

    // A setting such as `MODE` selects a role, unless its value only says how the node joins.
    if ends_with_word(name, SELECTORS) {
        let is_joining = has_word(text_a, JOINING) || has_word(text_b, JOINING);
        return !is_joining && !words(text_a).eq(words(text_b));
    }

    let is_in_both = !values.contains(&None);
    let names_peer = names_other_service(a, text_a, all) || names_other_service(b, text_b, all);
    let [is_shared_a, is_shared_b] = values.map(|value| is_shared(name, value, a, all));
    let is_either_shared = is_shared_a || is_shared_b;

    // A setting such as `--shard` puts the services into different sets of nodes. A value that no
    // two nodes share may identify a node instead of a set, except for a shard.
    let is_set_name = is_either_shared || has_word(name, "shard");
    if names_set(name) && is_in_both && !names_peer && is_set_name {
        return true;
    }

    // Values that differ only in numbers and host names belong to replicas.
    let is_identity = has_word(name, IDENTITIES);
    let words_a = words_without_hosts(text_a, is_identity, all);
    let words_b = words_without_hosts(text_b, is_identity, all);
    if is_in_both && words_a == words_b {
        return false;
    }

    // A word for a role decides, as in `--master=true`, `--replicaof db1` or the value `standby`.
    let switches_role = is_switch(text_a) && is_switch(text_b) && ends_with_word(name, ROLES);
    let follows_peer = names_peer && !is_in_both && has_word(name, ROLES);
    let mut differing_words = words_a.symmetric_difference(&words_b);
    let names_role = !is_identity && differing_words.any(|word| is_among(word, ROLES));
    if switches_role || follows_peer || names_role {
        return true;
    }

    // A setting that only names a peer or identifies the node does not select a role.
    let identifies_node = if is_in_both {
        is_identity && !is_either_shared
    } else {
        has_host_and_port(text_a, all) || has_host_and_port(text_b, all)
    };
    if names_peer || identifies_node {
        return false;
    }

    // Any other difference separates services with unrelated names. Numbered services count as
    // replicas, unless each of the two values has several nodes. Even then, an optional setting
    // does not separate services that name the same shard or cluster.
    if !share_name_stem {
        return true;
    }
    is_shared_a && is_shared_b && (is_in_both || !name_same_set(a, b))
}
