//! Reads one service. Each key is removed as it is read, and those that remain are ignored.

use super::variables::Variables;
use super::volumes::Attachment;
use super::{FLATTEN, Import, list, mapping, text, texts};
use crate::image;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::Path;

/// The surroundings of a compose file, and the result so far.
pub(super) struct Project<'a> {
    pub(super) name: String,
    pub(super) directory: &'a Path,
    pub(super) variables: Variables,
    pub(super) import: Import,
}

/// The condition of an entry of `depends_on`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// The settings of a service that have a meaning in a role.
#[derive(Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) image: String,
    pub(super) count: u8,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Vec<String>,
    pub(super) user: Option<String>,
    pub(super) workdir: Option<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) hostnames: Vec<String>,
    pub(super) env: BTreeMap<String, String>,
    /// The command, which is empty if it is disabled, or `None` if the image's applies.
    pub(super) health_check: Option<Vec<String>>,
    pub(super) dependencies: BTreeMap<String, Condition>,
    /// The container's side of the TCP ports in `ports`, and then those in `expose`.
    pub(super) ports: Vec<u16>,
    pub(super) is_published: bool,
    /// The port that the image exposes.
    pub(super) image_port: Option<u16>,
    /// Whether the image is known to declare no volume.
    pub(super) lacks_image_volumes: bool,
    pub(super) has_test_commands: bool,
    /// Whether the service has `restart: "no"`, has no ports, and depends on another.
    pub(super) looks_like_job: bool,
    pub(super) attachments: Vec<Attachment>,
}

/// The keys of a service that have not been read yet.
struct Keys<'a, 'b> {
    prefix: String,
    rest: Map<String, Value>,
    project: &'a mut Project<'b>,
}

impl Service {
    /// Reads the service `name`. Returns `None` if `docker compose up` would not start it.
    pub(super) fn read(
        name: String,
        value: Value,
        project: &mut Project<'_>,
    ) -> Result<Option<Self>, String> {
        let prefix = format!("services.{name}");
        let rest = mapping(&prefix, Some(value))?;
        let mut keys = Keys {
            prefix,
            rest,
            project,
        };
        let count = keys.count()?;
        if count == 0 || !list(keys.rest.remove("profiles")).is_empty() {
            keys.project.import.ignored.push(keys.prefix);
            return Ok(None);
        }
        if keys.rest.contains_key("extends") {
            return Err(format!("{}.extends: {FLATTEN}", keys.prefix));
        }
        let built = format!("{}{}-{name}", image::LOCAL, keys.project.name);
        let built = keys.rest.contains_key("build").then_some(built);
        let Some(image) = keys.text("image")?.or(built) else {
            return Err(format!("{}: there is no `image`; add one", keys.prefix));
        };
        let published = keys.ports("ports")?;
        let mut service = Service {
            image: image::locate(&image, keys.project.directory),
            count,
            entrypoint: keys.command("entrypoint")?,
            command: keys.command("command")?.unwrap_or_default(),
            user: keys.text("user")?,
            workdir: keys.text("working_dir")?,
            stop_signal: keys.stop_signal(),
            hostnames: keys.hostnames(&name)?,
            env: keys.environment()?,
            health_check: keys.health_check()?,
            dependencies: keys.dependencies()?,
            is_published: !published.is_empty(),
            ports: [published, keys.ports("expose")?].concat(),
            attachments: keys.attachments()?,
            name,
            ..Service::default()
        };
        service.looks_like_job = keys.rest.get("restart").is_some_and(|it| it == "no")
            && service.ports.is_empty()
            && !service.dependencies.is_empty();
        if service.looks_like_job {
            keys.rest.remove("restart");
        }
        keys.project.import.ignore_rest(&keys.prefix, &keys.rest);
        Ok(Some(service))
    }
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
                    .map(|it| (it, Value::Null)),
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

    fn count(&mut self) -> Result<u8, String> {
        let (key, deploy) = self.take("deploy");
        let mut deploy = mapping(&key, deploy)?;
        let count = text(&key, deploy.remove("replicas"))?.or(self.text("scale")?);
        self.project.import.ignore_rest(&key, &deploy);
        let count = count.as_deref().unwrap_or("1");
        let invalid = |_| format!("{}: {count:?} is not a number of replicas", self.prefix);
        count.parse().map_err(invalid)
    }

    fn command(&mut self, name: &str) -> Result<Option<Vec<String>>, String> {
        match self.take(name) {
            (_, None | Some(Value::Null)) => Ok(None),
            (key, Some(Value::String(line))) => {
                // Compose has no comments in commands.
                let words = shlex::split(&line.replace('#', "\0"));
                let words =
                    words.ok_or_else(|| format!("{key}: {line:?} has an unclosed quote"))?;
                Ok(Some(words.iter().map(|it| it.replace('\0', "#")).collect()))
            }
            (key, words) => texts(&key, words).map(Some),
        }
    }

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
    fn hostnames(&mut self, service: &str) -> Result<Vec<String>, String> {
        let mut names = Vec::from_iter(self.text("hostname")?);
        names.push(service.to_owned());
        names.extend(self.text("container_name")?);
        for (key, mut options) in self.named("networks")?.into_values() {
            let aliases = texts(&key, options.remove("aliases"))?;
            self.project.import.ignore_rest(&key, &options);
            // Every node can reach every other, whatever its networks are.
            self.project
                .import
                .ignored
                .extend((aliases.is_empty()).then_some(key));
            names.extend(aliases);
        }
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        Ok(names)
    }

    fn environment(&mut self) -> Result<BTreeMap<String, String>, String> {
        let ((key, files), mut env) = (self.take("env_file"), BTreeMap::new());
        for mut file in list(files) {
            let mut is_required = true;
            if let Value::Object(mut options) = file {
                is_required = options.remove("required").is_none_or(|it| it != "false");
                file = options.remove("path").unwrap_or_default();
                self.project.import.ignore_rest(&key, &options);
            }
            let path = self
                .project
                .directory
                .join(text(&key, Some(file))?.unwrap_or_default());
            if is_required || path.exists() {
                let entries = self.project.variables.read_file(&path);
                env.extend(entries.map_err(|problem| format!("{key}: {problem}"))?);
            }
        }
        let (key, entries) = self.take("environment");
        let entries = match entries {
            Some(Value::Array(_)) => Map::from_iter(texts(&key, entries)?.iter().map(|entry| {
                let pair = entry.split_once('=');
                pair.map_or((entry.clone(), Value::Null), |(name, it)| {
                    (name.into(), it.into())
                })
            })),
            entries => mapping(&key, entries)?,
        };
        for (name, value) in entries {
            let value = text(&format!("{key}.{name}"), Some(value))?;
            match value.or_else(|| self.project.variables.get(&name)) {
                Some(value) => env.insert(name, value),
                None => env.remove(&name),
            };
        }
        Ok(env)
    }

    fn health_check(&mut self) -> Result<Option<Vec<String>>, String> {
        let (key, options) = self.take("healthcheck");
        let mut options = mapping(&key, options)?;
        let is_disabled = options.remove("disable").is_some_and(|it| it == "true");
        let is_line = options.get("test").is_some_and(Value::is_string);
        let mut words = texts(&format!("{key}.test"), options.remove("test"))?;
        self.project.import.ignore_rest(&key, &options);
        if is_line || is_disabled {
            words.insert(0, if is_disabled { "NONE" } else { "CMD-SHELL" }.to_owned());
        }
        let command = (!words.is_empty()).then(|| health_command(&words));
        command
            .transpose()
            .map_err(|problem| format!("{key}.test: {problem}"))
    }

    fn dependencies(&mut self) -> Result<BTreeMap<String, Condition>, String> {
        let mut dependencies = BTreeMap::new();
        for (name, (key, mut options)) in self.named("depends_on")? {
            let condition = match text(&key, options.remove("condition"))?.as_deref() {
                None | Some("service_started") => Condition::Started,
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                Some(other) => return Err(format!("{key}: unknown condition {other:?}")),
            };
            self.project.import.ignore_rest(&key, &options);
            dependencies.insert(name, condition);
        }
        Ok(dependencies)
    }

    /// Returns the container's side of each TCP port in the list `name`, or the first of a range.
    fn ports(&mut self, name: &str) -> Result<Vec<u16>, String> {
        let ((key, entries), mut ports) = (self.take(name), Vec::new());
        for entry in list(entries) {
            let short = entry
                .get("target")
                .unwrap_or(&entry)
                .as_str()
                .unwrap_or_default();
            if short.ends_with("/udp") || entry.get("protocol").is_some_and(|it| it == "udp") {
                continue;
            }
            let last = short
                .rsplit(':')
                .next()
                .and_then(|it| it.split(['-', '/']).next());
            let port = last.and_then(|it| it.parse::<u16>().ok());
            ports.push(port.ok_or_else(|| format!("{key}: {entry} is not a port"))?);
        }
        Ok(ports)
    }

    fn attachments(&mut self) -> Result<Vec<Attachment>, String> {
        let (key, paths) = self.take("tmpfs");
        let mut all = Vec::from_iter(texts(&key, paths)?.iter().map(|it| Attachment::tmpfs(it)));
        let (key, entries) = self.take("volumes");
        for entry in list(entries) {
            let Project {
                directory, import, ..
            } = &mut *self.project;
            all.extend(Attachment::read(&key, entry, directory, import)?);
        }
        Ok(all)
    }
}

type Options = Map<String, Value>;

/// Returns the command of a health check's `test`, which is empty if the check is disabled.
pub(super) fn health_command(test: &[String]) -> Result<Vec<String>, String> {
    match test
        .split_first()
        .map(|(kind, words)| (kind.as_str(), words))
    {
        None | Some(("NONE", _)) => Ok(Vec::new()),
        Some(("CMD", words)) => Ok(words.to_vec()),
        Some(("CMD-SHELL", words)) => Ok(vec!["/bin/sh".into(), "-c".into(), words.join(" ")]),
        Some((other, _)) => Err(format!(
            "must start with CMD, CMD-SHELL or NONE, got {other:?}"
        )),
    }
}
