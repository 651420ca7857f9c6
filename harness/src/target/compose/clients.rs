//! Selects the services and ports to which clients connect, or asks the user.

use super::groups::Group;
use super::ports::{Candidate, Ports};
use super::relations::reachable;
use super::service::{Exposure, Kind, Service};
use super::settings::{addresses, has_word};
use super::{Import, Request};
use std::collections::BTreeMap;

/// Words for a role that follows another one, and so is unlikely to accept writes.
const FOLLOWERS: &str = "replica slave secondary standby follower sentinel worker agent observer";
/// Ports on which web pages are customary.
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
    let lasting = Vec::from_iter(groups.iter().filter(|it| it.kind() != Kind::Job));
    let mut servers = lasting.clone();
    if servers.iter().any(|it| it.kind() == Kind::Server) {
        servers.retain(|it| it.kind() == Kind::Server);
    }
    let mut chosen = Vec::new();
    for serves in request.serves {
        let group = groups.iter().find(|it| it.contains(&serves.service));
        chosen.extend(group.map(|it| (it, Some(&*serves.service), serves.port)));
    }
    if chosen.is_empty() {
        // Test commands find the servers themselves.
        let largest = servers.iter().rev().max_by_key(|it| it.size()).copied();
        let largest = largest.filter(|_| import.has_test_commands);
        let group = largest.or_else(|| front(&servers, all, request.client_port));
        let unclear = || question("which service clients connect to", &lasting, all);
        chosen.push((group.ok_or_else(unclear)?, None, None));
    }
    let mut entrances = Entrances::new();
    for (group, service, port) in chosen {
        let ports = Ports::of(group, service, all);
        let names = group.services.iter().map(|it| &*it.name);
        let number = match port.or_else(|| ports.for_clients(request.client_port)) {
            Some(number) if port.is_some() || !import.has_test_commands => number,
            _ if import.has_test_commands || ports.candidates().is_empty() => {
                let members = group.members();
                let note =
                    format!("clients connect to {members}, whose port is unknown; set `port`");
                import
                    .notes
                    .extend((!import.has_test_commands).then_some(note));
                entrances.extend(names.map(|name| (name, None)));
                continue;
            }
            _ => return Err(question("which port clients connect to", &[group], all)),
        };
        entrances.extend(names.zip(ports.corresponding(number).into_iter().map(Some)));
        import.notes.extend(notes(group, &ports, number));
    }
    for serves in request.serves.iter().filter(|it| it.port.is_some()) {
        let port = entrances.get_mut(&*serves.service);
        port.into_iter().for_each(|it| *it = serves.port);
    }
    let others = servers
        .iter()
        .filter(|it| !entrances.contains_key(&*it.services[0].name));
    let others = Vec::from_iter(others.map(|it| it.members())).join("; ");
    if !others.is_empty() && request.serves.is_empty() && !import.has_test_commands {
        let note =
            format!("clients do not connect to {others}; --serves SERVICE:PORT changes that");
        import.notes.push(note);
    }
    Ok(entrances)
}

/// Returns the one of `servers` that faces clients, if the evidence points to only one. `usual` is
/// the port of the client's protocol.
fn front<'a, 'b>(
    servers: &[&'b Group<'a>],
    all: &[Service],
    usual: Option<u16>,
) -> Option<&'b Group<'a>> {
    let has_usual = |group: &&&Group<'_>| {
        let is_usual = |it: &Candidate| Some(it.port.number) == usual;
        Ports::of(group, None, all)
            .candidates()
            .iter()
            .any(is_usual)
    };
    let matching = Vec::from_iter(servers.iter().filter(has_usual).copied());
    let servers = if matching.is_empty() {
        servers
    } else {
        &matching
    };
    if let [only] = servers {
        return Some(only);
    }
    let exposure = |group: &Group<'_>| {
        let ports = group.services.iter().flat_map(|it| &it.ports);
        ports.map(|it| it.exposure).max()
    };
    let best = servers.iter().map(|it| exposure(it)).max()?;
    let is_open = |group: &Group<'_>| exposure(group) == best;
    let uses = |a: &Group<'_>, b: &Group<'_>| {
        let mut pairs = a
            .services
            .iter()
            .flat_map(|a| b.services.iter().map(move |b| (a, b)));
        !std::ptr::eq(a, b) && pairs.any(|(a, b)| a.uses(b))
    };
    // A single service without a port may be an application, which is itself a client.
    let is_back_end = |group: &Group<'_>| {
        servers
            .iter()
            .any(|it| uses(it, group) && (is_open(it) || it.size() > 1))
    };
    let fronts = Vec::from_iter(servers.iter().filter(|it| is_open(it) && !is_back_end(it)));
    let [&front] = fronts[..] else {
        return None;
    };
    let (first, others) = (front.services[0], servers.iter());
    let mut others = others.filter(|it| !std::ptr::eq(**it, front));
    let is_clear = if is_follower(first) {
        false
    } else if front.size() > 1 {
        let is_lesser =
            |it: &Group<'_>| it.size() <= front.size() && it.services[0].origin != first.origin;
        others.all(|it| !is_open(it) || is_lesser(it) && uses(front, it))
    } else {
        best == Some(Exposure::Fixed) && !others.any(|it| is_open(it) || is_rival(it, first, all))
    };
    is_clear.then_some(front)
}

fn is_follower(service: &Service) -> bool {
    has_word(&service.name, FOLLOWERS) || has_word(&service.image, FOLLOWERS)
}

/// Returns true if clients may use `group` instead of `front`, the only service with a fixed port.
/// That may be a web page, an application or a tool next to a cluster.
fn is_rival(group: &Group<'_>, front: &Service, all: &[Service]) -> bool {
    let members = || group.services.iter();
    let is_web = front.ports.iter().any(|it| WEB_PORTS.contains(&it.number));
    let mut named = front.settings.values.values().flat_map(|it| addresses(it));
    let connects = named.any(|it| members().any(|other| other.has_host(it.host)));
    if group.size() > 1 && (is_web || connects) {
        return true;
    }
    if members().any(|it| it.uses(front)) {
        return members().any(|it| it.origin == front.origin && !is_follower(it));
    }
    let behind = reachable(front, all, Service::uses);
    let is_behind = members().any(|it| behind.contains(&it.name));
    let is_used_at_port = members().any(|it| front.uses(it) && !it.ports.is_empty());
    group.size() > 1 && (!is_behind || is_used_at_port)
}

/// Lists the port of each service of `group` that corresponds to `number`.
fn describe(group: &Group<'_>, ports: &Ports, number: u16) -> String {
    let numbers = ports.corresponding(number);
    if numbers.iter().all(|it| *it == number) {
        return format!("{} on port {number}", group.members());
    }
    let each = group.services.iter().zip(numbers);
    Vec::from_iter(each.map(|(it, port)| format!("{}:{port}", it.name))).join(", ")
}

/// Returns the notes about the choice of the port `number`.
fn notes(group: &Group<'_>, ports: &Ports, number: u16) -> Vec<String> {
    let mut notes = vec![format!(
        "clients connect to {}",
        describe(group, ports, number)
    )];
    let name = &group.services[ports.reference].name;
    let is_minor = |it: &Candidate| it.port.exposure == Exposure::Setting;
    let has_major = !ports.candidates().iter().all(is_minor);
    for candidate in ports.candidates() {
        let other = candidate.port.number;
        if other != number && !(has_major && is_minor(candidate)) {
            let (passed, evidence) = (describe(group, ports, other), candidate.evidence());
            notes.push(format!(
                "passed over: {passed} ({evidence}); --serves {name}:{other} selects that"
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
            let (number, evidence) = (candidate.port.number, candidate.evidence());
            let (flag, all) = (format!("{name}:{number}"), describe(group, &ports, number));
            lines.push(format!("  --serves {flag:<24} {all} ({evidence})"));
        }
        if ports.candidates().is_empty() {
            let (flag, all) = (format!("{name}:PORT"), group.members());
            lines.push(format!("  --serves {flag:<24} {all} (no port is known)"));
        }
    }
    lines.join("\n")
}
