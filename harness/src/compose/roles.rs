//! Groups the services, selects the group that serves clients, and writes a role for each service.

use super::service::{Condition, Service};
use super::volumes::{self, Storage};
use super::{Import, literal};
use ordeal_nemesis::internal::is_reserved;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use toml::Value;

/// Services that run the same program, and so are assumed to replicate each other.
struct Group<'a> {
    /// The name, if there are several services.
    name: Option<String>,
    services: Vec<&'a Service>,
    is_one_shot: bool,
}

impl Group<'_> {
    fn members(&self) -> String {
        Vec::from_iter(self.services.iter().map(|it| &*it.name)).join(", ")
    }

    /// Returns the assumption behind this group, if the user should review it.
    fn note(&self) -> Option<String> {
        let members = self.members();
        match &self.name {
            Some(name) => Some(format!(
                "{members} run the same program, so they form the group {name}, which needs a \
                 majority"
            )),
            None => (self.is_one_shot && self.services[0].looks_like_job).then(|| {
                format!("{members} looks like a job that ends; if not, remove `one_shot`")
            }),
        }
    }

    /// Returns the port that the compose file declares, preferably for `service` itself.
    fn declared_port(&self, service: &Service) -> Option<u16> {
        let all = [service].into_iter().chain(self.services.iter().copied());
        all.flat_map(|it| &it.ports).next().copied()
    }

    /// Returns a key by which the group that most likely serves clients is the greatest.
    fn rank(&self, client_port: Option<u16>) -> impl Ord {
        let any = |has: &dyn Fn(&Service) -> bool| self.services.iter().any(|it| has(it));
        let is_wanted = |port: &u16| Some(*port) == client_port;
        (
            !self.is_one_shot,
            any(&|it| it.ports.iter().chain(&it.image_port).any(is_wanted)),
            self.services
                .iter()
                .map(|it| u32::from(it.count))
                .sum::<u32>(),
            any(&|it| it.is_published),
            any(&|it| !it.ports.is_empty() || it.image_port.is_some()),
        )
    }
}

/// Returns a name like `wanted` that is valid for a role and is not yet `taken`.
fn claim(wanted: &str, suffix: &str, taken: &mut BTreeSet<String>) -> String {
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

/// Returns the words of a service's command line that name its program: the first, and those that
/// interpreters among them run.
fn program(service: &Service) -> Vec<&str> {
    const INTERPRETERS: &str = "sh bash env exec python node java ruby perl php dotnet";
    let is_interpreter = |word: &str| {
        let name = word.rsplit('/').next().unwrap_or(word);
        let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        INTERPRETERS.split(' ').any(|it| it == name)
    };
    let arguments = service.entrypoint.iter().flatten().chain(&service.command);
    let mut program = Vec::new();
    for word in arguments.flat_map(|it| it.split_whitespace()) {
        match word.starts_with('-') {
            // These are the flags of the image's entrypoint.
            true if program.is_empty() => break,
            true => continue,
            false => program.push(word),
        }
        if !is_interpreter(word) {
            break;
        }
    }
    program
}

fn groups<'a>(services: &'a [Service], taken: &mut BTreeSet<String>) -> Vec<Group<'a>> {
    let mut by_program: BTreeMap<_, Vec<&Service>> = BTreeMap::new();
    for service in services {
        let mut conditions = services
            .iter()
            .filter_map(|it| it.dependencies.get(&service.name));
        let is_one_shot = conditions.any(|it| *it == Condition::Completed)
            || service.looks_like_job && !service.has_test_commands;

        let job = is_one_shot.then_some(&service.name);
        let key = (job, &service.image, program(service));
        by_program.entry(key).or_default().push(service);
    }
    let groups = by_program.into_iter().map(|((job, ..), services)| {
        let mut stem = services[0].name.clone();
        while !services.iter().all(|it| it.name.starts_with(&stem)) {
            stem.pop();
        }
        let stem = stem.trim_end_matches(|c: char| !c.is_alphabetic());
        Group {
            name: (services.len() > 1).then(|| claim(stem, "group", taken)),
            services,
            is_one_shot: job.is_some(),
        }
    });
    groups.collect()
}

/// Returns the `[roles]` tables of `services`. `client_port` is the client's port, if it is known.
pub(super) fn write(services: &[Service], client_port: Option<u16>, import: &mut Import) -> String {
    let mut taken = BTreeSet::new();
    let names = services
        .iter()
        .map(|it| (&*it.name, claim(&it.name, "service", &mut taken)));
    let names: BTreeMap<&str, String> = names.collect();
    let groups = groups(services, &mut taken);
    let serving = groups
        .iter()
        .enumerate()
        .rev()
        .max_by_key(|(_, it)| it.rank(client_port));
    let serving = serving.map(|(index, _)| index);
    let attachments = Vec::from_iter(services.iter().map(|it| (&*it.attachments, it.count)));
    let storage = volumes::assign(&attachments, import);
    let storage = BTreeMap::from_iter(services.iter().map(|it| &it.name).zip(storage));
    let mut text = String::new();
    for (index, group) in groups.iter().enumerate() {
        import.notes.extend(group.note());
        let serves = Some(index) == serving;
        let has_clients = serves && !import.has_test_commands;
        let port = |service: &Service| {
            let is_unchanged = service.entrypoint.is_none() && service.command.is_empty();
            let exposed = service.image_port.filter(|_| has_clients || is_unchanged);
            let port = client_port
                .filter(|_| serves)
                .or(group.declared_port(service));
            port.or(exposed).filter(|_| !group.is_one_shot)
        };
        if has_clients {
            let members = group.members();
            import.notes.push(match port(group.services[0]) {
                Some(port) => format!("clients connect to {members} on port {port}"),
                None => format!("clients connect to {members}, whose port is unknown; set `port`"),
            });
        }
        for service in &group.services {
            let after = start_order(service, group, (services, &names), import);
            let storage = &storage[&service.name];
            let ready = service
                .health_check
                .as_deref()
                .filter(|_| !group.is_one_shot);
            let only_tests = import.has_test_commands && holds_only_tests(service, &groups);
            let port = port(service).or(has_clients.then_some(0));
            let placement = [
                ("count", Some(service.count.into())),
                ("group", group.name.clone().map(Value::from)),
                ("port", port.map(|it| u32::from(it).into())),
                ("serves_clients", (!serves).then_some(false.into())),
                ("one_shot", group.is_one_shot.then_some(true.into())),
                ("after", templates(&after)),
                ("ready", ready.and_then(templates)),
                (
                    "unsupported_faults",
                    unsupported_faults(service, storage, only_tests),
                ),
            ];
            text += &role(&names[&*service.name], service, placement, storage);
        }
    }
    text
}

/// Returns whether `service` has test commands and no port, while some server has none.
fn holds_only_tests(service: &Service, groups: &[Group<'_>]) -> bool {
    let servers = groups.iter().filter(|it| !it.is_one_shot);
    service.has_test_commands
        && service.ports.is_empty()
        && servers
            .flat_map(|it| &it.services)
            .any(|it| !it.has_test_commands)
}

/// Returns the classes of faults that generated schedules should not aim at `service`.
fn unsupported_faults(service: &Service, storage: &Storage, only_tests: bool) -> Option<Value> {
    let is_diskless = service.lacks_image_volumes && storage.volumes.is_empty();
    let (classes, reason) = match (only_tests, is_diskless) {
        // A killed command rules out the `finally_` commands.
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

/// Returns the roles that must be ready before `service` starts.
fn start_order(
    service: &Service,
    group: &Group<'_>,
    (services, names): (&[Service], &BTreeMap<&str, String>),
    import: &mut Import,
) -> Vec<String> {
    let mut after = Vec::new();
    for (name, condition) in &service.dependencies {
        // A replica may not become ready until its peers have started, and a health check may not
        // pass until a job has formed the cluster.
        let is_peer = group.services.iter().any(|it| it.name == *name);
        let has_check = |it: &Service| it.health_check.as_ref().is_some_and(|it| !it.is_empty());
        let may_wait_for_us = is_peer
            || group.is_one_shot && services.iter().any(|it| it.name == *name && has_check(it));
        match names
            .get(&**name)
            .filter(|_| !may_wait_for_us || *condition != Condition::Started)
        {
            Some(role) => after.push(role.clone()),
            None => import
                .ignored
                .push(format!("services.{}.depends_on.{name}", service.name)),
        }
    }
    after
}

fn templates(words: &[String]) -> Option<Value> {
    (!words.is_empty()).then(|| Vec::from_iter(words.iter().map(|it| literal(it))).into())
}

/// Returns the tables of one role. `placement` has the keys that depend on other services.
fn role(
    name: &str,
    service: &Service,
    placement: [(&str, Option<Value>); 8],
    storage: &Storage,
) -> String {
    let paths = |paths: &[String]| (!paths.is_empty()).then(|| paths.to_vec().into());
    let mut hostnames = Vec::from_iter(service.hostnames.iter().map(|it| literal(it)));
    if service.count > 1 {
        hostnames.insert(0, format!("{}-{{index}}", literal(&service.name)));
    }
    let entrypoint = service.entrypoint.as_deref();
    let own = [
        ("hostnames", paths(&hostnames)),
        ("user", service.user.clone().map(Value::from)),
        ("workdir", service.workdir.clone().map(Value::from)),
        (
            "entrypoint",
            entrypoint.map(|it| templates(it).unwrap_or(Value::Array(Vec::new()))),
        ),
        ("command", templates(&service.command)),
        ("stop_signal", service.stop_signal.clone().map(Value::from)),
        ("volumes", paths(&storage.volumes)),
    ];
    let mut text = format!(
        "\n[roles.{name}]\nimage = {}\n",
        Value::from(&*service.image)
    );
    for (key, value) in placement.into_iter().chain(own) {
        let _ = value.map(|value| writeln!(text, "{key} = {value}"));
    }
    let env = service
        .env
        .iter()
        .map(|(name, value)| (name.clone(), literal(value)));
    for (table, entries) in [("env", env.collect()), ("mounts", storage.mounts.clone())] {
        if !entries.is_empty() {
            let entries = toml::to_string(&entries).expect("strings serialize to TOML");
            let _ = write!(text, "\n[roles.{name}.{table}]\n{entries}");
        }
    }
    text
}
