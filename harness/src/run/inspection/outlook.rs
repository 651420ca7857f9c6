//! What a default run will and will not be able to test, given its plan and what the check saw.

use crate::plan::Plan;
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::WorkloadName;

/// What the check has seen, as far as a plan cannot show it.
#[derive(Clone, Copy, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Observations {
    /// Whether some node reported that it leads.
    pub(super) has_seen_leader: bool,
    /// Whether the cluster acknowledged a write while a node was down.
    pub(super) has_failed_over: bool,
    /// Whether every successful response named the node that answered.
    pub(super) knows_responders: bool,
    /// Whether some node wrote to its faulty disk.
    pub(super) uses_disks: bool,
    /// Whether some node never served, and nothing else shows that it works.
    pub(super) has_unproven_nodes: bool,
    /// Whether this machine has the simulated disk.
    pub(super) can_lose_power: bool,
}

/// A line of `target.toml`, and what it adds to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suggestion {
    pub(crate) line: &'static str,
    pub(crate) benefit: &'static str,
}

/// The lines that declare a client's optional requests.
struct ClientLines {
    leader: Suggestion,
    cas: Suggestion,
    deletes: Suggestion,
}

impl ClientLines {
    const OF_PROGRAM: Self = ClientLines {
        leader: Suggestion {
            line: "client.reports_leader = true",
            benefit: "aims faults at the leader, once the client handles `status`",
        },
        cas: Suggestion {
            line: "client.unsupported = []",
            benefit: "finds lost updates, once the client handles `cas`",
        },
        deletes: Suggestion {
            line: "client.deletes = true",
            benefit: "finds deleted keys that return, once the client handles `delete`",
        },
    };

    const BUILT_IN: Self = ClientLines {
        leader: Suggestion {
            line: "status = { request = \"…\", is_leader = … }",
            benefit: "in the client's table aims faults at the leader",
        },
        cas: Suggestion {
            line: "cas = { request = \"…\" }",
            benefit: "in the client's table finds lost updates, if the system has compare-and-set",
        },
        deletes: Suggestion {
            line: "delete = { request = \"…\" }",
            benefit: "in the client's table finds deleted keys that return",
        },
    };

    fn of(run: &Plan) -> Self {
        let system = run.cluster.system.as_ref();
        if system.is_some_and(|system| system.client.built_in().is_some()) {
            ClientLines::BUILT_IN
        } else {
            ClientLines::OF_PROGRAM
        }
    }
}

/// The coverage of a default run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outlook {
    pub(crate) tested: Vec<String>,
    pub(crate) untested: Vec<String>,
    /// The line that would add the most.
    pub(crate) suggestion: Option<Suggestion>,
}

impl Outlook {
    /// Derives the coverage of `run`, the plan of a default run. The suggestion is that of the
    /// first gap, so the subjects are added in the order of their value.
    pub(super) fn of(run: &Plan, seen: Observations) -> Self {
        let mut outlook = Outlook::default();
        let workloads = run.clients.components();
        let names = Vec::from_iter(workloads.iter().map(|workload| workload.as_str()));
        outlook.tested.push(match names[..] {
            [only] => format!("the {only} workload"),
            _ => format!("{} workloads", names.len()),
        });

        if seen.has_unproven_nodes {
            let subject = "the nodes that never served, which may not work at all";
            outlook.untested.push(subject.to_owned());
        }
        outlook.add_failures(run, seen);
        outlook.add_operations(run, &workloads);
        outlook.add_faults(run, seen);

        let events = Suggestion {
            line: "protocol_events = true",
            benefit: "checks each step of Raft, if the nodes report them (docs/guides/raft.md)",
        };
        let reports_events = !run.reporting_nodes().is_empty();
        outlook.add(
            "protocol events",
            reports_events,
            seen.has_seen_leader.then_some(events),
        );
        if !seen.knows_responders {
            let subject = "which node answered (set `node` in the client's responses)";
            outlook.untested.push(subject.to_owned());
        }

        // A target in Rust has no file to which a line could be added.
        outlook.suggestion = outlook.suggestion.filter(|_| run.cluster.system.is_some());
        outlook
    }

    fn add(&mut self, subject: &str, is_tested: bool, suggestion: Option<Suggestion>) {
        if is_tested {
            self.tested.push(subject.to_owned());
        } else {
            self.untested.push(subject.to_owned());
            self.suggestion = self.suggestion.or(suggestion);
        }
    }

    /// Adds what a run can show about the loss of nodes.
    fn add_failures(&mut self, run: &Plan, seen: Observations) {
        let topology = run.cluster.topology();
        if topology.has_leader && topology.count() > 1 {
            let is_known = seen.has_seen_leader || topology.primary.is_some();
            self.add(
                "faults aimed at the leader",
                is_known,
                Some(ClientLines::of(run).leader),
            );
        }

        let available = Suggestion {
            line: "available = \"majority\"",
            benefit: "makes an outage a violation while most nodes are connected",
        };
        let is_demanded = run
            .cluster
            .system
            .as_ref()
            .map(|system| system.demand().is_some());
        let is_demanded = is_demanded.unwrap_or(run.cluster.is_bundled());
        let suggestion = (seen.has_failed_over && topology.roles.len() == 1).then_some(available);
        self.add("availability during faults", is_demanded, suggestion);
    }

    fn add_operations(&mut self, run: &Plan, workloads: &[WorkloadName]) {
        if !workloads.contains(&WorkloadName::REGISTER) {
            return;
        }
        let capabilities = run.capabilities();
        let lines = ClientLines::of(run);
        self.add("compare-and-set", capabilities.has_cas, Some(lines.cas));

        self.add("deletes", capabilities.has_deletes, Some(lines.deletes));
    }

    fn add_faults(&mut self, run: &Plan, seen: Observations) {
        let classes = run.classes();
        let has = |class| classes.contains_key(&class);
        let has_disk_faults = has(FaultKind::Disk) || has(FaultKind::Damage);
        let loses_power = has(FaultKind::PowerLoss) && seen.can_lose_power;

        for (subject, is_tested) in [
            ("kills", has(FaultKind::Kill)),
            ("pauses", has(FaultKind::Pause)),
            ("partitions", has(FaultKind::Partition)),
            ("clock faults", has(FaultKind::Clock)),
            ("power losses", loses_power && seen.uses_disks),
            ("disk faults", has_disk_faults && seen.uses_disks),
            ("membership changes", has(FaultKind::Membership)),
        ] {
            self.add(subject, is_tested, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    const ALL_WELL: Observations = Observations {
        has_unproven_nodes: false,
        has_seen_leader: true,
        has_failed_over: true,
        knows_responders: true,
        uses_disks: true,
        can_lose_power: true,
    };

    fn outlook(keys: &str, seen: Observations) -> Outlook {
        let system = "seed = 1; [system]; name = 'kv'; workloads = ['register']; port = 1; \
                      command = ['kv']; client.command = ['c']";
        Outlook::of(&plan(&format!("{system}; {keys}")).unwrap(), seen)
    }

    #[test]
    fn suggestion_closes_the_most_valuable_gap() {
        let line = |keys, seen| outlook(keys, seen).suggestion.unwrap().line;
        let no_leader = Observations {
            has_seen_leader: false,
            ..ALL_WELL
        };
        assert_eq!(line("", no_leader), "client.reports_leader = true");
        assert_eq!(
            line("has_leader = false", no_leader),
            "available = \"majority\""
        );
        assert_eq!(
            line("available = 'majority'", ALL_WELL),
            "client.deletes = true"
        );
    }

    #[test]
    fn unused_disks_are_not_tested() {
        let unused = Observations {
            uses_disks: false,
            ..ALL_WELL
        };
        let subject = "power losses".to_owned();
        assert!(outlook("", ALL_WELL).tested.contains(&subject));
        assert!(outlook("", unused).untested.contains(&subject));
    }
}
