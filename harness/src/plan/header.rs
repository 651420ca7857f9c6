//! The header that a run prints before it starts: one line for each fact of its plan.

use super::{BackendChoices, Plan, SandboxSetting};
use ordeal_checker::render::{counted, grouped};
use ordeal_workloads::WorkloadName;
use std::fmt;

/// The summary of the register workload for a target without compare-and-set.
const REGISTER_WITHOUT_CAS: &str = "reads and unique writes on independent keys";
/// The number of fault classes up to which the header lists each of them.
const LISTED_CLASSES_MAX: usize = 4;

impl Plan {
    /// Returns the label of each header line, and its text if the plan has that line.
    fn header(&self, backends: &BackendChoices) -> Vec<(&'static str, Option<String>)> {
        let list = |items: &[String], separator| (!items.is_empty()).then(|| items.join(separator));
        let options = self.options.iter();
        let options: Vec<_> = options
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        let excluded: Vec<_> = self
            .excluded_faults
            .keys()
            .map(ToString::to_string)
            .collect();
        let excluded = list(&excluded, ", ").map(|all| format!("{all} (reasons in plan.toml)"));
        let defects = list(&self.defects, ", ").map(|all| format!("{all} (violation expected)"));
        let promotion = |after| format!("after a majority has had no primary for {after}");
        let stop = || "at the first violation".to_owned();
        let capabilities = self.capabilities();
        let of_clients = |text| capabilities.has_history.then_some(text);
        let binary = self.node_binary.as_ref();
        let network = backends.network.clone();
        let network = network.or_else(|| match self.sandbox {
            SandboxSetting::Unprivileged => Some("relay".to_owned()),
            _ => Some(self.network.to_string()),
        });
        let phases = format!(
            "{} warm-up, {}, recovery within {}",
            self.warm_up,
            self.describe_time(),
            self.recovery_bound
        );
        vec![
            ("target", Some(self.describe_cluster())),
            ("roles", self.describe_roles()),
            ("names", self.node_names().legend()),
            ("options", list(&options, ", ")),
            ("binary", binary.map(|path| path.display().to_string())),
            ("flags", list(&self.node_flags, " ")),
            ("DEFECTS", defects),
            ("workload", Some(self.describe_workload())),
            ("levels", self.guarantees.describe_levels()),
            ("losses", self.guarantees.describe_loss_window()),
            ("clients", of_clients(self.describe_workers())),
            (
                "rate",
                of_clients(format!("up to {} operations/s", grouped(self.rate))),
            ),
            (
                "timeout",
                of_clients(format!("{} per request", self.op_timeout)),
            ),
            ("scenario", self.scenario.as_ref().map(ToString::to_string)),
            (
                "summary",
                self.scenario.as_ref().map(|one| one.summary.clone()),
            ),
            ("nemesis", Some(self.describe_faults())),
            ("excluded", excluded),
            (
                "leader",
                self.describe_substitute_leader(capabilities.reports_leader),
            ),
            ("promote", self.promote_after.map(promotion)),
            ("phases", Some(phases)),
            ("stop", self.stop_on_violation.then(stop)),
            ("network", network.filter(|_| capabilities.needs_sandbox)),
            ("expiry", self.describe_expiry()),
            ("disks", backends.disk.clone()),
            ("seed", Some(self.seed.to_string())),
        ]
    }

    fn describe_time(&self) -> String {
        if self.episodes.is_empty() || self.episodes.fills_time() {
            return format!("{} of faults", self.time);
        }
        let seconds = self.estimate().as_secs().max(2);
        format!(
            "about {} to {} s of faults (at most {})",
            seconds / 2,
            seconds * 3 / 2,
            self.time
        )
    }

    fn describe_cluster(&self) -> String {
        let cluster = format!("{}, {}", self.target, counted(self.nodes, "node"));
        match self.processes() - self.nodes {
            0 if !self.capabilities().needs_sandbox => format!("{cluster}, external"),
            0 => cluster,
            spares => format!("{cluster} and {}", counted(spares, "spare")),
        }
    }

    /// Lists the nodes of each role, if there are several roles: `db n1–n3, etcd n4`.
    pub(crate) fn describe_roles(&self) -> Option<String> {
        let (roles, mut last) = (self.topology().roles, 0);
        let each = roles.iter().map(|role| {
            let first = last + 1;
            last = first + role.count - 1;
            match role.count {
                1 => format!("{} n{first}", role.name),
                _ => format!("{} n{first}–n{last}", role.name),
            }
        });
        (roles.len() > 1).then(|| each.collect::<Vec<_>>().join(", "))
    }

    fn describe_workload(&self) -> String {
        if !self.capabilities().has_history {
            return format!("test commands, up to {} in parallel", self.concurrency);
        }
        if let Some(custom) = &self.custom {
            return format!("{}: from a workload file", custom.name);
        }
        if let Some(test) = &self.maelstrom {
            return test.to_string();
        }
        let workload = self.workload;
        match &self.mix {
            Some(mix) => format!("{workload}: {mix}"),
            None if workload == WorkloadName::REGISTER && !self.capabilities().has_cas => {
                format!("{workload}: {REGISTER_WITHOUT_CAS}")
            }
            // The summary names the strictest level.
            None if self.guarantees.describe_levels().is_some() => workload.to_string(),
            None => format!("{workload}: {}", workload.summary()),
        }
    }

    fn describe_workers(&self) -> String {
        let roles = [
            (self.concurrency, "standard"),
            (self.long_timeout_clients, "long-timeout"),
            (self.readers, "read-only"),
        ];
        let roles = roles.into_iter().filter(|(count, _)| *count > 0);
        let roles: Vec<String> = roles
            .map(|(count, role)| format!("{count} {role}"))
            .collect();
        match roles.len() {
            1 => self.workers().to_string(),
            _ => format!("{} ({})", self.workers(), roles.join(", ")),
        }
    }

    fn describe_faults(&self) -> String {
        if !self.episodes.is_empty() {
            let rounds = counted(self.episodes.rounds(), "round");
            let episodes = counted(self.episodes.list().len(), "episode");
            return format!("{}: {rounds} in {episodes}", self.nemesis);
        }
        let classes = self.classes();
        let faults = counted(classes.values().sum::<usize>(), "fault");
        let faults = match classes.len() {
            0 => "no faults".to_owned(),
            1..=LISTED_CLASSES_MAX => {
                let each = classes.iter().map(|(class, n)| format!("{n} {class}"));
                format!("{faults} ({})", each.collect::<Vec<_>>().join(", "))
            }
            count => format!("{faults} in {count} classes"),
        };
        format!("{}: {faults}", self.nemesis)
    }

    /// Returns true if some fault targets the leader although the target does not report one.
    pub(super) fn needs_substitute_leader(&self, reports_leader: bool) -> bool {
        let faults = self.faults();
        let mut faults = faults.faults.iter();
        !reports_leader
            && self.episodes.is_empty()
            && faults.any(|planned| planned.fault.needs_leader())
    }

    /// Describes which node substitutes for the leader, if the plan needs a substitute.
    pub(crate) fn describe_substitute_leader(&self, reports_leader: bool) -> Option<String> {
        let substitute = match self.fixed_primary() {
            Some(primary) => self.node_names().of(primary),
            None => "a different node every 5 s".to_owned(),
        };
        let is_needed = self.needs_substitute_leader(reports_leader);
        is_needed.then(|| format!("not reported; faults that target the leader use {substitute}"))
    }
}

impl Plan {
    pub(super) fn write_header(
        &self,
        backends: &BackendChoices,
        f: &mut fmt::Formatter<'_>,
    ) -> fmt::Result {
        for (label, text) in self.header(backends) {
            if let Some(text) = text {
                writeln!(f, "  {label:<9} {text}")?;
            }
        }
        Ok(())
    }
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
        ];
        let headers = plans.map(|text| {
            let plan = crate::tests::plan(text).unwrap();
            let backends = crate::plan::BackendChoices::default();
            super::super::ResolvedPlan { plan, backends }.to_string()
        });
        insta::assert_snapshot!(headers.join("\n"));
    }
}
