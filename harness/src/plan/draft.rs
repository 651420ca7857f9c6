//! The draft of a plan: the settings from flags and plan files, before they are validated.

use super::backends::SandboxSetting;
use super::clients::{Measurable, NO_WORKLOAD};
use super::faults::{FaultSource, Pacing};
use super::injection::{ExcludedFaults, SpanRange};
use super::scenario::ScenarioDraft;
use super::themes::{THEMES, built_in_themes};
use crate::config::alias::{Alias, HiddenKeys, Spellings};
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::level::{LevelParser, RequestedLevels};
use crate::config::span::Span;
use crate::custom::Definition;
use crate::maelstrom;
use crate::target::system::{Description, External};
use clap::Args;
use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::{ClusterModel, Demand, Episode, ScheduledFault, Theme, Topology};
use ordeal_nemesis::network::TcpBackoff;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::declared_names;
use ordeal_workloads::Mix;
use ordeal_workloads::mix::KeyLifetimes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The built-in theme whose rounds are generated during the run. It steers elections, and each of
/// its steps depends on the result of the previous election.
const GENERATED_THEME: &str = "terms";

// Keys that were renamed. Each alias has the old name, which stored plans still use, and the new
// one.
pub(super) const LONG_TIMEOUT_CLIENTS: Alias = Alias::new("patient", "long_timeout_clients");
pub(super) const FULL_READ: Alias = Alias::new("whole_read_timeout", "full_read_timeout");
/// The keys that a plan file may have, but that error messages must not suggest.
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
    /// Faults to inject: names from `ordeal list nemeses` or `ordeal list themes`, such as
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
    /// Time that workers run before the first fault [default: 1s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) warm_up: Option<Span>,
    /// Limit on the total request rate, in operations per second [default: 20 per standard worker,
    /// 4 per long-timeout worker, 10 per reader, and more in bursts; less for a slow system]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) rate: Option<u32>,
    /// Number of standard workers. If set, long-timeout workers and readers default to 0 [default:
    /// 10]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    pub(crate) concurrency: Option<u32>,
    /// Number of additional workers with six times the request timeout [default: 5 per node]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = count)]
    #[serde(rename(serialize = "patient"))]
    pub(crate) long_timeout_clients: Option<u32>,
    /// Number of additional workers that only read, with a quarter of the request timeout [default:
    /// 1 per node, or 4 for episodes, if the workload has reads]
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
    /// fsync of that directory (strict) [default: journalled; strict with random faults, for
    /// the bundled node and for a target with detects_corruption]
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
    /// The fault classes that were left out when the faults were generated, each with the reason.
    #[arg(skip)]
    #[serde(rename(serialize = "left_out"))]
    pub(crate) excluded_faults: Option<ExcludedFaults>,
    /// Whether the release that generated the schedule added admin commands between its faults.
    #[arg(skip)]
    #[serde(rename(serialize = "orders_between"))]
    pub(crate) admin_commands: Option<bool>,
    /// The timeout of requests that read all data, such as the final reads.
    #[arg(skip)]
    #[serde(rename(serialize = "whole_read_timeout"))]
    pub(crate) full_read_timeout: Option<Span>,
    /// The client settings that the run should derive from the speed of its warm-up.
    #[arg(skip)]
    pub(crate) measure: Option<BTreeSet<Measurable>>,
    /// The request rate that an earlier run derived from its warm-up.
    #[arg(skip)]
    pub(crate) measured_rate: Option<u32>,
    /// The rule for when workers stop writing a key and create a new one.
    #[arg(skip)]
    pub(crate) key_lifetimes: Option<KeyLifetimes>,
    /// Whether a fault that takes out the leader lasts until there is a new one.
    #[arg(skip)]
    pub(crate) await_elections: Option<bool>,
    /// Whether a fault after a fault-free interval waits until the cluster has recovered.
    #[arg(skip)]
    pub(crate) await_recovery: Option<bool>,
    /// Whether each replica is made the leader and read from, before the final reads.
    #[arg(skip)]
    pub(crate) rotate_leaders: Option<bool>,
    /// Whether all nodes are killed and restarted before the final reads.
    #[arg(skip)]
    pub(crate) final_restart: Option<bool>,
    /// An explicit fault schedule. If absent, one is generated.
    #[arg(skip)]
    pub(crate) fault: Option<Vec<ScheduledFault<String>>>,
    /// A script that replaces the schedule.
    #[serde(skip_serializing)]
    #[arg(skip)]
    pub(crate) scenario: Option<ScenarioDraft>,
    /// Episodes that replace the schedule. Each plays several rounds of one theme.
    #[arg(skip)]
    pub(crate) episode: Option<Vec<Episode>>,
    /// The user's own themes, which are dangerous situations for episodes to repeat. `nemesis` may
    /// name them, and `mixed` includes them.
    #[arg(skip)]
    pub(crate) theme: Option<Vec<Theme>>,
    /// Whether the episodes repeat until `time` is up. Otherwise `time` is only a limit.
    #[arg(skip)]
    pub(crate) fills_time: Option<bool>,
    /// Whether the run can pass only if the data nodes have changed their leader.
    #[arg(skip)]
    pub(crate) must_fail_over: Option<bool>,
    /// The partitions under which the target promises to keep serving.
    #[arg(skip)]
    pub(crate) availability: Option<Demand>,
    /// The themes that got no episode, each with the reason.
    #[arg(skip)]
    pub(crate) omitted_themes: Option<BTreeMap<String, String>>,
    /// The workloads and weights of the `mixed` workload.
    #[arg(skip)]
    pub(crate) mix: Option<Mix>,
    /// The user's own workload.
    #[arg(skip)]
    pub(crate) custom: Option<Definition>,
    #[arg(skip)]
    pub(crate) maelstrom: Option<maelstrom::Settings>,
    /// The consistency levels and the permitted losses that the run is checked for.
    #[arg(skip)]
    pub(crate) guarantees: Option<Guarantees>,
    /// Values for the options that the target declares.
    #[arg(skip)]
    pub(crate) options: Option<BTreeMap<String, String>>,
    /// The contents of the target's `target.toml`, if it has one.
    #[arg(skip)]
    pub(crate) system: Option<Description>,
    /// The names, old or new, under which the user wrote the renamed keys, for error messages.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) spellings: Spellings,
    /// Whether flags changed the target, the options or the workload for which a stored plan
    /// recorded its guarantees.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) has_outdated_guarantees: bool,
}

impl Draft {
    // Changing a draft.

    /// Returns this draft with its unset fields taken from `other`.
    #[must_use]
    pub(crate) fn or(mut self, mut other: Draft) -> Draft {
        // The guarantees in a stored plan hold only for the target, the options and the workload of
        // its run. If this draft changes one of those, they must be determined again. Only a stored
        // plan is expected to have a `format`.
        let is_changed = self.target.is_some() || self.options.is_some() || self.workload.is_some();
        let is_stored = other.format.is_some();
        let has_outdated_guarantees = is_changed && is_stored && other.guarantees.is_some();
        if has_outdated_guarantees {
            other.guarantees = None;
        }
        self.clear_dependent_keys(&mut other);

        // Options are merged one by one, unless those of `other` belong to another target.
        let is_same_target = self.target.is_none() || self.target == other.target;
        if is_same_target && let Some(options) = &mut self.options {
            for (name, value) in other.options.take().unwrap_or_default() {
                options.entry(name).or_insert(value);
            }
        }

        // Merging two JSON objects overrides every field without listing the fields here. JSON
        // would lose the line numbers of steps and the spellings of keys, so those are carried over
        // separately.
        let scenario = self.scenario.take().or(other.scenario.take());
        let system = self.system.take().or(other.system.take());
        let mut overrides = self.to_json();
        overrides.retain(|_, value| !value.is_null());

        let mut spellings = Spellings::default();
        for alias in HIDDEN_KEYS.aliases {
            // Each renamed key keeps the spelling of the draft that supplies its value. A draft is
            // serialized with the old names, so the lookup uses those.
            let is_overridden = overrides.contains_key(alias.old);
            let source = if is_overridden { &self } else { &other };
            spellings.insert(source.spellings.name(*alias));
        }

        let mut merged = other.to_json();
        merged.extend(overrides);
        let merged = serde_json::from_value(Value::Object(merged));
        Draft {
            scenario,
            system,
            spellings,
            has_outdated_guarantees,
            ..merged.expect("the keys of two drafts form a valid draft")
        }
    }

    /// Clears the keys of `other` that depend on a key that this draft overrides.
    fn clear_dependent_keys(&self, other: &mut Draft) {
        if self.target.is_some() {
            other.system = None;
        }
        if self.workload.is_some() {
            other.mix = None;
            other.custom = None;
        }
        if self.concurrency.is_some() {
            other.long_timeout_clients = None;
            other.readers = None;
        }
        if let Some(measure) = &mut other.measure {
            let unset = self.unset_pace();
            measure.retain(|setting| unset.contains(setting));
        }
    }

    fn to_json(&self) -> Map<String, Value> {
        match serde_json::to_value(self) {
            Ok(Value::Object(table)) => table,
            other => unreachable!("a draft serializes to a JSON object, got {other:?}"),
        }
    }

    /// Sets `long_timeout_clients` from its old flag, `--patient`, and records that spelling so
    /// that error messages use it.
    pub(crate) fn set_from_old_flag(&mut self, long_timeout_clients: u32) {
        self.long_timeout_clients = Some(long_timeout_clients);
        self.spellings.insert(LONG_TIMEOUT_CLIENTS.old);
    }

    /// Gives the [`GENERATED_THEME`] about half of the run, unless these flags or the plan `file`
    /// choose the faults or redefine that theme. A campaign that searches many seeds uses this,
    /// because the other themes find little more when they are repeated.
    pub(crate) fn favor_generated_rounds(&mut self, file: &Draft) {
        let own = self.theme.as_ref().or(file.theme.as_ref());
        let mut themes = own.cloned().unwrap_or_default();
        let is_generated = |theme: &Theme| theme.name == GENERATED_THEME;
        let is_replaced = themes.iter().any(is_generated);
        if is_replaced || !self.has_default_faults() || !file.has_default_faults() {
            return;
        }

        let built_in = built_in_themes().into_iter().find(is_generated);
        themes.extend(built_in.map(Theme::extended));
        self.theme = Some(themes);
    }

    // The faults that the plan will have.

    /// Returns true if the draft has a schedule, a scenario or episodes.
    pub(super) fn lists_faults(&self) -> bool {
        self.fault.is_some() || self.scenario.is_some() || self.episode.is_some()
    }

    /// Returns true if the draft leaves the choice of its faults to the default themes.
    pub(super) fn has_default_faults(&self) -> bool {
        let nemesis = self.nemesis.as_deref();
        let is_mixed = nemesis.is_none_or(|name| name == Nemesis::Mixed.name());
        let has_custom_timing = self.fault_duration.is_some() || self.fault_interval.is_some();
        is_mixed && !has_custom_timing && !self.lists_faults()
    }

    /// Returns true if the plan will consist of episodes.
    pub(super) fn has_episodes(&self, model: &ClusterModel) -> bool {
        if self.lists_faults() {
            return self.episode.as_ref().is_some_and(|list| !list.is_empty());
        }

        // A default run has episodes, unless its cluster is external and has no commands to kill,
        // pause or partition nodes. Such a cluster gets only the faults that its target declares.
        let mut external = self.system.iter().flat_map(|system| &system.external);
        if self.has_default_faults() && external.all(External::has_commands) {
            return true;
        }

        // Otherwise the nemesis must name a theme. If a declared fault has the same name as a
        // theme, the name means the fault.
        let own = self.theme.iter().flatten().map(|theme| theme.name.as_str());
        let themes = Vec::from_iter(own.chain(THEMES.iter().map(|(name, _)| *name)));
        let is_theme = |name| themes.contains(&name) && !declared_names(model).contains(&name);
        let names = self.nemesis.iter().flat_map(|list| list.split(','));
        names.map(str::trim).any(is_theme)
    }

    pub(super) fn fault_source(&self) -> FaultSource {
        match self.scenario {
            Some(_) => FaultSource::Script,
            None => FaultSource::Nemesis,
        }
    }

    pub(super) fn pacing(&self, model: &ClusterModel) -> Pacing {
        if self.scenario.is_some() {
            Pacing::Steps
        } else if self.has_episodes(model) {
            Pacing::Rounds
        } else {
            Pacing::Clock
        }
    }

    // The other settings.

    /// Returns the model of the draft's cluster if it has `nodes` nodes.
    pub(super) fn model(&self, nodes: u16) -> ClusterModel {
        match &self.system {
            Some(system) => system.model(nodes),
            None => ClusterModel::new(Topology::uniform(nodes)),
        }
    }

    pub(super) fn has_workload(&self) -> bool {
        self.workload.as_deref() != Some(NO_WORKLOAD)
    }

    /// Returns true if the target's own test commands replace the workload.
    pub(super) fn has_test_commands(&self) -> bool {
        self.system
            .as_ref()
            .is_some_and(|system| system.test_commands)
    }

    /// Returns true if the draft is a stored plan, which must repeat the requests of its run.
    pub(super) fn has_stored_workload(&self) -> bool {
        self.format.is_some() && self.workload.is_some()
    }

    /// Returns the length of the warm-up. With `--crash-first-start` it defaults to 0, because the
    /// crash must come while the installation is still new.
    pub(super) fn warm_up(&self) -> Span {
        let crashes_first_start = self.crash_first_start == Some(true);
        let default_s = if crashes_first_start { 0 } else { 1 };
        self.warm_up.unwrap_or(Span::from_secs(default_s))
    }

    /// Returns the client settings (timeouts, rate and number of workers) for which the draft has
    /// no value, and which a run may therefore derive from its warm-up.
    pub(super) fn unset_pace(&self) -> BTreeSet<Measurable> {
        let any_count = self
            .concurrency
            .or(self.long_timeout_clients)
            .or(self.readers);
        let is_unset = |setting: &Measurable| match setting {
            Measurable::OpTimeout => self.op_timeout.is_none(),
            Measurable::FullReadTimeout => self.full_read_timeout.is_none(),
            Measurable::Rate => self.rate.is_none(),
            Measurable::Clients => any_count.is_none(),
        };
        Measurable::ALL.into_iter().filter(is_unset).collect()
    }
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

/// Parses a number of nodes, clients or requests. The error explains the notations that Jepsen
/// accepts in its place.
fn count(text: &str) -> Result<u32, String> {
    if let Ok(count) = text.parse() {
        return Ok(count);
    }

    // Jepsen's `2n` means two per node. The example in the error assumes its usual five nodes.
    if let Some(Ok(per_node)) = text.strip_suffix('n').map(str::parse::<u16>) {
        let total = 5 * u32::from(per_node);
        Err(format!(
            "expected a total, not a number per node; for 5 nodes, write {total}"
        ))
    } else if text.contains(',') && text.contains(char::is_alphabetic) {
        let names = text.split_terminator(',').count();
        Err(format!(
            "expected a number, not a list of names; write {names}"
        ))
    } else {
        Err("expected a whole number, such as 5".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::plan::{Plan, Variants};
    use crate::target::Targets;
    use crate::tests::plan;

    fn first_plan(campaign: &str) -> Plan {
        let campaign: Campaign = toml::from_str(campaign).unwrap();
        campaign.cases(&Targets::default()).unwrap().remove(0).plan
    }

    #[test]
    fn search_extends_a_default_run_unless_its_faults_are_chosen() {
        let extends = |plan: &Plan| plan.faults.episodes().iter().any(Episode::extends);
        let search = first_plan("budget = '9m'");
        assert!(extends(&search));
        assert!(!extends(&first_plan("budget = '9m'\nnemeses = ['terms']")));
        let stored = Variants::of(&search).with_generated_steps(&[]).unwrap();
        assert!(stored.faults.requires_data_failover());
        assert_eq!(
            stored.faults.episodes(),
            first_plan("seeds = 1").faults.episodes()
        );
    }

    #[test]
    fn search_with_a_set_time_leaves_room_for_its_extension() {
        let rounds = |kind: &str| {
            first_plan(&format!("{kind}\nrun.time = '1m'"))
                .faults
                .rounds()
        };
        assert!(rounds("budget = '9m'") < rounds("seeds = 1"));
    }

    #[test]
    fn generator_is_left_out_with_the_reason() {
        for (text, reason) in [
            ("network = 'iptables'", "--network switch"),
            ("sandbox = 'unprivileged'", "needs namespaces"),
            ("nodes = 2", "fewer than three nodes"),
        ] {
            let omitted = plan(text).unwrap().faults.omitted_themes();
            assert!(omitted[GENERATED_THEME].contains(reason), "{omitted:?}");
        }
    }
}
