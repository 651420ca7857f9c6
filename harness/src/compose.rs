//! Converts a compose file into the roles of a `target.toml`.
//!
//! ```text
//!   compose.yaml ─▶ YAML ─▶ variables ─▶ services ─▶ groups ─▶ [roles]
//!                                           └▶ each key that is not read is reported as ignored
//! ```

mod roles;
mod service;
mod variables;
mod volumes;
mod yaml;

use crate::image::{self, Image, TEST_COMMANDS};
use serde_json::{Map, Value};
use service::{Project, Service};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use variables::Variables;

/// The size limit of a compose file and of an environment file.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The result of converting a compose file.
#[derive(Default)]
pub(crate) struct Import {
    /// The `[roles]` tables.
    pub(crate) roles: String,
    /// The files that the roles mount, by their names in the target directory.
    pub(crate) files: BTreeMap<String, PathBuf>,
    /// The keys that have no effect, such as `services.db.restart`.
    pub(crate) ignored: Vec<String>,
    /// The decisions that the user should review.
    pub(crate) notes: Vec<String>,
    /// Whether some service has Antithesis test commands.
    pub(crate) has_test_commands: bool,
}

/// Converts the compose file at `path`. `client_port` is the port of the client, if it is known.
/// Fetches the images, because they can declare ports and contain test commands.
///
/// # Errors
/// If the file is unreadable or invalid. The message names the key.
pub(crate) fn import(path: &Path, client_port: Option<u16>) -> Result<Import, String> {
    let contents = read(path)?;
    let absolute = std::path::absolute(path).map_err(|error| error.to_string())?;
    let directory = absolute.parent().unwrap_or(&absolute);
    let Value::Object(mut top) = yaml::parse(&contents)? else {
        return Err("expected a mapping with the key `services`".to_owned());
    };
    if top.contains_key("include") {
        return Err(format!("include: {FLATTEN}"));
    }
    let mut variables = Variables::of_project(directory)?;
    let mut name = top.remove("name").unwrap_or_default();
    variables.interpolate_all("name", &mut name)?;
    let name = variables
        .get("COMPOSE_PROJECT_NAME")
        .or(text("name", Some(name))?);
    let name = name.or(directory.file_name().map(|it| it.display().to_string()));
    let mut name = name.unwrap_or_default().to_lowercase();
    name.retain(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    let mut project = Project {
        name,
        directory,
        variables,
        import: Import::default(),
    };
    let (mut services, declared) = (Vec::new(), mapping("services", top.remove("services"))?);
    for (name, mut value) in declared.clone() {
        let key = format!("services.{name}");
        project.variables.interpolate_all(&key, &mut value)?;
        services.extend(Service::read(name, value, &mut project)?);
    }
    for Service {
        name, dependencies, ..
    } in &services
    {
        if let Some(other) = dependencies.keys().find(|it| !declared.contains_key(*it)) {
            return Err(format!(
                "services.{name}.depends_on: there is no service {other:?}"
            ));
        }
    }
    if services.is_empty() {
        return Err("services: there is no service without `profiles`".to_owned());
    }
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
    inspect_images(&mut services, &mut import);
    import.has_test_commands &= client_port.is_none();
    import.roles = roles::write(&services, client_port, &mut import);
    import.ignored.sort();
    Ok(import)
}

/// The advice for a file that refers to other compose files.
const FLATTEN: &str =
    "not supported; run `docker compose config > flat.yaml`, and convert that file instead";

/// Applies the port and the health check of each service's image, and looks for test commands.
fn inspect_images(services: &mut [Service], import: &mut Import) {
    let mut configs = BTreeMap::new();
    for service in services {
        let source = &service.image;
        let config = configs.entry(source.clone()).or_insert_with(|| {
            let image = image::fetch(source, None).inspect_err(|error| {
                import
                    .notes
                    .push(format!("cannot use the image {source} yet: {error}"));
            });
            let image = image.ok()?;
            Some((
                Image::config(&image.directory).ok()?,
                image.has(TEST_COMMANDS),
            ))
        });
        if let Some((config, has_test_commands)) = config {
            service.has_test_commands = *has_test_commands;
            service.image_port = config.port();
            service.lacks_image_volumes = config.volumes().next().is_none();
            for attachment in &mut service.attachments {
                attachment.discard_old_data(config.volumes());
            }
            let inherited = service::health_command(config.health_test());
            service
                .health_check
                .get_or_insert(inherited.unwrap_or_default());
        }
        let mut targets = service.attachments.iter().map(|it| &it.target);
        service.has_test_commands |= targets.any(|it| it.starts_with("/opt/antithesis/test"));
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

/// Returns the template that expands to `text`.
fn literal(text: &str) -> String {
    text.replace('{', "{{").replace('}', "}}")
}

fn read(path: &Path) -> Result<String, String> {
    let mut text = String::new();
    let read = File::open(path).and_then(|it| it.take(FILE_BYTES_MAX).read_to_string(&mut text));
    match read {
        Ok(length) if (length as u64) < FILE_BYTES_MAX => Ok(text),
        Ok(_) => Err(format!("{} exceeds the limit of 4 MiB", path.display())),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

/// Returns the entries of the optional mapping `key`.
fn mapping(key: &str, value: Option<Value>) -> Result<Map<String, Value>, String> {
    match value.unwrap_or_default() {
        Value::Null => Ok(Map::new()),
        Value::Object(entries) => Ok(entries),
        other => Err(format!("{key}: expected a mapping, got {other}")),
    }
}

/// Returns the elements of an optional list. A single value stands for a list of one.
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
        other => Err(format!("{key}: expected a string, got {other}")),
    }
}

/// Returns the optional list of scalars `key`.
fn texts(key: &str, value: Option<Value>) -> Result<Vec<String>, String> {
    let each = list(value).into_iter().map(|it| text(key, Some(it)));
    each.filter_map(Result::transpose).collect()
}
