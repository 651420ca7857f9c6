//! A plan in words, for the one who starts it.

use super::Plan;
use ordeal_workloads::WorkloadName;
use std::fmt;

/// What is asked of registers that have no compare-and-set.
const WITHOUT_CAS: &str = "reads and unique writes on independent keys; linearizable?";

impl Plan {
    /// The plan in words, one line a matter: what is printed first.
    pub(crate) fn lines(&self) -> Vec<(&'static str, String)> {
        let Plan {
            target,
            nodes,
            workload,
            nemesis,
            rate,
            ..
        } = self;
        let options = self
            .options
            .iter()
            .map(|(name, value)| format!(", {name} {value}"));
        let options: String = options.collect();
        let mut lines = vec![
            ("target", format!("{target}{options}, {nodes} nodes")),
            (
                "workload",
                match &self.mix {
                    Some(mix) => format!("{workload}: {mix}"),
                    None if *workload == WorkloadName::REGISTER && !self.has_cas() => {
                        format!("{workload}: {WITHOUT_CAS}")
                    }
                    None => format!("{workload}: {}", workload.summary()),
                },
            ),
            ("nemesis", format!("{nemesis}: {}", self.faults_in_words())),
            (
                "clients",
                format!(
                    "{}, {rate} operations/s together, each given up after {}",
                    self.workers_in_words(),
                    self.op_timeout
                ),
            ),
            (
                "phases",
                format!(
                    "{} warm-up, {} of faults, heal, recovery within {}",
                    self.warm_up, self.time, self.recovery_bound
                ),
            ),
            (
                "network",
                self.network_used
                    .clone()
                    .unwrap_or_else(|| self.network.to_string()),
            ),
            ("seed", self.seed.to_string()),
        ];
        self.add_what_is_unusual(&mut lines);
        lines
    }

    /// What most plans do not have, at its place.
    fn add_what_is_unusual(&self, lines: &mut Vec<(&'static str, String)>) {
        if !self.defects.is_empty() {
            let defects = format!("{} — a violation is expected", self.defects.join(", "));
            lines.insert(1, ("DEFECTS", defects));
        }
        let spares = self.spares_in_words().map(|spares| ("spares", spares));
        lines.splice(1..1, spares);
        if let Some(scenario) = &self.scenario {
            lines.insert(3, ("scenario", scenario.to_string()));
        }
        let flags = (!self.node_flags.is_empty()).then(|| self.node_flags.join(" "));
        let rule = |after| format!("after {after} in which a majority do not hear their primary");
        let when = || "as soon as a violation is certain".to_owned();
        let binary = self.node_binary.as_ref();
        let unusual = [
            ("flags", flags),
            ("promote", self.promote_after.map(rule)),
            ("stop", self.stop_on_violation.then(when)),
            ("left out", self.left_out_in_words()),
            ("leader", self.stand_in(self.tells_leader())),
            ("disks", self.disk_used.clone()),
            ("binary", binary.map(|path| path.display().to_string())),
        ];
        for (what, how) in unusual {
            lines.extend(how.map(|how| (what, how)));
        }
    }

    fn workers_in_words(&self) -> String {
        let mut words = format!("{} workers", self.workers());
        let more = [
            (self.patient, "wait longer"),
            (self.readers, "only read, and soon give up"),
        ];
        let more = more.into_iter().filter(|(count, _)| *count > 0);
        let more: Vec<String> = more
            .map(|(count, what)| format!("{count} {what}"))
            .collect();
        if !more.is_empty() {
            words += &format!(" ({})", more.join(", "));
        }
        words
    }

    /// Whether its target says who leads, as far as the plan itself has that.
    pub(super) fn tells_leader(&self) -> bool {
        let system = self.system.as_ref();
        system.is_none_or(|system| system.client.tells_leader)
    }

    /// What becomes of faults about a leader that nobody names.
    pub(crate) fn stand_in(&self, tells_leader: bool) -> Option<String> {
        let faults = self.faults();
        let mut faults = faults.faults.iter();
        let is_needed = !tells_leader && faults.any(|planned| planned.fault.needs_leader());
        let who = match self.only_primary() {
            Some(primary) => format!("{primary} always does"),
            None => "another node stands for it every 5 s".to_owned(),
        };
        is_needed.then(|| format!("nobody says who leads: {who}"))
    }

    fn spares_in_words(&self) -> Option<String> {
        let spares = self.processes() - self.nodes;
        (spares > 0).then(|| format!("{spares} more nodes run, and wait to be taken in"))
    }

    fn faults_in_words(&self) -> String {
        let classes: Vec<String> = self
            .classes()
            .iter()
            .map(|(class, count)| format!("{count} {class}"))
            .collect();
        match self.faults().faults.len() {
            0 => "no faults".to_owned(),
            1 => format!("1 fault ({})", classes.join(", ")),
            faults => format!("{faults} faults ({})", classes.join(", ")),
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (what, how) in self.lines() {
            writeln!(f, "  {what:<9} {how}")?;
        }
        Ok(())
    }
}
