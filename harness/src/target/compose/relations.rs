//! Finds out how services refer to each other, and which of them are jobs or clients.
//!
//! A job is a service whose command ends, such as one that initializes the cluster. A compose file
//! rarely marks jobs or clients, so the rules guess from names, commands, ports and dependencies.
//! The constants are lists of words, separated by spaces.

use super::Import;
use super::service::{Condition, Kind, Service};
use super::settings::{ROLES, Settings, addresses, commands, has_word, is_among, stem};
use super::volumes::Attachment;
use std::collections::{BTreeMap, BTreeSet};

/// Words for a task that ends.
const JOBS: &str = "init initializer initialize initiate setup bootstrap migrate migration \
    migrations seeder create creator configure configurator provision prepare format job checker";
/// Words for a program that keeps running, besides those for roles.
const DAEMONS: &str = "serve start daemon agent node manager scheduler consumer";
/// Words for a program that uses the system.
const CLIENTS: &str = "client cli workload test tests tester driver bench benchmark tools";
/// Words for a program that shows the state of the system.
const VIEWERS: &str = "ui webui gui console dashboard exporter monitor monitoring metrics admin";

/// Sets the `mentions`, `ancestors` and `origin` of each service.
///
/// # Errors
/// If the dependencies are circular.
pub(super) fn link(services: &mut [Service]) -> Result<(), String> {
    for index in 0..services.len() {
        // Compare a service that has a startup script by the server command in that script.
        if let Some(command) = wrapped_command(&services[index], services) {
            services[index].settings.programs.clear();
            services[index].settings.add_script(&command);
        }

        let service = &services[index];
        let values = service.settings.values.values();
        let hosts = BTreeSet::from_iter(
            values
                .flat_map(|value| addresses(value))
                .map(|address| address.host),
        );
        let named =
            others(service, services).filter(|other| hosts.iter().any(|host| other.has_host(host)));
        let mentions = named.map(|other| other.name.clone()).collect();

        let ancestors = reachable(service, services, Service::depends_on);
        if ancestors.contains(&service.name) {
            let name = &service.name;
            return Err(format!(
                "services.{name}.depends_on: {name} depends on itself; remove an entry"
            ));
        }

        // Services that are built from the same context count as having one image.
        let is_alike = |other: &&Service| other.build.is_some() && other.build == service.build;
        let origin = services.iter().find(is_alike).unwrap_or(service);
        let origin = origin.image.clone();

        let service = &mut services[index];
        service.mentions = mentions;
        service.ancestors = ancestors;
        service.origin = origin;
    }
    Ok(())
}

/// Returns the command in the script of `service` that starts the program which another service of
/// its image runs directly. Such a script usually also forms the cluster.
fn wrapped_command(service: &Service, all: &[Service]) -> Option<String> {
    let is_direct = |other: &&Service| other.image == service.image && other.has_command();
    let is_run_directly = |command: &String| {
        let own = Settings::new([command].into_iter(), &BTreeMap::new());
        let is_same = |other: &Service| other.settings.programs == own.programs;
        !own.main_program().is_empty() && others(service, all).filter(is_direct).any(is_same)
    };
    let commands = commands(&service.script()?);
    commands.into_iter().find(is_run_directly)
}

/// Returns the names of the services that one or more edges lead to from `start`.
pub(super) fn reachable(
    start: &Service,
    services: &[Service],
    has_edge: impl Fn(&Service, &Service) -> bool,
) -> BTreeSet<String> {
    let mut reached = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(from) = pending.pop() {
        let next = services.iter().filter(|to| has_edge(from, to));
        pending.extend(next.filter(|to| reached.insert(to.name.clone())));
    }
    reached
}

/// Sets the `kind` of each service. Those that the user has `chosen` for clients are servers.
pub(super) fn classify(services: &mut [Service], chosen: &[&str], import: &mut Import) {
    for index in 0..services.len() {
        let name = &services[index].name;
        let (kind, doubt) = if chosen.contains(&&**name) {
            (Kind::Server, None)
        } else {
            kind(&services[index], services)
        };
        import
            .notes
            .extend(doubt.map(|doubt| format!("{name} {doubt}")));
        services[index].kind = kind;
    }
}

fn others<'a>(service: &'a Service, all: &'a [Service]) -> impl Iterator<Item = &'a Service> {
    all.iter().filter(|other| other.name != service.name)
}

/// Returns true if `service` has several containers, or a replica such as `db2` for `db1`.
fn is_replicated(service: &Service, all: &[Service]) -> bool {
    let is_replica =
        |other: &Service| service.is_like(other) && stem(&other.name) == stem(&service.name);
    service.count > 1 || others(service, all).any(is_replica)
}

/// Returns true if a service other than a job depends on `service`, or names it.
fn is_needed(service: &Service, all: &[Service]) -> bool {
    others(service, all).any(|other| other.uses(service) && !has_word(&other.name, JOBS))
}

/// Returns true if the name of `service` or of its image suggests a dashboard or a monitor.
fn is_viewer(service: &Service) -> bool {
    let image = service.image.rsplit('/').next().unwrap_or_default();
    let image = image.split([':', '@']).next().unwrap_or_default();
    has_word(&service.name, VIEWERS) || has_word(image, VIEWERS)
}

/// Returns true if the command of `service` ends with one that only keeps its container running.
fn is_idle(service: &Service) -> bool {
    let last_program = service.settings.last_command.first();
    last_program.is_some_and(|program| has_word(program, "sleep tail"))
}

/// Returns the kind that `service` has if it keeps running: a client if it only observes the system
/// or sends requests to it, and otherwise a server.
fn lasting_kind(service: &Service, all: &[Service]) -> Kind {
    // Antithesis test commands mark a client, unless every service has them.
    let has_tests =
        service.has_test_commands && others(service, all).any(|other| !other.has_test_commands);
    let is_unused = !others(service, all).any(|other| other.uses(service));
    let is_tool = has_word(&service.name, CLIENTS) || is_idle(service) && is_unused;
    let is_optional = !is_replicated(service, all) && !is_needed(service, all);
    let only_observes = is_optional && is_viewer(service);
    let only_sends = service.ports.is_empty() && (has_tests || is_optional && is_tool);
    if only_observes || only_sends {
        Kind::Client
    } else {
        Kind::Server
    }
}

/// Returns the kind of `service`, and a note for the user to review.
fn kind(service: &Service, all: &[Service]) -> (Kind, Option<&'static str>) {
    const IS_JOB: &str = "looks like a job that ends; if not, remove `one_shot`";
    const MAY_BE_JOB: &str = "may be a job; if it ends, set `one_shot = true`";
    const IS_AWAITED: &str = "may be a job, but others wait for its health check; if it ends, \
                              make its command sleep afterward";
    if is_awaited(service, all, Condition::Completed) {
        return (Kind::Job, None);
    }

    let lasting = lasting_kind(service, all);
    if must_keep_running(service, all) || !may_be_job(service, all) {
        (lasting, None)
    } else if is_awaited(service, all, Condition::Healthy) {
        (lasting, Some(IS_AWAITED))
    } else if is_likely_job(service, all) {
        (Kind::Job, Some(IS_JOB))
    } else {
        (lasting, Some(MAY_BE_JOB))
    }
}

/// Returns true if another service depends on `service` with `condition`.
fn is_awaited(service: &Service, all: &[Service], condition: Condition) -> bool {
    others(service, all).any(|other| other.dependencies.get(&service.name) == Some(&condition))
}

/// Returns true if some fact shows that `service` is meant to keep running.
fn must_keep_running(service: &Service, all: &[Service]) -> bool {
    let always_restarts = matches!(
        service.restart.as_deref(),
        Some("always" | "unless-stopped")
    );
    always_restarts
        || others(service, all).any(|other| other.mentions.contains(&service.name))
        || is_idle(service)
        || service.has_test_commands
        || !service.ports.is_empty()
}

/// Returns true if the name of `service`, or its place among the others, suggests a job.
fn may_be_job(service: &Service, all: &[Service]) -> bool {
    // A leaf uses other services, but none needs it.
    let is_leaf = !is_needed(service, all) && others(service, all).any(|other| service.uses(other));
    let is_unique = !has_twin(service, all) && !is_replicated(service, all);
    has_job_name(service, all) || is_leaf && is_unique
}

/// Returns true if `service`, which [may be a job](may_be_job), probably is one.
fn is_likely_job(service: &Service, all: &[Service]) -> bool {
    if has_job_name(service, all) {
        !has_twin(service, all) || !service.has_command()
    } else {
        seems_to_end(service, all)
    }
}

/// Returns true if `service` has a name such as `init`, unless every service has such a name.
fn has_job_name(service: &Service, all: &[Service]) -> bool {
    has_word(&service.name, JOBS) && others(service, all).any(|other| !has_word(&other.name, JOBS))
}

/// Returns true if a service without a job's name runs the same program as `service`, which
/// suggests that both are servers.
fn has_twin(service: &Service, all: &[Service]) -> bool {
    others(service, all).any(|other| service.is_like(other) && !has_word(&other.name, JOBS))
}

/// Returns true if another service of the same image runs the program of `service`, apart from the
/// last subcommand, as with `db meta` and `db store`.
fn shares_program(service: &Service, all: &[Service]) -> bool {
    let Some((_, own_prefix)) = service.settings.main_program().split_last() else {
        return false;
    };
    others(service, all).any(|peer| {
        let program = peer.settings.main_program().split_last();
        let has_same_prefix = program.is_some_and(|(_, prefix)| prefix == own_prefix);
        peer.origin == service.origin && peer.has_command() && has_same_prefix
    })
}

/// Returns true unless something suggests that `service` keeps running, although it is not
/// restarted, has no port, and is not needed by any other.
fn seems_to_end(service: &Service, all: &[Service]) -> bool {
    let program = service.settings.main_program().join(" ");
    let title = format!("{} {program}", service.name);
    // An endless loop, such as `while true`.
    let is_loop = |command: &Vec<String>| {
        command.len() <= 2 && command.first().is_some_and(|word| word == "while")
    };
    let mut non_jobs = others(service, all).filter(|other| !has_word(&other.name, JOBS));
    // A restart policy that no server shares, such as `on-failure`, is typical of a job.
    let has_own_restart_policy =
        service.restart.is_some() && non_jobs.all(|other| other.restart != service.restart);
    let mut last_words = service.settings.last_command.iter();
    if has_own_restart_policy || last_words.any(|word| is_among(word, JOBS)) {
        return true;
    }
    let is_daemon = shares_program(service, all)
        || has_word(&title, ROLES)
        || has_word(&title, DAEMONS)
        || is_viewer(service)
        || service.settings.programs.iter().any(is_loop)
        || !service.health_command().is_empty()
        || service.attachments.iter().any(Attachment::is_storage);
    // The image's default command may be a server, unless the image exposes no port.
    let exposes_nothing = service.image_ports.as_ref().is_some_and(BTreeSet::is_empty);
    let follows_another = !service.dependencies.is_empty();
    !is_daemon && follows_another && (!program.is_empty() || exposes_nothing)
}
