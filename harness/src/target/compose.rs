//! Converts a compose file into the roles of a `target.toml`.
//!
//! ```text
//!   compose.yaml ─▶ YAML ─▶ variables ─▶ keys ─▶ relations ─▶ groups ─▶ clients ─▶ [roles]
//!                                         └▶ each key that is not read is reported as ignored
//! ```
//!
//! A role describes the nodes that run one service. A group is a set of services that replicate
//! each other. Test commands are the programs that an image for Antithesis has in place of a
//! client.

mod clients;
mod groups;
mod keys;
mod ports;
mod relations;
mod roles;
mod service;
mod settings;
mod storage;
#[cfg(test)]
mod tests;
mod variables;
mod volumes;
mod yaml;

use crate::config::names;
use crate::config::unreadable::with_fix;
use crate::output::printable::excerpt;
use crate::target::image::{self, Config, Image, TEST_COMMANDS};
use keys::Project;
use ordeal_nemesis::network::NODES_MAX;
use serde_json::{Map, Value};
use service::Service;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use variables::Variables;

/// The size limit of a compose file and of an environment file.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// The number of characters of a value that a message quotes.
const QUOTE_MAX: usize = 80;

/// The value of `--serves SERVICE[:PORT]`: clients connect to that service and to its replicas.
#[derive(Clone, Debug)]
pub(crate) struct Serves {
    service: String,
    port: Option<u16>,
}

impl FromStr for Serves {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (service, port) = text.split_once(':').unzip();
        let port = port.map(str::parse::<std::num::NonZeroU16>).transpose();
        let invalid = |_| "expected SERVICE:PORT, with a port between 1 and 65535".to_owned();
        Ok(Serves {
            service: service.unwrap_or(text).to_owned(),
            port: port.map_err(invalid)?.map(u16::from),
        })
    }
}

/// The user's settings for clients.
pub(crate) struct Request<'a> {
    pub(crate) serves: &'a [Serves],
    /// The standard port of the client's protocol, if that is known.
    pub(crate) client_port: Option<u16>,
}

/// The contents of a file in the target directory.
pub(crate) enum Contents {
    Copy(PathBuf),
    Text(String),
}

/// A function that returns the configuration of an image, and whether it has test commands.
type Inspect<'a> = &'a dyn Fn(&str) -> io::Result<(Config, bool)>;

/// The result of converting a compose file.
#[derive(Default)]
pub(crate) struct Import {
    /// The `[roles]` tables.
    pub(crate) roles: String,
    /// The files that the roles mount, by their names in the target directory.
    pub(crate) files: BTreeMap<String, Contents>,
    /// The keys that have no effect, such as `services.db.restart`.
    pub(crate) ignored: Vec<String>,
    /// The decisions that the user should review.
    pub(crate) notes: Vec<String>,
    /// Whether some service has Antithesis test commands.
    pub(crate) has_test_commands: bool,
}

/// Converts the compose file at `path`. Fetches the images, because they can declare ports and
/// contain test commands.
///
/// # Errors
/// If the file is unreadable or invalid, with its key in the message, or if it is not clear where
/// clients connect.
pub(crate) fn import(path: &Path, request: &Request<'_>) -> Result<Import, String> {
    let absolute = std::path::absolute(path).map_err(|error| error.to_string())?;
    let inspect = |source: &str| {
        let image = image::fetch(source, None)?;
        Ok((Image::config(&image.directory)?, image.has(TEST_COMMANDS)))
    };
    let directory = absolute.parent().unwrap_or(&absolute);
    convert(&read(path)?, directory, request, &inspect)
}

/// Converts the compose file with these `contents`, which is in `directory`.
fn convert(
    contents: &str,
    directory: &Path,
    request: &Request<'_>,
    inspect: Inspect<'_>,
) -> Result<Import, String> {
    let Value::Object(mut top) = yaml::parse(contents)? else {
        return Err("expected a mapping with the key `services`".to_owned());
    };
    if top.contains_key("include") {
        return Err(format!("include: {FLATTEN}"));
    }

    let mut project = read_project(&mut top, directory)?;
    let mut services = read_services(top.remove("services"), &mut project)?;

    let chosen = Vec::from_iter(request.serves.iter().map(|serves| serves.service.as_str()));
    for name in &chosen {
        let known = services.iter().map(|service| service.name.as_str());
        names::exact("service", name, known).map_err(|error| format!("--serves: {error}"))?;
    }
    relations::link(&mut services)?;

    // The keys that are left have not been read, so they have no effect.
    let mut import = project.import;
    for (name, options) in mapping("volumes", top.remove("volumes"))? {
        let key = format!("volumes.{name}");
        import.ignore_rest(&key, &mapping(&key, Some(options))?);
    }
    import.ignored.extend(top.into_iter().map(|(key, _)| key));
    let unset = project.variables.unset.into_iter();
    import
        .notes
        .extend(unset.map(|name| format!("${name} is not set, so it is empty")));

    inspect_images(&mut services, inspect, &mut import);
    // A known client port means that the user chose a built-in client, which replaces test
    // commands.
    import.has_test_commands &= request.client_port.is_none();

    relations::classify(&mut services, &chosen, &mut import);
    let groups = groups::form(&services, &mut import);
    let entrances = clients::select(&groups, &services, request, &mut import)?;
    import.roles = roles::write(&project.name, &services, &groups, &entrances, &mut import);
    import.ignored.sort();
    Ok(import)
}

/// The advice for a file that refers to other compose files.
const FLATTEN: &str =
    "not supported; run `docker compose config > flat.yaml`, and convert that file instead";

/// Removes and reads the top-level keys that services can refer to.
fn read_project<'a>(
    top: &mut Map<String, Value>,
    directory: &'a Path,
) -> Result<Project<'a>, String> {
    const NAME: &str = "COMPOSE_PROJECT_NAME";
    let mut variables = Variables::of_project(directory)?;
    // Removes a top-level key, and replaces the variables in its value.
    let mut take = |key: &str, variables: &mut Variables| {
        let mut value = top.remove(key).unwrap_or_default();
        variables
            .interpolate_all(key, &mut value)
            .map(|()| Some(value))
    };

    // The project's name comes from the variable, the key `name` or the directory, in that order.
    // It keeps only the characters that Compose allows.
    let declared = text("name", take("name", &mut variables)?)?;
    let canonical = directory.canonicalize().unwrap_or_default();
    let default = canonical.file_name().map(|name| name.display().to_string());
    let mut names = [variables.get(NAME), declared, default]
        .into_iter()
        .flatten();
    let mut name = names
        .find(|name| !name.is_empty())
        .unwrap_or_default()
        .to_lowercase();
    name.retain(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    let name = name.trim_start_matches(['-', '_']).to_owned();
    variables.set(NAME, &name);

    let [configs, secrets] =
        ["configs", "secrets"].map(|key| mapping(key, take(key, &mut variables)?));
    Ok(Project {
        name,
        directory,
        variables,
        files: [configs?, secrets?],
        import: Import::default(),
    })
}

/// Reads the services that `docker compose up` would start.
fn read_services(all: Option<Value>, project: &mut Project<'_>) -> Result<Vec<Service>, String> {
    let mut started = Vec::new();
    let mut declared = BTreeSet::new();
    for (name, mut value) in mapping("services", all)? {
        let key = format!("services.{name}");
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.is_empty() || !name.chars().all(is_allowed) {
            let problem = "must consist of letters, digits, `-`, `_` and `.`";
            return Err(format!("services: the name {} {problem}", quote(name)));
        }

        project.variables.interpolate_all(&key, &mut value)?;
        let mut keys = mapping(&key, Some(value))?;
        declared.insert(name.clone());
        match keys::count(&name, &mut keys, project)? {
            0 => project.import.ignored.push(key),
            count => started.push((name, count, keys)),
        }
    }

    let nodes: u64 = started.iter().map(|&(_, count, _)| u64::from(count)).sum();
    if nodes == 0 {
        return Err("services: there is no service without `profiles`".to_owned());
    } else if nodes > NODES_MAX.into() {
        return Err(format!(
            "services: they have {nodes} containers, but the limit is {NODES_MAX} nodes; remove \
             services, or lower their `replicas`"
        ));
    }

    let services = started
        .into_iter()
        .map(|(name, count, rest)| keys::service(name, count, rest, project));
    let mut services = services.collect::<Result<Vec<Service>, String>>()?;

    add_link_aliases(&mut services);
    for service in &services {
        let mut dependencies = service.dependencies.keys();
        if let Some(other) = dependencies.find(|name| !declared.contains(*name)) {
            let name = &service.name;
            let other = quote(&**other);
            return Err(format!(
                "services.{name}.depends_on: there is no service {other}"
            ));
        }
    }
    Ok(services)
}

/// Gives each service the aliases under which the `links` of other services refer to it.
fn add_link_aliases(services: &mut [Service]) {
    let links = Vec::from_iter(services.iter().flat_map(|service| service.links.clone()));
    for service in services {
        for (linked, alias) in &links {
            if *linked == service.name {
                service.hostnames.push(alias.clone());
            }
        }
    }
}

/// Applies the configuration of each service's image, and looks for test commands.
fn inspect_images(services: &mut [Service], inspect: Inspect<'_>, import: &mut Import) {
    let mut configs = BTreeMap::new();
    for service in services {
        let source = &service.image;
        if !configs.contains_key(source) {
            let inspected = inspect(source);
            if let Err(error) = &inspected {
                import
                    .notes
                    .push(format!("cannot use the image {source} yet: {error}"));
            }
            configs.insert(source.clone(), inspected);
        }

        if let Ok((config, has_test_commands)) = &configs[source] {
            service.has_test_commands = *has_test_commands;
            service.image_ports = Some(config.ports());
            service.shell.clone_from(&config.shell);
            service.lacks_image_volumes = config.volumes().next().is_none();
            for attachment in &mut service.attachments {
                attachment.discard_old_data(config.volumes());
            }
            if service.health_test.is_empty() {
                service.health_test = config.health_test().to_vec();
            }
        }

        // Test commands may also be mounted, instead of being part of the image.
        let mut targets = service
            .attachments
            .iter()
            .map(|attachment| &attachment.target);
        service.has_test_commands |=
            targets.any(|target| target.starts_with("/opt/antithesis/test"));
        import.has_test_commands |= service.has_test_commands;

        let key = format!("services.{}.volumes", service.name);
        let notes = service
            .attachments
            .iter()
            .filter_map(volumes::Attachment::note);
        import
            .notes
            .extend(notes.map(|note| format!("{key}: {note}")));
    }
}

impl Import {
    /// Reports the entries that remain in the mapping `key` as ignored.
    fn ignore_rest(&mut self, key: &str, rest: &Map<String, Value>) {
        self.ignored
            .extend(rest.keys().map(|name| format!("{key}.{name}")));
    }
}

/// Formats a short excerpt of `value` for a message.
fn quote(value: impl Into<Value>) -> String {
    excerpt(&value.into().to_string(), QUOTE_MAX).into_owned()
}

/// Escapes the braces in `text`, which a `target.toml` would read as placeholders.
fn literal(text: &str) -> String {
    text.replace('{', "{{").replace('}', "}}")
}

/// Reads a text file that is smaller than [`FILE_BYTES_MAX`].
fn read(path: &Path) -> Result<String, String> {
    let mut text = String::new();
    let read =
        File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_string(&mut text));
    match read {
        Ok(length) if (length as u64) < FILE_BYTES_MAX => Ok(text),
        Ok(_) => Err(format!("{} exceeds the limit of 4 MiB", path.display())),
        Err(error) => {
            let error = with_fix(path, &error);
            Err(format!("cannot read {}: {error}", path.display()))
        }
    }
}

/// Returns the entries of the optional mapping `key`.
fn mapping(key: &str, value: Option<Value>) -> Result<Map<String, Value>, String> {
    match value.unwrap_or_default() {
        Value::Null => Ok(Map::new()),
        Value::Object(entries) => Ok(entries),
        other => Err(format!("{key}: expected a mapping, got {}", quote(other))),
    }
}

/// Returns the elements of an optional list. A single value counts as a list of one.
fn list(value: Option<Value>) -> Vec<Value> {
    match value.unwrap_or_default() {
        Value::Null => Vec::new(),
        Value::Array(elements) => elements,
        single => vec![single],
    }
}

/// Returns the optional scalar `key`.
fn text(key: &str, value: Option<Value>) -> Result<Option<String>, String> {
    match value.unwrap_or_default() {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        other => Err(format!("{key}: expected a string, got {}", quote(other))),
    }
}

/// Returns the optional list of scalars `key`.
fn texts(key: &str, value: Option<Value>) -> Result<Vec<String>, String> {
    let each = list(value)
        .into_iter()
        .map(|element| text(key, Some(element)));
    each.filter_map(Result::transpose).collect()
}
