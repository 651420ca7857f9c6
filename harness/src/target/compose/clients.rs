//! Selects the services and ports to which clients connect, or asks the user.
//!
//! A group is a set of services that replicate each other. A compose file does not state which
//! group serves clients, so this module guesses from ports, names and dependencies. If the evidence
//! is ambiguous, it returns an error that lists the possible `--serves` flags.

use super::groups::Group;
use super::ports::{Candidate, Ports};
use super::relations::reachable;
use super::service::{Exposure, Kind, Service};
use super::settings::{addresses, has_word};
use super::{Import, Request};
use std::collections::BTreeMap;

/// Words for a role that follows another one, and so is unlikely to accept writes.
const FOLLOWERS: &str = "replica slave secondary standby follower sentinel worker agent observer";
/// Ports that commonly serve web pages.
const WEB_PORTS: [u16; 11] = [
    80, 443, 3000, 5000, 8000, 8080, 8081, 8443, 8888, 9000, 9090,
];

/// The port of each service that serves clients, by the service's name. It may be unknown.
pub(super) type Entrances<'a> = BTreeMap<&'a str, Option<u16>>;

/// Returns the services to which clients connect.
///
/// # Errors
/// If the evidence is ambiguous. The message lists the candidates.
pub(super) fn select<'a>(
    groups: &[Group<'a>],
    all: &[Service],
    request: &Request<'_>,
    import: &mut Import,
) -> Result<Entrances<'a>, String> {
    // Only servers are candidates. If there is none, every service but a job is.
    let long_running = Vec::from_iter(groups.iter().filter(|group| group.kind() != Kind::Job));
    let mut servers = long_running.clone();
    if servers.iter().any(|group| group.kind() == Kind::Server) {
        servers.retain(|group| group.kind() == Kind::Server);
    }

    // Select the groups: those of `--serves`, or else the one that most likely faces clients.
    let mut chosen = Vec::new();
    for serves in request.serves {
        let group = groups.iter().find(|group| group.contains(&serves.service));
        chosen.extend(group.map(|group| (group, Some(&*serves.service), serves.port)));
    }
    if chosen.is_empty() {
        let group = if import.has_test_commands {
            // Antithesis test commands find the servers themselves, so the largest group suffices.
            // `max_by_key` returns the last maximum, so reversing selects the first.
            servers
                .iter()
                .rev()
                .max_by_key(|group| group.size())
                .copied()
        } else {
            front(&servers, all, request.client_port)
        };
        let unclear = || question("which service clients connect to", &long_running, all);
        chosen.push((group.ok_or_else(unclear)?, None, None));
    }

    // Select a port for each service of those groups.
    let mut entrances = Entrances::new();
    for (group, service, requested_port) in chosen {
        let ports = Ports::of(group, service, all);
        let names = group.services.iter().map(|service| &*service.name);
        let number = if import.has_test_commands {
            // Test commands know the ports themselves, so none is guessed.
            requested_port
        } else {
            requested_port.or_else(|| ports.for_clients(request.client_port))
        };
        let Some(number) = number else {
            if !import.has_test_commands {
                if !ports.candidates().is_empty() {
                    return Err(question("which port clients connect to", &[group], all));
                }
                let members = group.members();
                let note =
                    format!("clients connect to {members}, whose port is unknown; set `port`");
                import.notes.push(note);
            }
            entrances.extend(names.map(|name| (name, None)));
            continue;
        };
        entrances.extend(names.zip(ports.corresponding(number).into_iter().map(Some)));
        import.notes.extend(notes(group, &ports, number));
    }

    // A port that the user gave for a service overrides the one inferred from its group.
    for serves in request.serves.iter().filter(|serves| serves.port.is_some()) {
        if let Some(port) = entrances.get_mut(&*serves.service) {
            *port = serves.port;
        }
    }

    if request.serves.is_empty() && !import.has_test_commands {
        note_unused(&servers, &entrances, import);
    }
    Ok(entrances)
}

/// Adds a note about the `servers` to which no client connects.
fn note_unused(servers: &[&Group<'_>], entrances: &Entrances<'_>, import: &mut Import) {
    let others = servers
        .iter()
        .filter(|group| !entrances.contains_key(&*group.services[0].name));
    let others = Vec::from_iter(others.map(|group| group.members())).join("; ");
    if !others.is_empty() {
        let note =
            format!("clients do not connect to {others}; --serves SERVICE:PORT changes that");
        import.notes.push(note);
    }
}

/// Returns the one of `servers` that faces clients, if the evidence points to only one. `standard`
/// is the port of the client's protocol.
fn front<'a, 'b>(
    servers: &[&'b Group<'a>],
    all: &[Service],
    standard: Option<u16>,
) -> Option<&'b Group<'a>> {
    // If some groups have the port of the client's protocol, consider only those.
    let mut candidates = servers.to_vec();
    candidates.retain(|group| has_port(group, standard, all));
    if candidates.is_empty() {
        candidates = servers.to_vec();
    }
    if let [only] = candidates[..] {
        return Some(only);
    }

    // Keep the groups whose ports are most exposed, unless they are the back end of another group.
    // Being used by a single, less exposed service does not count: that may be an application,
    // which is itself a client.
    let best_exposure = candidates.iter().map(|group| exposure(group)).max()?;
    let is_most_exposed = |group: &Group<'_>| exposure(group) == best_exposure;
    let is_back_end = |group: &Group<'_>| {
        candidates
            .iter()
            .any(|other| uses(other, group) && (is_most_exposed(other) || other.size() > 1))
    };
    let mut fronts = candidates.clone();
    fronts.retain(|group| is_most_exposed(group) && !is_back_end(group));
    let [front] = fronts[..] else {
        return None;
    };

    // One candidate remains. It is accepted only if no other group is as plausible.
    let representative = front.services[0];
    let mut others = candidates
        .iter()
        .filter(|group| !std::ptr::eq(**group, front));
    let is_clear = if is_follower(representative) {
        false
    } else if front.size() > 1 {
        // A cluster wins if each equally exposed group is its back end: one that it uses, that is
        // no larger, and that has another image.
        let is_lesser = |group: &Group<'_>| {
            group.size() <= front.size() && group.services[0].origin != representative.origin
        };
        others.all(|group| !is_most_exposed(group) || is_lesser(group) && uses(front, group))
    } else {
        // A single service wins only if it alone is published on a fixed port of the host.
        best_exposure == Some(Exposure::Fixed)
            && !others.any(|group| is_most_exposed(group) || is_rival(group, representative, all))
    };
    is_clear.then_some(front)
}

/// Returns true if `number` is given, and is one of the ports of `group`.
fn has_port(group: &Group<'_>, number: Option<u16>, all: &[Service]) -> bool {
    let ports = Ports::of(group, None, all);
    ports
        .candidates()
        .iter()
        .any(|candidate| Some(candidate.port.number) == number)
}

/// Returns the rank of the most exposed port that `group` declares. A port that is published on the
/// host ranks above one that is only in `expose`.
fn exposure(group: &Group<'_>) -> Option<Exposure> {
    let ports = group.services.iter().flat_map(|service| &service.ports);
    ports.map(|port| port.exposure).max()
}

/// Returns true if the groups differ, and a service of `user` depends on one of `used` or names it.
fn uses(user: &Group<'_>, used: &Group<'_>) -> bool {
    let is_same = user.contains(&used.services[0].name);
    let uses_member = |service: &Service| used.services.iter().any(|member| service.uses(member));
    !is_same && user.services.iter().copied().any(uses_member)
}

/// Returns true if the name or the image of `service` has one of the words in [`FOLLOWERS`].
fn is_follower(service: &Service) -> bool {
    has_word(&service.name, FOLLOWERS) || has_word(&service.image, FOLLOWERS)
}

/// Returns true if clients may use `group` instead of `front`, the only service with a fixed port.
/// `front` may be just a web page, an application or a tool next to the real cluster.
fn is_rival(group: &Group<'_>, front: &Service, all: &[Service]) -> bool {
    let members = || group.services.iter();
    let is_web = front
        .ports
        .iter()
        .any(|port| WEB_PORTS.contains(&port.number));
    let mut named = front
        .settings
        .values
        .values()
        .flat_map(|value| addresses(value));
    let connects = named.any(|address| members().any(|other| other.has_host(address.host)));
    if group.size() > 1 && (is_web || connects) {
        return true;
    }

    // A group that uses `front` competes only if it runs the same image, and not as a follower.
    if members().any(|member| member.uses(front)) {
        return members().any(|member| member.origin == front.origin && !is_follower(member));
    }

    // A cluster competes if `front` does not use it, or if `front` could be just a client of one of
    // its declared ports.
    let behind = reachable(front, all, Service::uses);
    let is_behind = members().any(|member| behind.contains(&member.name));
    let is_used_at_port = members().any(|member| front.uses(member) && !member.ports.is_empty());
    group.size() > 1 && (!is_behind || is_used_at_port)
}

/// Lists the port of each service of `group` that corresponds to `number`.
fn describe(group: &Group<'_>, ports: &Ports, number: u16) -> String {
    let numbers = ports.corresponding(number);
    if numbers.iter().all(|port| *port == number) {
        return format!("{} on port {number}", group.members());
    }
    let each = group.services.iter().zip(numbers);
    Vec::from_iter(each.map(|(service, port)| format!("{}:{port}", service.name))).join(", ")
}

/// Returns the notes that report the choice of the port `number`, and the alternatives to it.
fn notes(group: &Group<'_>, ports: &Ports, number: u16) -> Vec<String> {
    let mut notes = vec![format!(
        "clients connect to {}",
        describe(group, ports, number)
    )];
    let name = &group.services[ports.reference].name;
    // A port that only a setting names is listed as an alternative only if all ports are like that.
    let is_minor = |candidate: &Candidate| candidate.port.exposure == Exposure::Setting;
    let has_major = !ports.candidates().iter().all(is_minor);
    for candidate in ports.candidates() {
        let other = candidate.port.number;
        if other != number && !(has_major && is_minor(candidate)) {
            let alternative = describe(group, ports, other);
            let evidence = candidate.evidence();
            notes.push(format!(
                "passed over: {alternative} ({evidence}); --serves {name}:{other} selects that"
            ));
        } else if other == number && candidate.is_loopback {
            notes.push(format!(
                "{name} advertises port {number} as localhost, which clients cannot reach; \
                 advertise its host name"
            ));
        }
    }
    notes
}

/// Returns the message that lists the ports of `groups`, to resolve the ambiguity `doubt`.
fn question(doubt: &str, groups: &[&Group<'_>], all: &[Service]) -> String {
    let mut lines = vec![format!(
        "it is not clear {doubt}; repeat the command with one of these, or with another \
         SERVICE:PORT"
    )];
    for group in groups {
        let ports = Ports::of(group, None, all);
        let name = &group.services[ports.reference].name;
        for candidate in ports.candidates() {
            let number = candidate.port.number;
            let evidence = candidate.evidence();
            let flag = format!("{name}:{number}");
            let all = describe(group, &ports, number);
            lines.push(format!("  --serves {flag:<24} {all} ({evidence})"));
        }
        if ports.candidates().is_empty() {
            let flag = format!("{name}:PORT");
            let all = group.members();
            lines.push(format!("  --serves {flag:<24} {all} (no port is known)"));
        }
    }
    lines.join("\n")
}
