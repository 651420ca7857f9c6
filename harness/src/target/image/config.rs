//! An image's configuration: its platform, its layers, and how its process starts.

use super::root;
use nix::sys::signal::Signal;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The number of bytes of `/etc/passwd` and `/etc/group` that are searched.
const ACCOUNTS_BYTES_MAX: u64 = 4 << 20;

/// The configuration document, whose digest identifies the image.
#[derive(Deserialize)]
pub(super) struct Document {
    #[serde(flatten)]
    pub(super) platform: Platform,
    pub(super) config: Option<Config>,
    pub(super) rootfs: Layers,
}

#[derive(Deserialize)]
pub(super) struct Layers {
    /// The digest of each uncompressed layer.
    pub(super) diff_ids: Vec<String>,
}

#[derive(Clone, PartialEq, Deserialize)]
pub(super) struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

impl Platform {
    /// Returns true if this machine is known to have the instructions that the variant requires.
    pub(super) fn has_supported_variant(&self) -> bool {
        match self.variant.as_deref().unwrap_or_default() {
            // These are the baselines of amd64 and arm64, which every such CPU has.
            "" | "v1" | "v8" | "v8.0" => true,
            #[cfg(target_arch = "x86_64")]
            "v2" => is_x86_feature_detected!("sse4.2"),
            #[cfg(target_arch = "x86_64")]
            "v3" => is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi2"),
            #[cfg(target_arch = "x86_64")]
            "v4" => is_x86_feature_detected!("avx512vl") && is_x86_feature_detected!("avx512bw"),
            _ => false,
        }
    }

    /// Checks that this machine can run the image.
    pub(super) fn check(&self) -> io::Result<()> {
        let native = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        let os = &self.os;
        let architecture = &self.architecture;
        if os == "linux" && architecture == native {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "it is for {os}/{architecture}, but this machine is linux/{native}; build or pull it \
             with `--platform linux/{native}`"
        )))
    }
}

/// The instructions of the Dockerfile that apply to a running container.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Config {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) cmd: Option<Vec<String>>,
    pub(super) env: Option<Vec<String>>,
    pub(super) user: Option<String>,
    pub(super) working_dir: Option<String>,
    volumes: Option<BTreeMap<String, IgnoredAny>>,
    exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
    stop_signal: Option<String>,
    healthcheck: Option<HealthCheck>,
    /// The program and the arguments that run a command line.
    pub(crate) shell: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct HealthCheck {
    #[serde(rename = "Test")]
    test: Option<Vec<String>>,
}

impl Config {
    pub(crate) fn volumes(&self) -> impl Iterator<Item = &String> {
        self.volumes.iter().flat_map(BTreeMap::keys)
    }

    /// Returns the test of `HEALTHCHECK`, which starts with `CMD`, `CMD-SHELL` or `NONE`.
    pub(crate) fn health_test(&self) -> &[String] {
        let test = self
            .healthcheck
            .as_ref()
            .and_then(|check| check.test.as_deref());
        test.unwrap_or_default()
    }

    /// Returns the exposed TCP ports.
    pub(crate) fn ports(&self) -> BTreeSet<u16> {
        let ports = self.exposed_ports.iter().flat_map(BTreeMap::keys);
        let tcp = ports.filter_map(|port| port.trim_end_matches("/tcp").parse().ok());
        tcp.collect()
    }

    /// Returns the signal of `STOPSIGNAL`, or SIGTERM.
    pub(super) fn stop_signal(&self) -> Result<Signal, String> {
        let name = self.stop_signal.as_deref().filter(|name| !name.is_empty());
        let name = name.unwrap_or("TERM").to_uppercase();
        let signal = match name.parse::<i32>() {
            Ok(number) => Signal::try_from(number),
            Err(_) => format!("SIG{}", name.trim_start_matches("SIG")).parse(),
        };
        signal.map_err(|_| format!("STOPSIGNAL {name} is not supported; set `stop_signal`"))
    }
}

/// The identity of a container's processes.
pub(super) struct Account {
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) groups: Vec<u32>,
    pub(super) home: String,
}

impl Account {
    /// Looks up `USER[:GROUP]` in the file system at `root`. Both may be names or numbers.
    pub(super) fn find(root: &Path, user: &str) -> io::Result<Self> {
        let (user, group) = user.split_once(':').unwrap_or((user, ""));
        let user = if user.is_empty() { "0" } else { user };

        // The columns of `name:password:uid:gid:comment:home` and `name:password:gid:members`.
        const NAME: usize = 0;
        const ID: usize = 2;
        const PRIMARY_GID: usize = 3;
        const MEMBERS: usize = 3;
        const HOME: usize = 5;

        let users = table(root, "etc/passwd");
        let groups = table(root, "etc/group");
        let is_named = |row: &&Vec<String>, name: &str| row[NAME] == name || row[ID] == name;
        let unknown = |kind: &str, name: &str| {
            io::Error::other(format!(
                "the image has no {kind} {name}; set `user` to a number"
            ))
        };

        // A user or a group that the image does not list must be a number.
        let entry = users.iter().find(|row| is_named(row, user));
        let uid = entry.map_or(user, |row| &row[ID]).parse();
        let gid = match (group, groups.iter().find(|row| is_named(row, group))) {
            ("", _) => entry.map_or("0", |row| &row[PRIMARY_GID]),
            (_, Some(row)) => &row[ID],
            (number, None) => number,
        };

        let is_member = |row: &&Vec<String>| {
            let name = entry.map(|entry| &entry[NAME]);
            // An explicit group replaces the supplementary ones.
            group.is_empty()
                && name.is_some_and(|name| row[MEMBERS].split(',').any(|member| member == name))
        };
        let supplementary = groups.iter().filter(is_member);

        Ok(Account {
            uid: uid.map_err(|_| unknown("user", user))?,
            gid: gid.parse().map_err(|_| unknown("group", gid))?,
            groups: supplementary
                .filter_map(|row| row[ID].parse().ok())
                .collect(),
            home: entry
                .and_then(|row| row.get(HOME))
                .map_or("/", |home| home)
                .to_owned(),
        })
    }
}

/// Returns the rows of the colon-separated file `name` that have at least four fields.
fn table(root: &Path, name: &str) -> Vec<Vec<String>> {
    let mut bytes = Vec::new();
    let path = root::resolve(root, Path::new(name)).ok();
    if let Some(Ok(file)) = path.filter(|path| path.is_file()).map(File::open) {
        // An image without a readable file has only numeric accounts.
        let _ = file.take(ACCOUNTS_BYTES_MAX).read_to_end(&mut bytes);
    }
    let text = String::from_utf8_lossy(&bytes);
    let rows = text
        .lines()
        .map(|line| Vec::from_iter(line.split(':').map(str::to_owned)));
    rows.filter(|row| row.len() >= 4).collect()
}

/// Returns true if containers can have the image's own user ids, which requires root. Otherwise,
/// the run's user namespace maps a single id, which becomes the container's user. The result is the
/// same inside and outside that namespace.
pub(super) fn has_many_ids() -> bool {
    const CAP_SYS_ADMIN: u64 = 1 << 21;
    let read = |name| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    let status = read("status");
    let effective = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let effective = effective.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // The third field of a line of `uid_map` is the number of ids that it maps.
    let is_range = |line: &str| line.split_whitespace().nth(2) != Some("1");
    effective.unwrap_or(0) & CAP_SYS_ADMIN != 0 && read("uid_map").lines().any(is_range)
}
