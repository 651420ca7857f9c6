//! Writes a role for each service.
//!
//! A role is a `[roles.NAME]` table of a `target.toml`, which describes the nodes that run one
//! program. Its strings are templates, in which ordeal replaces placeholders such as `{ip}`.

use super::clients::Entrances;
use super::groups::Group;
use super::service::{Condition, Kind, Service};
use super::storage::{self, Storage};
use super::{Import, literal};
use ordeal_nemesis::internal::is_reserved;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use toml::Value;

/// The facts that the roles of a compose file share.
struct Writer<'a> {
    project: &'a str,
    services: &'a [Service],
    /// The name of each service's role.
    names: BTreeMap<&'a str, String>,
    /// For each fixed IP address, the name of the `[lists]` entry that replaces it, and the role
    /// whose real address that entry expands to.
    addresses: BTreeMap<&'a str, (String, String)>,
}

/// Returns a name like `wanted` that is valid for a role and is not yet `taken`, and adds it to
/// `taken`. `suffix` is added to a name that is invalid, reserved or in use.
fn claim_name(wanted: &str, suffix: &str, taken: &mut BTreeSet<String>) -> String {
    let name = wanted.to_lowercase();
    let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    if !name.starts_with(|c: char| c.is_ascii_lowercase()) {
        name = format!("{suffix}-{name}").trim_end_matches('-').to_owned();
    }
    while is_reserved(&name) || !taken.insert(name.clone()) {
        name = format!("{name}-{suffix}");
    }
    name
}

/// Returns the `[roles]` tables of the `services` of `project`, which form `groups`.
pub(super) fn write(
    project: &str,
    services: &[Service],
    groups: &[Group<'_>],
    entrances: &Entrances<'_>,
    import: &mut Import,
) -> String {
    let mut taken = BTreeSet::new();
    let writer = Writer::new(project, services, &mut taken);
    let storage = storage::assign(services, import);
    let mut text = writer.lists(import);

    for group in groups {
        // A group needs a name of its own only if it has several roles.
        let mut group_name = None;
        if group.services.len() > 1 {
            let name = claim_name(&prefix(group), "group", &mut taken);
            let members = group.members();
            import.notes.push(format!(
                "{members} are alike, so they form the group {name}, which needs a majority"
            ));
            group_name = Some(name);
        }

        for service in &group.services {
            let storage = &storage[&*service.name];
            let is_job = service.kind == Kind::Job;
            // Clients connect to the services in `entrances`. If they need a port that is unknown,
            // 0 is written, which the user must replace.
            let entrance = entrances.get(&*service.name);
            let port = match entrance {
                Some(Some(port)) => Some(*port),
                Some(None) if !import.has_test_commands => Some(0),
                _ if is_job => None,
                _ => listening_port(service, group, services),
            };

            let after = writer.start_order(service, group, import);
            let ready = writer.templates(&service.health_command());
            // Whether the service exists only to run Antithesis test commands.
            let only_tests = service.kind == Kind::Client
                && service.has_test_commands
                && import.has_test_commands;

            let placement = [
                ("count", Some(service.count.into())),
                ("group", group_name.clone().map(Value::from)),
                ("port", port.map(|port| u32::from(port).into())),
                ("serves_clients", entrance.is_none().then_some(false.into())),
                ("one_shot", is_job.then_some(true.into())),
                ("after", writer.templates(&after)),
                ("ready", if is_job { None } else { ready }),
                (
                    "unsupported_faults",
                    unsupported_faults(service, storage, only_tests),
                ),
            ];
            text += &writer.role(service, placement, storage);
        }
    }
    text
}

/// Returns the common start of the names of the services in `group`, without their counters.
fn prefix(group: &Group<'_>) -> String {
    let first = &group.services[0].name;
    let common = |other: &&Service| {
        let pairs = first.chars().zip(other.name.chars());
        pairs.take_while(|(a, b)| a == b).count()
    };
    let length = group.services.iter().map(common).min().unwrap_or(0);
    let prefix = String::from_iter(first.chars().take(length));
    let prefix = prefix.trim_end_matches(|c: char| c.is_ascii_digit());
    prefix.trim_end_matches(['-', '_', '.']).to_owned()
}

/// Returns a port that shows whether `service` is up, although no client connects to it.
fn listening_port(service: &Service, group: &Group<'_>, all: &[Service]) -> Option<u16> {
    if let Some(declared) = service.ports.first() {
        return Some(declared.number);
    }
    // An image may expose ports on which only some of its roles listen.
    let has_one_role = all
        .iter()
        .all(|other| other.origin != service.origin || group.contains(&other.name));
    if !has_one_role || service.has_command() {
        return None;
    }
    service.image_ports.as_ref()?.first().copied()
}

/// Returns the classes of faults that generated schedules should not aim at `service`.
fn unsupported_faults(service: &Service, storage: &Storage<'_>, only_tests: bool) -> Option<Value> {
    let is_diskless = service.lacks_image_volumes && storage.volumes.is_empty();
    let (classes, reason) = match (only_tests, is_diskless) {
        // If a fault kills a test command, the final checks (`finally_` commands) cannot run.
        (true, _) => (
            "kill stop crash-loop kill-starting memory power-loss disk damage",
            "it only runs tests",
        ),
        // Power losses remain, because they reveal data outside the volumes.
        (false, true) => ("disk damage", "it has no volume"),
        (false, false) => return None,
    };
    let entries = classes
        .split(' ')
        .map(|class| (class.to_owned(), reason.into()));
    Some(Value::Table(entries.collect()))
}

fn has_health_check(service: &Service) -> bool {
    !service.health_command().is_empty()
}

impl<'a> Writer<'a> {
    fn new(project: &'a str, services: &'a [Service], taken: &mut BTreeSet<String>) -> Self {
        let mut names = BTreeMap::new();
        let mut addresses = BTreeMap::new();
        for service in services {
            let role = claim_name(&service.name, "service", taken);
            let list = (format!("ip_{}", role.replace('-', "_")), role.clone());
            addresses.extend(
                service
                    .fixed_addresses
                    .iter()
                    .map(|address| (&**address, list.clone())),
            );
            names.insert(&*service.name, role);
        }
        Writer {
            project,
            services,
            names,
            addresses,
        }
    }

    /// Returns the `[lists]` table, if some service has a fixed IP address.
    fn lists(&self, import: &mut Import) -> String {
        if self.addresses.is_empty() {
            return String::new();
        }
        let note = "nodes do not get their `ipv4_address`; it is replaced in commands and \
                    variables, but mounted files must use host names";
        import.notes.push(note.to_owned());
        let lists = BTreeSet::from_iter(self.addresses.values()).into_iter();
        let line = |(list, role): &(String, String)| {
            format!("{list} = {{ role = \"{role}\", each = \"{{ip}}\" }}\n")
        };
        format!("\n[lists]\n{}", String::from_iter(lists.map(line)))
    }

    /// Returns the template that expands to `text`, with the nodes' real addresses.
    fn template(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_digit() && c != '.';
        let replace = |part: &str| {
            let address = part.trim_end_matches(is_separator);
            match self.addresses.get(address) {
                Some((list, _)) => format!("{{{list}}}{}", literal(&part[address.len()..])),
                None => literal(part),
            }
        };
        text.split_inclusive(is_separator).map(replace).collect()
    }

    /// Returns `words` as a TOML array of templates, or `None` if there are none.
    fn templates(&self, words: &[String]) -> Option<Value> {
        (!words.is_empty())
            .then(|| Vec::from_iter(words.iter().map(|word| self.template(word))).into())
    }

    /// Returns the roles that must be ready before `service` starts.
    ///
    /// Compose's `service_started` waits only for a start, but a role's `after` waits for
    /// readiness. Such a dependency is therefore dropped if the two services could wait for each
    /// other.
    fn start_order(
        &self,
        service: &Service,
        group: &Group<'_>,
        import: &mut Import,
    ) -> Vec<String> {
        let mut after = Vec::new();
        for (name, condition) in &service.dependencies {
            let needs_only_start = *condition == Condition::Started;
            let dependency = self.services.iter().find(|other| other.name == *name);
            let enforced = dependency
                .filter(|other| !needs_only_start || !self.may_wait_for(other, service, group));
            let Some(dependency) = enforced else {
                let key = format!("services.{}.depends_on.{name}", service.name);
                import.ignored.push(key);
                continue;
            };

            after.push(self.names[&**name].clone());
            if needs_only_start && has_health_check(dependency) {
                import.notes.push(format!(
                    "{0} waits until {name} is healthy, which Compose does not; if that \
                     needs {0}, remove {name} from `after`",
                    service.name
                ));
            }
        }
        after
    }

    /// Returns true if `dependency` may be unable to become ready before `service`, a member of
    /// `group`, has started.
    fn may_wait_for(&self, dependency: &Service, service: &Service, group: &Group<'_>) -> bool {
        // A replica may not become ready until its peers have started.
        if group.contains(&dependency.name) {
            return true;
        }

        // A service is held up if it cannot do its work before `service` has started.
        let is_held_up = |other: &&Service| {
            other.name == service.name
                || other.ancestors.contains(&service.name)
                || other.kind != Kind::Server && other.uses(service)
        };
        let held_up = Vec::from_iter(self.services.iter().filter(is_held_up));

        // A health check may not pass until a job or a client has formed the cluster.
        let has_check = has_health_check(dependency);
        if has_check && held_up.iter().any(|held| held.kind != Kind::Server) {
            return true;
        }

        // A health check or a job may need the services whose host names are in its settings.
        let names_held_up = held_up
            .iter()
            .any(|held| dependency.mentions.contains(&held.name));
        names_held_up && (has_check || dependency.kind == Kind::Job)
    }

    /// Returns the names of the nodes of `service`, among them those that Compose generates.
    fn hostnames(&self, service: &Service) -> Vec<String> {
        let numbered = format!("{}-{{index}}", literal(&service.name));
        let generated = format!("{}-{numbered}", self.project);
        let own = service.hostnames.iter().map(|name| literal(name));
        let mut names = Vec::new();
        if service.count > 1 {
            names.push(numbered);
        }
        names.extend(own);
        names.push(generated);
        let mut seen = BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        names
    }

    /// Returns the tables of one role. `placement` has the keys that depend on other services.
    fn role(
        &self,
        service: &Service,
        placement: [(&str, Option<Value>); 8],
        storage: &Storage<'_>,
    ) -> String {
        let entrypoint = service.entrypoint.as_deref();
        let entrypoint =
            entrypoint.map(|words| self.templates(words).unwrap_or(Value::Array(Vec::new())));
        // A role's empty `command` would select the image's default. `{flags}` prevents that, and
        // expands to nothing unless the user passes flags.
        let no_arguments = || entrypoint.is_none().then(|| vec!["{flags}"].into());
        let command = service.command.as_deref();
        let command = command.and_then(|words| self.templates(words).or_else(no_arguments));
        let volumes = (!storage.volumes.is_empty()).then(|| storage.volumes.clone());
        let own = [
            ("hostnames", Some(self.hostnames(service).into())),
            ("user", service.user.clone().map(Value::from)),
            ("workdir", service.workdir.clone().map(Value::from)),
            ("entrypoint", entrypoint),
            ("command", command),
            ("stop_signal", service.stop_signal.clone().map(Value::from)),
            ("volumes", volumes.map(Value::from)),
        ];
        let name = &self.names[&*service.name];
        let image = Value::from(&*service.image);
        let mut text = format!("\n[roles.{name}]\nimage = {image}\n");
        for (key, value) in placement.into_iter().chain(own) {
            if let Some(value) = value {
                let _ = writeln!(text, "{key} = {value}");
            }
        }
        let env = service.env.iter();
        let env = env.map(|(name, value)| (name.clone(), self.template(value)));
        let copies = storage.copies.iter().map(|(path, (other, from))| {
            ((*path).to_owned(), format!("{}:{from}", self.names[other]))
        });
        for (table, entries) in [
            ("env", env.collect()),
            ("mounts", storage.mounts.clone()),
            ("volumes_from", copies.collect()),
        ] {
            if !entries.is_empty() {
                let entries = toml::to_string(&entries).expect("strings serialize to TOML");
                let _ = write!(text, "\n[roles.{name}.{table}]\n{entries}");
            }
        }
        text
    }
}
