//! The header that a run prints before it starts: one line for each fact of its plan.

use super::Plan;
use super::backends::{BackendChoices, SandboxSetting};
use super::external::ExternalFaults;
use super::faults::Faults;
use ordeal_checker::render::{counted, grouped};
use ordeal_workloads::WorkloadName;
use std::fmt;

/// The summary of the register workload for a target without compare-and-set.
const REGISTER_WITHOUT_CAS: &str = "reads and unique writes on independent keys";

/// The number of fault classes up to which the header lists each of them.
const LISTED_CLASSES_MAX: usize = 4;

/// The description of a plan, and of the backends that were chosen for it.
pub(super) struct Header<'a> {
    pub(super) plan: &'a Plan,
    pub(super) backends: &'a BackendChoices,
}

impl fmt::Display for Header<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_cluster(f)?;
        self.write_clients(f)?;
        self.write_faults(f)?;
        self.write_run(f)
    }
}

impl Header<'_> {
    fn write_cluster(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = &self.plan.cluster;
        line(f, "target", self.describe_target())?;
        optional_line(f, "roles", cluster.describe_roles())?;
        optional_line(f, "names", self.plan.node_names().legend())?;

        let options = cluster.options.iter();
        let options = Vec::from_iter(options.map(|(key, value)| format!("{key}={value}")));
        optional_line(f, "options", joined(&options, ", "))?;
        if let Some(path) = &cluster.node_binary {
            line(f, "binary", path.display())?;
        }
        optional_line(f, "flags", joined(&cluster.node_flags, " "))?;
        if let Some(defects) = joined(&cluster.defects, ", ") {
            line(f, "DEFECTS", format!("{defects} (violation expected)"))?;
        }
        Ok(())
    }

    fn write_clients(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clients = &self.plan.clients;
        let guarantees = &self.plan.checks.guarantees;
        line(f, "workload", self.describe_workload())?;
        optional_line(f, "levels", guarantees.describe_levels())?;
        optional_line(f, "declared", guarantees.describe_limits())?;
        optional_line(f, "losses", guarantees.describe_loss_window())?;

        if self.plan.capabilities().has_history {
            line(f, "workers", self.describe_workers())?;
            line(
                f,
                "rate",
                format!("up to {} operations/s", grouped(clients.rate)),
            )?;
            line(f, "timeout", format!("{} per request", clients.op_timeout))?;
        }
        Ok(())
    }

    fn write_faults(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plan = self.plan;
        let nemesis = &plan.injection.nemesis;
        match &plan.faults {
            Faults::Schedule(_) => {
                line(
                    f,
                    "nemesis",
                    format!("{nemesis}: {}", self.describe_classes()),
                )?;
            }
            Faults::Episodes(episodes) => {
                let rounds = counted(plan.faults.rounds(), "round");
                let episodes = counted(episodes.list.len(), "episode");
                line(f, "nemesis", format!("{nemesis}: {rounds} in {episodes}"))?;
            }
            Faults::Scenario(scenario) => {
                line(f, "scenario", scenario)?;
                line(f, "summary", &scenario.summary)?;
                line(f, "injects", self.describe_classes())?;
            }
            Faults::Session(_) => line(f, "nemesis", "the steps of this session")?,
        }

        let excluded = plan.injection.excluded_faults.keys();
        let excluded = Vec::from_iter(excluded.map(ToString::to_string));
        if let Some(classes) = joined(&excluded, ", ") {
            line(f, "excluded", format!("{classes} (reasons in plan.toml)"))?;
        }

        let reports_leader = plan.capabilities().reports_leader;
        optional_line(f, "leader", plan.describe_substitute_leader(reports_leader))?;
        if let Some(after) = plan.cluster.promote_after {
            line(
                f,
                "promote",
                format!("after a majority has had no primary for {after}"),
            )?;
        }
        Ok(())
    }

    /// Writes the lines about the phases, the backends and the seed.
    fn write_run(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plan = self.plan;
        let phases = format!(
            "{} warm-up, {}, recovery within {}",
            plan.phases.warm_up,
            self.describe_main_phase(),
            plan.phases.recovery_bound
        );
        line(f, "phases", phases)?;
        if plan.phases.stop_on_violation {
            line(f, "stop", "at the first violation")?;
        }

        match ExternalFaults::of(plan) {
            Some(external) => optional_line(f, "expiry", external.describe_expiry())?,
            None => line(f, "network", self.describe_network())?,
        }
        optional_line(f, "disks", self.backends.disk.clone())?;
        line(f, "seed", plan.seed)
    }

    fn describe_target(&self) -> String {
        let cluster = &self.plan.cluster;
        let target = format!("{}, {}", cluster.target, counted(cluster.nodes, "node"));
        match self.plan.processes() - cluster.nodes {
            0 if cluster.external().is_some() => format!("{target}, external"),
            0 => target,
            spares => format!("{target} and {}", counted(spares, "spare")),
        }
    }

    fn describe_workload(&self) -> String {
        let clients = &self.plan.clients;
        let capabilities = self.plan.capabilities();
        if !clients.has_workload {
            return "none, so consistency is not checked".to_owned();
        }
        if !capabilities.has_history {
            return format!("test commands, up to {} in parallel", clients.concurrency);
        }
        if let Some(custom) = &clients.custom {
            return format!("{}: from a workload file", custom.name);
        }
        if let Some(test) = &clients.maelstrom {
            return test.to_string();
        }

        let workload = clients.workload;
        match &clients.mix {
            Some(mix) => format!("{workload}: {mix}"),
            None if workload == WorkloadName::REGISTER && !capabilities.has_cas => {
                format!("{workload}: {REGISTER_WITHOUT_CAS}")
            }
            // The summary names the strictest level, and so would contradict the `levels` line.
            None if self.plan.checks.guarantees.describe_levels().is_some() => workload.to_string(),
            None => format!("{workload}: {}", workload.summary()),
        }
    }

    fn describe_workers(&self) -> String {
        let clients = &self.plan.clients;
        let counts = [
            (clients.concurrency, "standard"),
            (clients.long_timeout_clients, "long-timeout"),
            (clients.readers, "read-only"),
        ];
        let present = counts.into_iter().filter(|(count, _)| *count > 0);
        let roles = Vec::from_iter(present.map(|(count, role)| format!("{count} {role}")));

        match roles.len() {
            1 => clients.worker_count().to_string(),
            _ => format!("{} ({})", clients.worker_count(), roles.join(", ")),
        }
    }

    /// Describes the planned faults: `3 faults (2 kill, 1 pause)`.
    fn describe_classes(&self) -> String {
        let classes = self.plan.classes();
        let total = counted(classes.values().sum::<usize>(), "fault");
        match classes.len() {
            0 => "no faults".to_owned(),
            1..=LISTED_CLASSES_MAX => {
                let counts = classes
                    .iter()
                    .map(|(class, count)| format!("{count} {class}"));
                format!("{total} ({})", Vec::from_iter(counts).join(", "))
            }
            count => format!("{total} in {count} classes"),
        }
    }

    fn describe_main_phase(&self) -> String {
        let time = self.plan.phases.time;
        let episodes = self.plan.faults.episodes();
        if self.plan.faults.fills_time() {
            return format!("{time} of faults");
        }
        if episodes.is_empty() {
            return format!("the steps (time limit {time})");
        }

        // The first estimate follows the first episode, which measures the system's pace.
        format!("faults at the system's pace (at most {time})")
    }

    fn describe_network(&self) -> String {
        let requested = &self.plan.backends;
        match &self.backends.network {
            Some(chosen) => chosen.clone(),
            None if requested.sandbox == SandboxSetting::Unprivileged => "relay".to_owned(),
            None => requested.network.to_string(),
        }
    }
}

fn line(f: &mut fmt::Formatter<'_>, label: &str, text: impl fmt::Display) -> fmt::Result {
    writeln!(f, "  {label:<9} {text}")
}

fn optional_line(f: &mut fmt::Formatter<'_>, label: &str, text: Option<String>) -> fmt::Result {
    text.map_or(Ok(()), |text| line(f, label, text))
}

/// Joins `items`, or returns `None` if there are none.
fn joined(items: &[String], separator: &str) -> Option<String> {
    (!items.is_empty()).then(|| items.join(separator))
}

#[cfg(test)]
mod tests {
    #[test]
    fn header_has_one_line_per_fact() {
        let system = "[system]\nname = 'kv'\nworkloads = ['register']\nport = 80\n\
                      command = ['kv']\noptions.reads.values = ['local', 'primary']\n\
                      client = { command = ['c'], unsupported = ['cas'] }";
        let plans = [
            "workload = 'register'\nnemesis = 'swarm'",
            "[[episode]]\ntheme = 'a'\nround = [{ steps = ['inject kill n1', 'wait 30s'] }]",
            "defects = ['ack_on_append']\nconcurrency = 3\npromote_after = '2s'",
            "workload = 'register'\nstop_on_violation = true\n[scenario]\nname = 'x'\n\
             summary = 'clients run without faults'\nstep = [{ wait = '1s' }]",
            &format!("nemesis = 'isolate-leader'\noptions.reads = 'primary'\n{system}"),
            &format!("nemesis = 'swarm'\n{system}"),
            &format!(
                "[scenario]\nname = 'x'\nsummary = 'y'\n\
                 step = ['expect leader within 1s']\n{system}"
            ),
        ];
        let headers = plans.map(|text| {
            let plan = crate::tests::plan(text).unwrap();
            let backends = crate::plan::BackendChoices::default();
            super::super::ResolvedPlan { plan, backends }.to_string()
        });
        insta::assert_snapshot!(headers.join("\n"));
    }

    #[test]
    fn scenario_is_described_by_what_it_states() {
        for (key, exit) in [("", None), ("exit = 0", Some(0))] {
            let steps = "['inject pause n1', 'heal all']";
            let text = format!("[scenario]; name = 'x'; summary = 'y'; step = {steps}; {key}");
            let plan = crate::tests::plan(&text).unwrap();
            assert_eq!(plan.faults.expected_exit(), exit);
        }
    }
}
