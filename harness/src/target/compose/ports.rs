//! Collects the ports of a group with the evidence for each, and selects the one for clients.
//!
//! A group is a set of services that replicate each other. A setting is a flag, a variable or a
//! line of a configuration file. A port's [`Exposure`] ranks how it was declared: publishing it is
//! the strongest sign that clients use it, and a mention in a setting the weakest.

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
    /// The settings of the service that name the port, each as `NAME SCHEME`, such as `client-url
    /// http`.
    labels: Vec<String>,
    /// Whether the service tells clients to reach it at the address of the Docker host.
    pub(super) is_loopback: bool,
    /// Whether a health check or another service uses it.
    is_used: bool,
    /// Whether one of those uses has another protocol than HTTP. That is stronger evidence, because
    /// an HTTP port may serve only a status page.
    is_used_natively: bool,
}

impl Candidate {
    /// Returns false if the port is advertised as localhost, or only internal settings name it.
    fn is_usable(&self) -> bool {
        let is_internal = |label: &String| has_word(label, INTERNAL);
        !self.is_loopback && (self.labels.is_empty() || !self.labels.iter().all(is_internal))
    }

    /// Returns true if its use, or a setting such as `port` or `client-url`, points to clients.
    fn is_favored(&self) -> bool {
        let is_main = |label: &String| {
            let is_plain = words(label).all(|word| is_among(&word, "port listen"));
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
        let label = self
            .labels
            .first()
            .map(|label| format!("in {}", label.trim()));
        let used = self
            .is_used
            .then_some("used by a health check or a service");
        let loopback = self.is_loopback.then_some("advertised as localhost");
        let all = [Some(exposure), label.as_deref(), used, loopback];
        Vec::from_iter(all.into_iter().flatten()).join(", ")
    }
}

/// The ports that the settings of a service name as its own.
struct NamedPorts {
    /// Each port, with the name of the setting and the scheme of the address.
    labels: Vec<(u16, String)>,
    /// The ports that the service advertises to clients as being on localhost.
    loopbacks: BTreeSet<u16>,
}

fn named_ports(service: &Service) -> NamedPorts {
    let is_own_host = |host: &str| {
        // The leading space matches the empty host of `:8080`.
        is_among(host, " 0.0.0.0 HOSTNAME") || is_among(host, LOOPBACK) || service.has_host(host)
    };

    let mut labels = Vec::new();
    let mut loopbacks = BTreeSet::new();
    for (name, value) in &service.settings.values {
        for Address { scheme, host, port } in addresses(value) {
            let number = if port.is_some() && is_own_host(host) {
                port
            } else if has_word(name, "port") {
                // A bare number looks like a host without a port.
                host.parse().ok()
            } else {
                None
            };
            let Some(number) = number else {
                continue;
            };
            if is_among(host, LOOPBACK) && has_word(name, "advertise advertised") {
                loopbacks.insert(number);
            } else {
                labels.push((number, format!("{name} {scheme}")));
            }
        }
    }
    NamedPorts { labels, loopbacks }
}

/// Returns the ports of `service`, which is in `group`, in descending order of exposure.
fn candidates(service: &Service, group: &Group<'_>, all: &[Service]) -> Vec<Candidate> {
    let NamedPorts { labels, loopbacks } = named_ports(service);

    // Combine the declared ports, those of the image, and those that are named or used.
    let uses = uses(service, group, all);
    let exposed = service.image_ports.iter().flatten();
    let exposed = exposed.map(|number| Port::new(*number, Exposure::Image));
    let named = labels
        .iter()
        .map(|&(number, _)| number)
        .chain(uses.iter().map(|&(number, _)| number));
    let named = named.map(|number| Port::new(number, Exposure::Setting));
    let mut ports = Vec::from_iter(service.ports.iter().copied().chain(exposed).chain(named));
    ports.sort_by_key(|port| std::cmp::Reverse(port.exposure));
    // Keep the best declaration of each port, and drop port 0.
    let mut seen = BTreeSet::from([0]);
    ports.retain(|port| seen.insert(port.number));

    let candidate = |port: Port| {
        let labels = labels.iter().filter(|&&(number, _)| number == port.number);
        let is_used_natively = uses.contains(&(port.number, true));
        Candidate {
            port,
            labels: labels.map(|(_, label)| label.clone()).collect(),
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
    let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
    let is_native = !has_word(&check, "http https curl wget");
    let mut uses = BTreeSet::new();
    // In a health check, a port follows a host name or a flag such as `-p`.
    for pair in parts.windows(2) {
        let is_host = is_among(pair[0], LOOPBACK) || service.has_host(pair[0]);
        if is_host || is_among(pair[0], "-p -P --port 0.0.0.0 HOSTNAME") {
            uses.extend(pair[1].parse().ok().map(|port| (port, is_native)));
        }
    }
    // Jobs and clients name the port in their settings. Other servers are left out, because they
    // may use a port for peers.
    let users = all.iter().filter(|other| !group.contains(&other.name));
    for user in users.filter(|user| user.kind != Kind::Server) {
        let is_native = |address: &Address<'_>| {
            let mut programs = user.settings.programs.iter().flatten();
            !address.scheme.starts_with("http") && !programs.any(|word| is_among(word, "curl wget"))
        };
        let used = user
            .settings
            .values
            .values()
            .flat_map(|value| addresses(value));
        let used = used.filter(|address| service.has_host(address.host));
        uses.extend(used.filter_map(|address| Some((address.port?, is_native(&address)))));
    }
    uses
}

/// The ports of each service of a group.
pub(super) struct Ports {
    members: Vec<Vec<Candidate>>,
    /// The index of the reference service. The port for clients is selected among its ports, and
    /// then mapped to the other services.
    pub(super) reference: usize,
}

impl Ports {
    /// Collects the ports of `group`. The service `preferred` is the reference, or else the first
    /// of those that declare the most.
    pub(super) fn of(group: &Group<'_>, preferred: Option<&str>, all: &[Service]) -> Self {
        let services = group.services.iter();
        let rank = |service: &Service| (Some(&*service.name) == preferred, service.ports.len());
        let reference = services
            .clone()
            .enumerate()
            .rev()
            .max_by_key(|&(_, service)| rank(service));
        Ports {
            members: services
                .map(|service| candidates(service, group, all))
                .collect(),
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
        let Some(own) = self
            .candidates()
            .iter()
            .find(|candidate| candidate.port.number == number)
        else {
            return vec![number; self.members.len()];
        };

        let equally_exposed = |all: &[Candidate]| {
            let equally_exposed = all
                .iter()
                .filter(|candidate| candidate.port.exposure == own.port.exposure);
            Vec::from_iter(equally_exposed.map(|candidate| candidate.port.number))
        };
        let own_list = equally_exposed(self.candidates());

        // The position is used only if both services list equally many ports of this exposure.
        let of_member = |member: &Vec<Candidate>| {
            let is_labeled =
                |candidate: &&Candidate| !own.labels.is_empty() && candidate.labels == own.labels;
            let labeled = Vec::from_iter(member.iter().filter(is_labeled));
            let list = equally_exposed(member);
            match (
                &labeled[..],
                own_list.iter().position(|port| *port == number),
            ) {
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
        let usable = Vec::from_iter(
            self.candidates()
                .iter()
                .filter(|candidate| candidate.is_usable()),
        );

        // The protocol's port applies, unless the evidence points to another one.
        let suggests_other_port = |candidate: &&Candidate| {
            candidate.is_favored() || self.varies_by_member(candidate.port.number)
        };
        let confirms_usual = |candidate: &&Candidate| {
            Some(candidate.port.number) == usual
                && (candidate.is_favored() || candidate.port.is_declared())
        };
        let is_usual_plausible =
            usable.iter().any(confirms_usual) || !usable.iter().any(suggests_other_port);
        if usual.is_some() && is_usual_plausible {
            return usual;
        }

        // Otherwise, select the only favored port, or else the most exposed one. If the file
        // declares ports, a favored port counts only if it is among the most exposed.
        let best = usable.first()?.port;
        let most_exposed = Vec::from_iter(
            usable
                .iter()
                .filter(|candidate| candidate.port.exposure == best.exposure),
        );
        let mut favored = Vec::from_iter(usable.iter().filter(|candidate| candidate.is_favored()));
        let has_favorite = !favored.is_empty();
        favored.retain(|candidate| !best.is_declared() || candidate.port.exposure == best.exposure);

        let is_chosen = match (&favored[..], &most_exposed[..]) {
            ([only], _) => return Some(only.port.number),
            // Several ports are favored, or the favored ones are not the most exposed.
            _ if has_favorite => false,
            (_, [only]) if best.exposure == Exposure::Setting => only.is_used,
            // The reference may publish only its status page, so the others must agree.
            (_, [only]) => self.is_common(only, usable.len()),
            // An author who numbers each member's ports gives the one for clients first, and the
            // lower number. The defaults of a program follow no such convention.
            (_, [_, other]) => {
                let is_first = best.is_declared() && best.number < other.port.number;
                is_first && self.varies_by_member(best.number) && !other.is_used
            }
            _ => false,
        };
        is_chosen.then_some(best.number)
    }

    /// Returns true if some service has another port in place of the reference's port `number`.
    fn varies_by_member(&self, number: u16) -> bool {
        self.corresponding(number)
            .iter()
            .any(|port| *port != number)
    }

    /// Returns true if every service is likely to listen on `candidate`, which is one of the
    /// `usable_count` usable ports of the reference.
    fn is_common(&self, candidate: &Candidate, usable_count: usize) -> bool {
        self.members.iter().all(|member| {
            let is_named = member.iter().any(|other| other.labels == candidate.labels);
            let is_declared = member
                .iter()
                .any(|other| other.port.exposure == candidate.port.exposure);
            is_declared || usable_count == 1 && (is_named || candidate.labels.is_empty())
        })
    }
}
