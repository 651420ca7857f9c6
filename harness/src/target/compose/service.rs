//! A service of a compose file, with the facts about its image and its place among the others.

use super::settings::Settings;
use super::volumes::Attachment;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The condition of an entry of `depends_on`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// The purpose of a service.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Kind {
    #[default]
    Server,
    /// Its command ends.
    Job,
    /// It uses or observes the servers, and is not part of the system.
    Client,
}

/// How a port is declared, from the weakest evidence that clients use it to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exposure {
    /// A setting or a health check names it.
    Setting,
    /// The image has it in `EXPOSE`.
    Image,
    /// It is in the service's `expose`.
    Exposed,
    /// It is in `ports`, and Docker chooses the port on the host.
    Published,
    /// It is in `ports`, with a fixed port on the host.
    Fixed,
}

/// A TCP port of a container.
#[derive(Clone, Copy)]
pub(super) struct Port {
    pub(super) number: u16,
    /// The port on which it is published.
    pub(super) on_host: Option<u16>,
    pub(super) exposure: Exposure,
}

impl Port {
    pub(super) fn new(number: u16, exposure: Exposure) -> Self {
        Port {
            number,
            on_host: None,
            exposure,
        }
    }

    /// Returns true if it is in `ports` or `expose`.
    pub(super) fn is_declared(self) -> bool {
        self.exposure >= Exposure::Exposed
    }
}

/// A service. The fields up to `settings` come from the compose file, the next four from the image,
/// and the rest from comparing the services.
#[derive(Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) image: String,
    pub(super) build: Option<Value>,
    /// The number of containers.
    pub(super) count: u32,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) user: Option<String>,
    pub(super) workdir: Option<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) restart: Option<String>,
    pub(super) hostnames: Vec<String>,
    pub(super) fixed_addresses: Vec<String>,
    /// Other services, each with the name by which this one reaches it.
    pub(super) links: Vec<(String, String)>,
    pub(super) env: BTreeMap<String, String>,
    /// The `test` of its own health check, or else of the image's. It starts with `CMD`,
    /// `CMD-SHELL` or `NONE`.
    pub(super) health_test: Vec<String>,
    pub(super) dependencies: BTreeMap<String, Condition>,
    /// The entries of `ports`, and then those of `expose`.
    pub(super) ports: Vec<Port>,
    /// The mounted volumes, files and directories.
    pub(super) attachments: Vec<Attachment>,
    /// The flags, variables and lines of configuration files, by which services are compared.
    pub(super) settings: Settings,
    /// The ports that the image exposes, if it is available.
    pub(super) image_ports: Option<BTreeSet<u16>>,
    /// The image's `SHELL`.
    pub(super) shell: Option<Vec<String>>,
    /// Whether the image is known to declare no volume.
    pub(super) lacks_image_volumes: bool,
    /// Whether it has Antithesis test commands, which take the place of a client.
    pub(super) has_test_commands: bool,
    /// The image by which it is compared. Services with equal `build` keys have the same origin.
    pub(super) origin: String,
    /// The other services whose host names occur in its settings.
    pub(super) mentions: BTreeSet<String>,
    /// The services that it depends on, also indirectly.
    pub(super) ancestors: BTreeSet<String>,
    pub(super) kind: Kind,
}

impl Service {
    /// Returns the words of `entrypoint` and `command`.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &String> {
        self.entrypoint.iter().chain(&self.command).flatten()
    }

    /// Returns the mounted shell script that is its whole command, if there is one.
    pub(super) fn script(&self) -> Option<String> {
        let [path] = &self.settings.last_command[..] else {
            return None;
        };
        if !path.ends_with(".sh") {
            return None;
        }
        self.attachments
            .iter()
            .find_map(|mount| mount.contents(path))
    }

    /// Returns true unless it runs the image's default command.
    pub(super) fn has_command(&self) -> bool {
        self.entrypoint.is_some() || self.command.is_some()
    }

    /// Returns true if `host` is one of its names or addresses, possibly with a domain.
    pub(super) fn has_host(&self, host: &str) -> bool {
        let is_named = |name: &String| {
            let rest = host.strip_prefix(name.as_str());
            rest.is_some_and(|rest| {
                // A domain needs two labels: `db.example.com` names `db`, but `db.conf` does not.
                rest.is_empty() || rest.starts_with('.') && rest.rfind('.') > Some(0)
            })
        };
        self.hostnames
            .iter()
            .chain(&self.fixed_addresses)
            .any(is_named)
    }

    pub(super) fn depends_on(&self, other: &Service) -> bool {
        self.dependencies.contains_key(&other.name)
    }

    /// Returns true if it depends on `other`, or names it in a setting.
    pub(super) fn uses(&self, other: &Service) -> bool {
        self.depends_on(other) || self.mentions.contains(&other.name)
    }

    /// Returns true if `other` runs the same program from the same image.
    pub(super) fn is_like(&self, other: &Service) -> bool {
        self.origin == other.origin && self.settings.runs_same_program(&other.settings)
    }

    /// Returns the command of the health check, which is empty if there is none.
    pub(super) fn health_command(&self) -> Vec<String> {
        match self.health_test.split_first() {
            Some((kind, words)) if kind == "CMD" => words.to_vec(),
            Some((kind, words)) if kind == "CMD-SHELL" => {
                let shell = self.shell.clone().filter(|shell| !shell.is_empty());
                let shell = shell.unwrap_or_else(|| vec!["/bin/sh".into(), "-c".into()]);
                [shell, vec![words.join(" ")]].concat()
            }
            _ => Vec::new(),
        }
    }
}
