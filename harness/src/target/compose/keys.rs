//! Reads one service. Each key is removed as it is read, and those that remain are ignored.

use super::service::{Condition, Exposure, Port, Service};
use super::settings::Settings;
use super::variables::Variables;
use super::volumes::Attachment;
use super::{FLATTEN, Import, list, mapping, quote, text, texts};
use crate::target::image;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::Path;

/// The number of a service's mounts that are searched for configuration files.
const CONFIGURATIONS_MAX: usize = 16;
/// The limit on the names and addresses of a service.
const HOSTS_MAX: usize = 100;

/// The context in which services are read, and the result of the conversion so far.
pub(super) struct Project<'a> {
    pub(super) name: String,
    pub(super) directory: &'a Path,
    pub(super) variables: Variables,
    /// The top-level `configs` and `secrets`.
    pub(super) files: [Options; 2],
    pub(super) import: Import,
}

/// The keys of a service that have not been read yet.
struct Keys<'a, 'b> {
    /// The service's path in the file, such as `services.db`, with which messages start.
    prefix: String,
    rest: Map<String, Value>,
    project: &'a mut Project<'b>,
}

/// Removes the keys that set the number of containers of the service `name`, and returns that
/// number. It is 0 if the service has `profiles`, and none of them is active.
pub(super) fn count(name: &str, keys: &mut Options, project: &Project<'_>) -> Result<u32, String> {
    let key = format!("services.{name}");
    let profiles = texts(&format!("{key}.profiles"), keys.remove("profiles"))?;
    let active = project
        .variables
        .get("COMPOSE_PROFILES")
        .unwrap_or_default();
    let is_active =
        |profile: &str| profile == "*" || profiles.iter().any(|own| own == profile.trim());
    if !profiles.is_empty() && !active.split(',').any(is_active) {
        return Ok(0);
    }
    let deploy = keys.get_mut("deploy").and_then(Value::as_object_mut);
    let replicas = deploy.and_then(|deploy| deploy.remove("replicas"));
    let count = text(&key, replicas)?.or(text(&key, keys.remove("scale"))?);
    let count = count.as_deref().unwrap_or("1");
    let invalid = |_| format!("{key}: {} is not a number of replicas", quote(count));
    count.parse().map_err(invalid)
}

/// Reads the other keys of the service `name`, which has `count` containers.
pub(super) fn service(
    name: String,
    count: u32,
    rest: Options,
    project: &mut Project<'_>,
) -> Result<Service, String> {
    let mut keys = Keys {
        prefix: format!("services.{name}"),
        rest,
        project,
    };
    if keys.rest.contains_key("extends") {
        return Err(format!("{}.extends: {FLATTEN}", keys.prefix));
    }

    let build = keys.rest.get("build").cloned();
    // `docker compose build` gives this name to the image of a service that has no `image`.
    let built = format!("{}{}-{name}", image::LOCAL, keys.project.name);
    let Some(image) = keys.text("image")?.or(build.is_some().then_some(built)) else {
        return Err(format!("{}: there is no `image`; add one", keys.prefix));
    };

    let (hostnames, fixed_addresses) = keys.hostnames(&name)?;
    let mut service = Service {
        image: image::locate(&image, keys.project.directory),
        build,
        count,
        entrypoint: keys.command("entrypoint")?,
        command: keys.command("command")?,
        user: keys.text("user")?,
        workdir: keys.text("working_dir")?,
        stop_signal: keys.stop_signal(),
        restart: keys.restart()?,
        hostnames,
        fixed_addresses,
        env: keys.environment()?,
        health_test: keys.health_test()?,
        dependencies: keys.dependencies()?,
        ports: [keys.ports("ports")?, keys.ports("expose")?].concat(),
        attachments: keys.attachments()?,
        name,
        ..Service::default()
    };

    // A link, `SERVICE[:ALIAS]`, also makes the service depend on the linked one.
    let (key, links) = keys.take("links");
    for link in texts(&key, links)? {
        let (other, alias) = link.split_once(':').unwrap_or((&link, &link));
        let condition = service.dependencies.entry(other.to_owned());
        condition.or_insert(Condition::Started);
        service.links.push((other.to_owned(), alias.to_owned()));
    }

    service.settings = Settings::new(service.arguments(), &service.env);
    let files = service.attachments.iter().take(CONFIGURATIONS_MAX);
    for text in files.filter_map(Attachment::configuration) {
        service.settings.add_file(&text);
    }

    let import = &mut keys.project.import;
    if let Some(mode) = keys
        .rest
        .get("network_mode")
        .filter(|mode| *mode != "bridge")
    {
        import.notes.push(format!(
            "{}.network_mode: every node has its own address, despite {}; replace localhost with \
             the names of the services",
            keys.prefix,
            quote(mode.clone())
        ));
    }
    import.ignore_rest(&keys.prefix, &keys.rest);
    Ok(service)
}

impl Keys<'_, '_> {
    /// Removes the key `name`. Returns its full name and its value.
    fn take(&mut self, name: &str) -> (String, Option<Value>) {
        (format!("{}.{name}", self.prefix), self.rest.remove(name))
    }

    fn text(&mut self, name: &str) -> Result<Option<String>, String> {
        let (key, value) = self.take(name);
        text(&key, value)
    }

    /// Removes the key `name`, which is a mapping or a list of names. Returns the full name and the
    /// options of each entry, by name.
    fn named(&mut self, name: &str) -> Result<BTreeMap<String, (String, Options)>, String> {
        let entries = match self.take(name) {
            (key, Some(names @ Value::Array(_))) => Map::from_iter(
                texts(&key, Some(names))?
                    .into_iter()
                    .map(|entry| (entry, Value::Null)),
            ),
            (key, value) => mapping(&key, value)?,
        };
        let each = entries.into_iter().map(|(entry, options)| {
            let key = format!("{}.{name}.{entry}", self.prefix);
            let options = mapping(&key, Some(options))?;
            Ok((entry, (key, options)))
        });
        each.collect()
    }

    /// Returns the restart policy, from `deploy.restart_policy` or else from `restart`. It serves
    /// only to guess whether the service is a job that ends.
    fn restart(&mut self) -> Result<Option<String>, String> {
        let (key, deploy) = self.take("deploy");
        let deploy = mapping(&key, deploy)?;
        self.project.import.ignore_rest(&key, &deploy);
        let condition = deploy
            .get("restart_policy")
            .map(|policy| policy["condition"].as_str());
        let policy = condition.map(|condition| match condition {
            Some("none") => "no",
            Some("on-failure") => "on-failure",
            _ => "always",
        });
        let own = self.rest.get("restart").and_then(Value::as_str);
        let policy = policy.or(own).map(str::to_owned);
        // Only ordeal restarts nodes, so `no` is the only policy that holds. Any other stays among
        // the unread keys, and is thus reported as ignored.
        if own == Some("no") {
            self.rest.remove("restart");
        }
        Ok(policy)
    }

    /// Removes the key `name`, which is a command line or a list, and returns its words.
    fn command(&mut self, name: &str) -> Result<Option<Vec<String>>, String> {
        match self.take(name) {
            (_, None | Some(Value::Null)) => Ok(None),
            (key, Some(Value::String(line))) => {
                // Compose has no comments in commands, so hide each `#` from shlex.
                let words = shlex::split(&line.replace('#', "\0"));
                let words =
                    words.ok_or_else(|| format!("{key}: {} has an unclosed quote", quote(line)))?;
                Ok(Some(
                    words.iter().map(|word| word.replace('\0', "#")).collect(),
                ))
            }
            // Docker reads `[""]` as an empty list.
            (key, words) => {
                texts(&key, words).map(|words| Some(if words == [""] { Vec::new() } else { words }))
            }
        }
    }

    /// Returns the stop signal, without `SIG`. One that a role cannot have is left unread.
    fn stop_signal(&mut self) -> Option<String> {
        let name = self
            .rest
            .get("stop_signal")?
            .as_str()?
            .trim_start_matches("SIG");
        let known = ["TERM", "INT", "QUIT", "USR1", "USR2"];
        let name = known.into_iter().find(|known| *known == name)?;
        self.rest.remove("stop_signal").map(|_| name.to_owned())
    }

    /// Returns the names by which other services reach this one. The first is its host name.
    /// Also returns its fixed IP addresses.
    fn hostnames(&mut self, service: &str) -> Result<(Vec<String>, Vec<String>), String> {
        let mut names = Vec::from_iter(self.text("hostname")?);
        let mut addresses = Vec::new();
        names.push(service.to_owned());
        names.extend(self.text("container_name")?);
        for (key, mut options) in self.named("networks")?.into_values() {
            let aliases = texts(&key, options.remove("aliases"))?;
            addresses.extend(text(&key, options.remove("ipv4_address"))?);
            self.project.import.ignore_rest(&key, &options);
            // Every node can reach every other, so a network without aliases has no effect.
            if aliases.is_empty() {
                self.project.import.ignored.push(key);
            }
            names.extend(aliases);
        }
        if names.len() + addresses.len() > HOSTS_MAX {
            let key = &self.prefix;
            return Err(format!(
                "{key}.networks: the limit is {HOSTS_MAX} names and addresses"
            ));
        }
        Ok((names, addresses))
    }

    /// Returns the variables in the files that `env_file` lists.
    fn env_files(&mut self) -> Result<BTreeMap<String, String>, String> {
        let (key, files) = self.take("env_file");
        let mut env = BTreeMap::new();
        for mut file in list(files) {
            // An entry is a path, or a mapping with `path` and options.
            let mut is_required = true;
            let mut format = None;
            if let Value::Object(mut options) = file {
                is_required = options
                    .remove("required")
                    .is_none_or(|required| required != "false");
                format = text(&key, options.remove("format"))?;
                file = options.remove("path").unwrap_or_default();
                self.project.import.ignore_rest(&key, &options);
            }

            let path = self
                .project
                .directory
                .join(text(&key, Some(file))?.unwrap_or_default());
            if let Some(other) = format.as_deref().filter(|format| *format != "raw") {
                return Err(format!(
                    "{key}: the only format is raw, got {}",
                    quote(other)
                ));
            }
            if is_required || path.exists() {
                let read = self
                    .project
                    .variables
                    .read_file(&path, format.is_some(), &mut env);
                read.map_err(|problem| format!("{key}: {problem}"))?;
            }
        }
        Ok(env)
    }

    /// Returns the variables of `env_file` and of `environment`, which takes precedence.
    fn environment(&mut self) -> Result<BTreeMap<String, String>, String> {
        let mut env = self.env_files()?;

        // `environment` is a mapping, or a list of `NAME=VALUE` and `NAME`.
        let (key, entries) = self.take("environment");
        let entries = match entries {
            Some(Value::Array(_)) => Map::from_iter(texts(&key, entries)?.iter().map(|entry| {
                let pair = entry.split_once('=');
                pair.map_or((entry.clone(), Value::Null), |(name, value)| {
                    (name.into(), value.into())
                })
            })),
            entries => mapping(&key, entries)?,
        };
        for (name, value) in entries {
            let value = text(&format!("{key}.{name}"), Some(value))?;
            // A name without a value takes the project's variable, and is unset if there is none.
            match value.or_else(|| self.project.variables.get(&name)) {
                Some(value) => env.insert(name, value),
                None => env.remove(&name),
            };
        }
        Ok(env)
    }

    /// Returns the health check in Docker's list form, which starts with `CMD`, `CMD-SHELL` or
    /// `NONE`. The list is empty if the service has no check of its own.
    fn health_test(&mut self) -> Result<Vec<String>, String> {
        let (key, options) = self.take("healthcheck");
        let mut options = mapping(&key, options)?;
        let is_disabled = options
            .remove("disable")
            .is_some_and(|disable| disable == "true");
        let is_line = options.get("test").is_some_and(Value::is_string);
        let mut words = texts(&format!("{key}.test"), options.remove("test"))?;
        self.project.import.ignore_rest(&key, &options);
        if is_disabled {
            words.insert(0, "NONE".to_owned());
        } else if is_line {
            words.insert(0, "CMD-SHELL".to_owned());
        }
        match words.first().map(String::as_str) {
            None | Some("CMD" | "CMD-SHELL" | "NONE") => Ok(words),
            Some(other) => Err(format!(
                "{key}.test: must start with CMD, CMD-SHELL or NONE, got {}",
                quote(other)
            )),
        }
    }

    fn dependencies(&mut self) -> Result<BTreeMap<String, Condition>, String> {
        let mut dependencies = BTreeMap::new();
        for (name, (key, mut options)) in self.named("depends_on")? {
            let condition = match text(&key, options.remove("condition"))?.as_deref() {
                None | Some("service_started") => Condition::Started,
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                Some(other) => return Err(format!("{key}: unknown condition {}", quote(other))),
            };
            self.project.import.ignore_rest(&key, &options);
            dependencies.insert(name, condition);
        }
        Ok(dependencies)
    }

    /// Returns the container's side of each TCP port in the list `name`, or the first of a range.
    fn ports(&mut self, name: &str) -> Result<Vec<Port>, String> {
        let (key, entries) = self.take(name);
        let mut ports = Vec::new();
        for entry in list(entries) {
            // An entry is a string, or a mapping with `target`, `published` and `protocol`.
            let short = entry
                .get("target")
                .unwrap_or(&entry)
                .as_str()
                .unwrap_or_default();
            if short.ends_with("/udp")
                || entry
                    .get("protocol")
                    .is_some_and(|protocol| protocol == "udp")
            {
                continue;
            }

            let number = |field: &str| field.split(['-', '/']).next()?.parse::<u16>().ok();
            // The short syntax is `[[IP:]HOST_PORT:]CONTAINER_PORT[/PROTOCOL]`.
            let mut fields = short.rsplit(':');
            let invalid = || format!("{key}: {} is not a port", quote(entry.clone()));
            let in_container = fields.next().and_then(number).ok_or_else(invalid)?;
            let on_host = entry["published"].as_str().or(fields.next());
            let on_host = on_host.and_then(number).filter(|port| *port != 0);

            ports.push(Port {
                number: in_container,
                on_host,
                exposure: match on_host {
                    _ if name == "expose" => Exposure::Exposed,
                    Some(_) => Exposure::Fixed,
                    None => Exposure::Published,
                },
            });
        }
        Ok(ports)
    }

    /// Returns everything that the service mounts: `tmpfs`, `volumes`, `configs` and `secrets`.
    fn attachments(&mut self) -> Result<Vec<Attachment>, String> {
        let (key, paths) = self.take("tmpfs");
        let mut all = Vec::from_iter(
            texts(&key, paths)?
                .iter()
                .map(|path| Attachment::tmpfs(path)),
        );
        let (key, entries) = self.take("volumes");
        for entry in list(entries) {
            let Project {
                directory, import, ..
            } = &mut *self.project;
            all.extend(Attachment::read(&key, entry, directory, import)?);
        }
        // `index` selects the definitions in `Project::files`, and relative targets start at
        // `base`.
        for (index, name, base) in [(0, "configs", "/"), (1, "secrets", "/run/secrets")] {
            let (key, entries) = self.take(name);
            let project = &mut *self.project;
            for entry in list(entries) {
                let defined = &project.files[index];
                let import = &mut project.import;
                let granted =
                    Attachment::grant(&key, entry, defined, base, project.directory, import)?;
                all.extend(granted);
            }
        }
        Ok(all)
    }
}

/// The entries of a YAML mapping.
type Options = Map<String, Value>;
