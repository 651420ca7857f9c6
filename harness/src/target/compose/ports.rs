//! Collects the ports of a group with the evidence for each, and selects the one for clients.

use super::groups::Group;
use super::service::{Exposure, Kind, Port, Service};
use super::settings::{Address, addresses, has_word, is_among, words};
use std::collections::BTreeSet;

/// Words for a port that peers or operators use.
const INTERNAL: &str = "peer peers raft gossip cluster controller quorum election transport \
    replication bus serf metrics jmx admin monitor monitoring management console ui webui \
    dashboard debug pprof status health registry dns";
/// The names by which a machine refers to itself.
const LOOPBACK: &str = "localhost 127.0.0.1 host.docker.internal";
/// The number of ports of a service that are considered.
const PORTS_MAX: usize = 16;

/// A port of a service.
pub(super) struct Candidate {
    pub(super) port: Port,
    /// The settings of the service that name it, each with the scheme of its address.
    labels: Vec<String>,
    /// Whether the service tells clients to reach it at the address of the Docker host.
    pub(super) is_loopback: bool,
    /// Whether a health check or another service uses it, and whether that is not through HTTP,
    /// which also serves status pages.
    is_used: bool,
    is_used_natively: bool,
}

impl Candidate {
    fn is_usable(&self) -> bool {
        let is_internal = |label: &String| has_word(label, INTERNAL);
        !self.is_loopback && (self.labels.is_empty() || !self.labels.iter().all(is_internal))
    }

    fn is_favored(&self) -> bool {
        let is_main = |label: &String| {
            let is_plain = words(label).all(|it| is_among(&it, "port listen"));
            is_plain || has_word(label, "client sql") && !has_word(label, INTERNAL)
        };
        self.is_used_natively || self.labels.iter().any(is_main)
    }

    /// Lists the evidence for the port.
    pub(super) fn evidence(&self) -> String {
        let exposure = match self.port.exposure {
            Exposure::Fixed | Exposure::Published => "published",
            Exposure::Exposed => "in `expose`",
            Exposure::Image => "exposed by the image",
            Exposure::Setting => "not published",
        };
        let label = self.labels.first().map(|it| format!("in {}", it.trim()));
        let used = self
            .is_used
            .then_some("used by a health check or a service");
        let loopback = self.is_loopback.then_some("advertised as localhost");
        let all = [Some(exposure), label.as_deref(), used, loopback];
        Vec::from_iter(all.into_iter().flatten()).join(", ")
    }
}

/// Returns the ports of `service`, which is in `group`, the best declared ones first.
fn candidates(service: &Service, group: &Group<'_>, all: &[Service]) -> Vec<Candidate> {
    let is_own = |host: &str| {
        is_among(host, " 0.0.0.0 HOSTNAME") || is_among(host, LOOPBACK) || service.has_host(host)
    };
    let (mut labels, mut loopbacks) = (Vec::new(), BTreeSet::new());
    for (name, value) in &service.settings.values {
        for Address { scheme, host, port } in addresses(value) {
            let bare = || host.parse().ok().filter(|_| has_word(name, "port"));
            let Some(number) = port.filter(|_| is_own(host)).or_else(bare) else {
                continue;
            };
            if is_among(host, LOOPBACK) && has_word(name, "advertise advertised") {
                loopbacks.insert(number);
            } else {
                labels.push((number, format!("{name} {scheme}")));
            }
        }
    }
    let uses = uses(service, group, all);
    let exposed = service.image_ports.iter().flatten();
    let exposed = exposed.map(|it| Port::new(*it, Exposure::Image));
    let named = labels
        .iter()
        .map(|it| it.0)
        .chain(uses.iter().map(|it| it.0));
    let named = named.map(|it| Port::new(it, Exposure::Setting));
    let mut ports = Vec::from_iter(service.ports.iter().copied().chain(exposed).chain(named));
    ports.sort_by_key(|it| std::cmp::Reverse(it.exposure));
    let mut seen = BTreeSet::from([0]);
    ports.retain(|it| seen.insert(it.number));
    let candidate = |port: Port| {
        let labels = labels.iter().filter(|it| it.0 == port.number);
        let is_used_natively = uses.contains(&(port.number, true));
        Candidate {
            port,
            labels: labels.map(|it| it.1.clone()).collect(),
            is_loopback: loopbacks.contains(&port.on_host.unwrap_or(port.number)),
            is_used: is_used_natively || uses.contains(&(port.number, false)),
            is_used_natively,
        }
    };
    ports.into_iter().take(PORTS_MAX).map(candidate).collect()
}

/// Returns the ports of `service` that its health check, jobs and clients connect to, each with
/// whether they use another protocol than HTTP.
fn uses(service: &Service, group: &Group<'_>, all: &[Service]) -> BTreeSet<(u16, bool)> {
    let check = service.health_test.join(" ");
    let parts = check.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c));
    let parts = Vec::from_iter(parts.filter(|it| !it.is_empty()));
    let is_native = !has_word(&check, "http https curl wget");
    let mut uses = BTreeSet::new();
    for pair in parts.windows(2) {
        let is_host = is_among(pair[0], LOOPBACK) || service.has_host(pair[0]);
        if is_host || is_among(pair[0], "-p -P --port 0.0.0.0 HOSTNAME") {
            uses.extend(pair[1].parse().ok().map(|port| (port, is_native)));
        }
    }
    let users = all.iter().filter(|it| !group.contains(&it.name));
    for user in users.filter(|it| it.kind != Kind::Server) {
        let is_native = |it: &Address<'_>| {
            let mut programs = user.settings.programs.iter().flatten();
            !it.scheme.starts_with("http") && !programs.any(|it| is_among(it, "curl wget"))
        };
        let used = user.settings.values.values().flat_map(|it| addresses(it));
        let used = used.filter(|it| service.has_host(it.host));
        uses.extend(used.filter_map(|it| Some((it.port?, is_native(&it)))));
    }
    uses
}

/// The ports of each service of a group.
pub(super) struct Ports {
    members: Vec<Vec<Candidate>>,
    /// The index of the service whose ports stand for those of the group.
    pub(super) reference: usize,
}

impl Ports {
    /// Collects the ports of `group`. The service `preferred` is the reference, or else the first
    /// of those that declare the most.
    pub(super) fn of(group: &Group<'_>, preferred: Option<&str>, all: &[Service]) -> Self {
        let services = group.services.iter();
        let rank = |it: &Service| (Some(&*it.name) == preferred, it.ports.len());
        let reference = services
            .clone()
            .enumerate()
            .rev()
            .max_by_key(|it| rank(it.1));
        Ports {
            members: services.map(|it| candidates(it, group, all)).collect(),
            reference: reference.map_or(0, |(index, _)| index),
        }
    }

    /// Returns the ports of the reference service.
    pub(super) fn candidates(&self) -> &[Candidate] {
        &self.members[self.reference]
    }

    /// Returns the port of each service that corresponds to the reference's port `number`: the one
    /// in the same setting, with the same number, or at the same position.
    pub(super) fn corresponding(&self, number: u16) -> Vec<u16> {
        let Some(own) = self.candidates().iter().find(|it| it.port.number == number) else {
            return vec![number; self.members.len()];
        };
        let alike = |all: &[Candidate]| {
            let alike = all
                .iter()
                .filter(|it| it.port.exposure == own.port.exposure);
            Vec::from_iter(alike.map(|it| it.port.number))
        };
        let own_list = alike(self.candidates());
        let of_member = |member: &Vec<Candidate>| {
            let is_labeled = |it: &&Candidate| !own.labels.is_empty() && it.labels == own.labels;
            let (labeled, list) = (
                Vec::from_iter(member.iter().filter(is_labeled)),
                alike(member),
            );
            match (&labeled[..], own_list.iter().position(|it| *it == number)) {
                ([only], _) => only.port.number,
                (_, Some(at)) if list.len() == own_list.len() && !list.contains(&number) => {
                    list[at]
                }
                _ => number,
            }
        };
        self.members.iter().map(of_member).collect()
    }

    /// Returns the reference's port for clients, unless the evidence is ambiguous. `usual` is the
    /// port of the client's protocol, if that is known.
    pub(super) fn for_clients(&self, usual: Option<u16>) -> Option<u16> {
        let usable = Vec::from_iter(self.candidates().iter().filter(|it| it.is_usable()));
        let is_numbered = |number| self.corresponding(number).iter().any(|it| *it != number);
        let is_moved = |it: &&Candidate| it.is_favored() || is_numbered(it.port.number);
        let is_usual = |it: &&Candidate| Some(it.port.number) == usual && it.is_favored();
        let is_declared = |it: &&Candidate| Some(it.port.number) == usual && it.port.is_declared();
        let confirms = usable.iter().any(|it| is_usual(it) || is_declared(it));
        if usual.is_some() && (confirms || !usable.iter().any(is_moved)) {
            return usual;
        }
        let best = usable.first()?.port;
        let top = Vec::from_iter(usable.iter().filter(|it| it.port.exposure == best.exposure));
        let mut favored = Vec::from_iter(usable.iter().filter(|it| it.is_favored()));
        let has_favorite = !favored.is_empty();
        favored.retain(|it| !best.is_declared() || it.port.exposure == best.exposure);
        let is_chosen = match (&favored[..], &top[..]) {
            ([only], _) => return Some(only.port.number),
            _ if has_favorite => false,
            (_, [only]) if best.exposure == Exposure::Setting => only.is_used,
            // One member may publish only its status page.
            (_, [only]) => self.is_common(only, usable.len()),
            // An author who numbers each member's ports gives the one for clients first, and the
            // lower number. The defaults of a program follow no such convention.
            (_, [_, other]) => {
                let is_first = best.is_declared() && best.number < other.port.number;
                is_first && is_numbered(best.number) && !other.is_used
            }
            _ => false,
        };
        is_chosen.then_some(best.number)
    }

    /// Returns true if every service is likely to listen on `candidate`, one of `count`.
    fn is_common(&self, candidate: &Candidate, count: usize) -> bool {
        self.members.iter().all(|member| {
            let is_named = member.iter().any(|it| it.labels == candidate.labels);
            let is_declared = member
                .iter()
                .any(|it| it.port.exposure == candidate.port.exposure);
            is_declared || count == 1 && (is_named || candidate.labels.is_empty())
        })
    }
}
