//! The draft of a plan: the settings from flags and plan files, before they are validated.

use super::PlanError;
use super::count::count;
use super::pace::Measurable;
use super::sandbox::SandboxSetting;
use super::scenario::ScenarioDraft;
use super::schedule::ExcludedFaults;
use super::timing::SpanRange;
use crate::config::alias::{Alias, HiddenKeys, Spellings};
use crate::config::capacity::Capacity;
use crate::config::file_kind::FileKind;
use crate::config::guarantees::Guarantees;
use crate::config::level::{LevelParser, RequestedLevels};
use crate::config::span::Span;
use crate::config::toml_file;
use crate::custom::Definition;
use crate::maelstrom;
use crate::output::printable;
use crate::target::system::Description;
use clap::Args;
use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::ScheduledFault;
use ordeal_nemesis::internal::{Demand, Episode, Theme};
use ordeal_nemesis::network::TcpBackoff;
use ordeal_workloads::Mix;
use ordeal_workloads::mix::KeyLifetimes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The size limit of a plan file. It fits a day of faults at one per second.
const PLAN_BYTES_MAX: u64 = 16 << 20;

pub(super) const LONG_TIMEOUT_CLIENTS: Alias = Alias::new("patient", "long_timeout_clients");
pub(super) const FULL_READ: Alias = Alias::new("whole_read_timeout", "full_read_timeout");
pub(super) const HIDDEN_KEYS: HiddenKeys = HiddenKeys {
    aliases: &[
        LONG_TIMEOUT_CLIENTS,
        FULL_READ,
        Alias::new("left_out", "excluded_faults"),
        Alias::new("orders_between", "admin_commands"),
    ],
    unlisted: &["network_used", "disk_used"],
};

/// An unvalidated plan in which every setting is optional. Each field is a key of a plan file and,
/// unless it is skipped, a flag of `ordeal run`.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Draft {
    /// System to test: a name from `ordeal list`, or the path of a target.toml or its directory
    /// [default: raft]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) target: Option<String>,
    /// Workload to run: a name from `ordeal list`, or the path of a workload file [default:
    /// a mix of all that the target supports; register with --node-binary]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) workload: Option<String>,
    /// Consistency model or isolation level to check for. It applies to each workload that has
    /// levels of its kind; a list such as sequential,append=read-committed sets several [default:
    /// what the target declares; otherwise the strictest]
    #[arg(long, value_parser = LevelParser)]
    pub(crate) level: Option<RequestedLevels>,
    /// Permit the loss of writes that were acknowledged within this time of a fault or a change of
    /// leader; 0s permits none [default: what the target declares; otherwise 0s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) loss_window: Option<Span>,
    /// Kinds of faults to inject: a nemesis or theme from `ordeal list`, several of them, such as
    /// kill,partition, or the path of a theme file [default: mixed, an episode of each theme]
    #[arg(long, value_name = "NAME")]
    pub(crate) nemesis: Option<String>,
    /// Duration of each fault, such as 5s or 2s..8s. Faults then do not overlap [default: 1s..5s;
    /// a fault that takes out the leader also lasts until there is a new one]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) fault_duration: Option<SpanRange>,
    /// Time from one fault's heal to the next fault, such as 5s or 2s..8s [default: faults start
    /// every 1s..5s, and wait for the cluster to recover unless they overlap]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) fault_interval: Option<SpanRange>,
    /// Number of nodes [default: 5, or the total of the target's roles; for episodes, the seed
    /// selects a size, usually 3]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) nodes: Option<u32>,
    /// Run the nodes in namespaces, or unprivileged: on loopback addresses, without power loss,
    /// file damage and packet loss [default: auto, which uses namespaces if they are allowed]
    #[arg(long, value_name = "KIND")]
    pub(crate) sandbox: Option<SandboxSetting>,
    /// Network backend: auto, iptables (with tc) or switch [default: auto, which uses iptables if
    /// it supports all planned faults]
    #[arg(long, value_name = "NAME")]
    pub(crate) network: Option<String>,
    /// Disk backend: auto, fuse (a simulated disk), seccomp (no power loss or corruption), or a
    /// real ext4 or xfs on a loop device, which needs root [default: auto, which uses fuse if it is
    /// available]
    #[arg(long, value_name = "NAME")]
    pub(crate) disk: Option<String>,
    /// Capacity of each node's disk, with the fuse, ext4 and xfs backends [default: 4GiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) disk_capacity: Option<Capacity>,
    /// Cut power to all nodes right after the first acknowledged write, instead of waiting for all
    /// nodes and flushing their new installation. With --nemesis crash-points, crash the nodes
    /// during their first start instead
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) crash_first_start: Option<bool>,
    /// Duration of the fault injection phase [default: until the episodes have finished, at most
    /// 20m; for other nemeses 30s, plus 20s for each further group]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) time: Option<Span>,
    /// Time that clients run before the first fault [default: 1s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) warm_up: Option<Span>,
    /// Limit on the total request rate, in operations per second [default: 20 per standard client,
    /// 4 per long-timeout client, 10 per reader, and more in bursts; less for a slow system]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) rate: Option<u32>,
    /// Number of standard clients. If set, long-timeout clients and readers default to 0 [default:
    /// 10]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) concurrency: Option<u32>,
    /// Number of additional clients with six times the request timeout [default: 5 per node]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    #[serde(rename(serialize = "patient"))]
    pub(crate) long_timeout_clients: Option<u32>,
    /// Number of additional clients that only read, with a quarter of the request timeout [default:
    /// 1 per node, or 3 for episodes, if the workload has reads]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) readers: Option<u32>,
    /// Request timeout [default: 1s, or longer if the warm-up shows a slow system]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) op_timeout: Option<Span>,
    /// Time after the last heal within which every node must serve requests [default: 15s, or the
    /// target's restart timeout plus 5s if that is longer]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) recovery_bound: Option<Span>,
    /// Number of rounds that must count in a run that --time or --limit cuts short. With fewer, it
    /// is undecided [default: 4]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) min_rounds: Option<u32>,
    /// Number of operations that must be acknowledged in a run that --time or --limit cuts short.
    /// With fewer, it is undecided [default: 100]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) min_operations: Option<u32>,
    /// Seed for all random choices [default: random]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// End the fault injection phase as soon as a violation is certain, then heal and check as
    /// usual
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) stop_on_violation: Option<bool>,
    /// Enable a seeded defect in the target; repeatable. Unless --workload and --nemesis are set,
    /// also selects ones that expose it
    #[arg(long = "defect", value_name = "NAME")]
    pub(crate) defects: Option<Vec<String>>,
    /// When a directory entry survives a power loss: after any fsync (journalled), or only after an
    /// fsync of that directory (strict) [default: journalled; strict for the bundled node with
    /// random faults]
    #[arg(long, value_parser = one_of::<Directories>(&["journalled", "strict"]))]
    pub(crate) directories: Option<Directories>,
    /// TCP retransmission backoff. bounded limits it to 1s if the kernel allows, or to at most 4s
    /// if a fault lasts over 4 minutes, so that connections survive the fault. kernel keeps the
    /// kernel's backoff, and the delay that it adds after a partition is measured [default:
    /// bounded]
    #[arg(long, value_parser = one_of::<TcpBackoff>(&["bounded", "kernel"]))]
    pub(crate) tcp_backoff: Option<TcpBackoff>,
    /// Allow faults that a correct cluster may not survive: destroying too many disks, or erasing a
    /// node's data while the other nodes may not have a copy
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) unsurvivable: Option<bool>,
    /// Run this executable instead of the bundled node. It gets the same arguments (`node`, then
    /// the flags in `ordeal node --help`) and must serve the same HTTP API
    #[arg(long, value_name = "PATH", value_parser = StringValueParser::new().map(PathBuf::from))]
    pub(crate) node_binary: Option<PathBuf>,
    /// Pass an extra flag to every node; repeatable. Replaces the flags that --defect selects
    #[arg(long = "node-flag", value_name = "FLAG", allow_hyphen_values = true)]
    pub(crate) node_flags: Option<Vec<String>>,
    /// For targets without leader election: promote the most up-to-date node after a majority has
    /// had no contact with the primary for this long [default: never]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) promote_after: Option<Span>,

    // The remaining keys have no flags.
    /// The version of the plan format.
    #[arg(skip)]
    pub(crate) format: Option<u32>,
    /// The backends that an earlier run used. Ignored, because this machine may have different
    /// ones.
    #[serde(rename = "network_used")]
    #[arg(skip)]
    pub(crate) _network_used: Option<String>,
    #[serde(rename = "disk_used")]
    #[arg(skip)]
    pub(crate) _disk_used: Option<String>,
    #[arg(skip)]
    #[serde(rename(serialize = "left_out"))]
    pub(crate) excluded_faults: Option<ExcludedFaults>,
    #[arg(skip)]
    #[serde(rename(serialize = "orders_between"))]
    pub(crate) admin_commands: Option<bool>,
    #[arg(skip)]
    #[serde(rename(serialize = "whole_read_timeout"))]
    pub(crate) full_read_timeout: Option<Span>,
    #[arg(skip)]
    pub(crate) measure: Option<BTreeSet<Measurable>>,
    #[arg(skip)]
    pub(crate) measured_rate: Option<u32>,
    #[arg(skip)]
    pub(crate) key_lifetimes: Option<KeyLifetimes>,
    #[arg(skip)]
    pub(crate) await_elections: Option<bool>,
    #[arg(skip)]
    pub(crate) await_recovery: Option<bool>,
    #[arg(skip)]
    pub(crate) rotate_leaders: Option<bool>,
    #[arg(skip)]
    pub(crate) final_restart: Option<bool>,
    /// An explicit fault schedule. If absent, one is generated.
    #[arg(skip)]
    pub(crate) fault: Option<Vec<ScheduledFault<String>>>,
    /// A script that replaces the schedule.
    #[serde(skip_serializing)]
    #[arg(skip)]
    pub(crate) scenario: Option<ScenarioDraft>,
    /// Episodes that replace the schedule.
    #[arg(skip)]
    pub(crate) episode: Option<Vec<Episode>>,
    /// Themes that `nemesis` may name, and that `mixed` includes.
    #[arg(skip)]
    pub(crate) theme: Option<Vec<Theme>>,
    #[arg(skip)]
    pub(crate) fills_time: Option<bool>,
    #[arg(skip)]
    pub(crate) must_fail_over: Option<bool>,
    #[arg(skip)]
    pub(crate) availability: Option<Demand>,
    #[arg(skip)]
    pub(crate) omitted_themes: Option<BTreeMap<String, String>>,
    #[arg(skip)]
    pub(crate) mix: Option<Mix>,
    #[arg(skip)]
    pub(crate) custom: Option<Definition>,
    #[arg(skip)]
    pub(crate) maelstrom: Option<maelstrom::Settings>,
    #[arg(skip)]
    pub(crate) guarantees: Option<Guarantees>,
    #[arg(skip)]
    pub(crate) options: Option<BTreeMap<String, String>>,
    #[arg(skip)]
    pub(crate) system: Option<Description>,
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) spellings: Spellings,
    /// Whether flags changed the target, the options or the workload for which a stored plan
    /// recorded its guarantees.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) has_outdated_guarantees: bool,
}

// `remote = "Self"` turns the derived code into inherent functions. These two implementations call
// those, so they do not recurse.
impl Serialize for Draft {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Draft::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Draft {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut spellings = Spellings::default();
        let draft = Draft::deserialize(HIDDEN_KEYS.resolve(deserializer, &mut spellings))?;
        Ok(Draft { spellings, ..draft })
    }
}

/// Returns a parser for a flag that accepts one of `names`, spelled as in a plan file.
fn one_of<T>(names: &'static [&'static str]) -> impl TypedValueParser<Value = T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

/// Reads a plan file. If its `target` is a path, that is relative to the file's directory.
///
/// # Errors
/// If the file is unreadable or is not a plan.
pub(crate) fn read(path: &Path) -> Result<Draft, PlanError> {
    let directory = path.parent().unwrap_or(path);
    if !path.exists() && directory.join("target.toml").is_file() {
        return Err(PlanError::Invalid(format!(
            "{0} is a target directory, not a plan; use `ordeal run --target {0}`",
            directory.display()
        )));
    }
    let explain =
        |error: PlanError| error.or_misplaced(path, &[FileKind::Plan, FileKind::Scenario]);
    let text = read_text(path).map_err(explain)?;
    if is_blank(&text) {
        let hint = if path.is_file() {
            "add a key, or omit the file for a default run"
        } else {
            "save it to a file, because a pipe can be read only once"
        };
        let path = printable::path(path);
        return Err(PlanError::Invalid(format!(
            "the plan {path} is empty; {hint}"
        )));
    }
    let mut draft = parse(&text, path).map_err(explain)?;
    if let Some(system) = &mut draft.system {
        let resolved = system.resolve_programs(directory);
        resolved.map_err(|error| PlanError::Invalid(error.to_string()))?;
    } else if let Some(target) = draft
        .target
        .take_if(|name| crate::config::names::is_path(name))
    {
        let system = read_target(&directory.join(target))?;
        draft.target = Some(system.name.clone());
        draft.system = Some(system);
    }
    Ok(draft)
}

/// Reads the target description at `path`.
pub(super) fn read_target(path: &Path) -> Result<Description, PlanError> {
    Description::read(path)
        .map_err(|error| PlanError::Target(error).or_misplaced(path, &[FileKind::Target]))
}

/// Returns true if the TOML document `text` has only comments and white space. Such a file is
/// usually the output of a command that failed.
pub(crate) fn is_blank(text: &str) -> bool {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    lines.all(|line| line.is_empty() || line.starts_with('#'))
}

/// Reads a file of less than [`PLAN_BYTES_MAX`] bytes.
pub(super) fn read_text(path: &Path) -> Result<String, PlanError> {
    let unreadable = |source| PlanError::Unreadable {
        path: path.to_owned(),
        source,
    };
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(unreadable)?;
    file.take(PLAN_BYTES_MAX)
        .read_to_string(&mut text)
        .map_err(unreadable)?;
    if text.len() as u64 == PLAN_BYTES_MAX {
        return Err(unreadable(io::ErrorKind::FileTooLarge.into()));
    }
    Ok(text)
}

/// Parses `text` as a plan. `path` is used in error messages only.
///
/// # Errors
/// If `text` is not a plan.
pub(super) fn parse(text: &str, path: &Path) -> Result<Draft, PlanError> {
    let mut draft: Draft = toml_file::parse(text).map_err(|reason| PlanError::Malformed {
        path: path.to_owned(),
        reason,
    })?;
    if let Some(scenario) = &mut draft.scenario {
        scenario.locate(&path.display().to_string(), text);
    }
    Ok(draft)
}
