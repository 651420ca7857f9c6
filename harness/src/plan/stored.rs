//! The stored form of a plan: the `plan.toml` in a run directory.
//!
//! A stored plan is read back verbatim, whether or not this machine has the target or the backends
//! that it names. A plan that is to be run again goes through [`Draft`](super::Draft) instead.

use super::draft::read_text;
use super::layout::{PlanFile, unset};
use super::nemeses::Nemeses;
use super::workload::check_custom;
use super::{FORMAT, Plan, PlanError};
use crate::config::span::Span;
use crate::config::toml_file;
use crate::store::confined;
use crate::target::system::Protocol;
use ordeal_nemesis::backend::AdminCommandKind;
use std::path::Path;

/// The minimum timeout of a read of all data, for stored plans from versions that did not record
/// that timeout.
const FULL_READ_TIMEOUT: Span = Span::from_secs(10);

impl Plan {
    /// Serializes the plan in its stored form.
    pub(crate) fn to_toml(&self) -> String {
        let text =
            toml::to_string(&PlanFile::from(self.clone())).expect("a plan serializes to TOML");
        if self.uses_protocol_2()
            || !self.needs_substitute_leader(self.capabilities().reports_leader)
        {
            return text;
        }
        // This wording must not change; see `uses_protocol_2`.
        let substitute = match self.fixed_primary() {
            Some(primary) => format!("{primary} always does"),
            None => "another node stands for it every 5 s".to_owned(),
        };
        format!("# nobody says who leads: {substitute}\n{text}")
    }

    /// Returns the stored reason for excluding the faults that need the admin command `kind`.
    pub(super) fn unsupported_command_reason(&self, kind: AdminCommandKind) -> String {
        let target = &self.cluster.target;
        if self.uses_protocol_2() {
            format!("target {target} does not support the admin command `{kind}`")
        } else {
            // This wording must not change; see `uses_protocol_2`.
            format!("target {target} takes no orders of the kind `{kind}`")
        }
    }

    /// Returns true if the target uses version 2 of the client protocol.
    ///
    /// The plans of all other targets may be part of a campaign that an earlier release started.
    /// Campaigns identify runs by a hash of the stored text, so that text must not change.
    fn uses_protocol_2(&self) -> bool {
        let system = self.cluster.system.as_ref();
        system.is_some_and(|system| system.client.protocol() == Protocol::V2)
    }

    /// Reads the stored plan of a run.
    ///
    /// # Errors
    /// If the file is unreadable, or is not a plan that a run could have written.
    pub(crate) fn stored(path: &Path) -> Result<Self, PlanError> {
        let malformed = |reason| PlanError::Malformed {
            path: path.to_owned(),
            reason,
        };
        confined::entry(path).map_err(|error| PlanError::Invalid(error.to_string()))?;
        let mut plan: Plan = toml_file::parse(&read_text(path)?).map_err(malformed)?;
        if plan.format != FORMAT {
            return Err(PlanError::Format(plan.format));
        }
        let invalid = |message: String| Err(malformed(message));
        if plan.cluster.nodes == 0 {
            return invalid("nodes must be at least 1, got 0".to_owned());
        }
        if let Some(system) = &plan.cluster.system
            && let Err(error) = system.check_roles(Some(plan.cluster.nodes))
        {
            return invalid(error.to_string());
        }
        if let Err(error) = plan.checks.guarantees.check() {
            return invalid(error);
        }
        let is_named = plan.capabilities().has_named_workload;
        let workload = is_named.then_some(plan.clients.workload.as_str());
        if let Err(error) = check_custom(workload, plan.clients.custom.as_ref()) {
            return invalid(error);
        }
        if let Err(error) = Nemeses::parse(
            &plan.injection.nemesis.to_string(),
            &plan.model(),
            &plan.faults.keys().episodes.names(),
        ) {
            return invalid(error.to_string());
        }
        match plan.faults.checked(&plan) {
            Ok(faults) => plan.faults = faults,
            Err(error) => return invalid(error.to_string()),
        }
        if plan.clients.full_read_timeout == unset() {
            plan.clients.full_read_timeout = plan.clients.op_timeout.max(FULL_READ_TIMEOUT);
        }
        Ok(plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::scenario;
    use crate::plan::{BackendChoices, ResolvedPlan};
    use crate::target::Targets;
    use crate::tests::{draft, plan};
    use ordeal_workloads::mix::KeyLifetimes;

    fn read(text: &str) -> Result<Plan, PlanError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plan.toml");
        std::fs::write(&path, text).unwrap();
        Plan::stored(&path)
    }

    #[test]
    fn stored_plan_round_trips() {
        let stale_read = scenario(Path::new("stale-read")).unwrap();
        for draft in [draft(""), stale_read, draft("target = 'etcd'")] {
            let plan = draft.validate(&Targets::default(), || 7).unwrap();
            let backends: BackendChoices = toml::from_str("network_used = 'iptables'").unwrap();
            let resolved = ResolvedPlan { plan, backends };
            let text = resolved.to_toml();
            let plan = read(&text).unwrap();
            let backends = toml::from_str(&text).unwrap();
            assert_eq!((&plan, &backends), (&resolved.plan, &resolved.backends));
            assert_eq!(ResolvedPlan { plan, backends }.to_toml(), text);
        }
    }

    #[test]
    fn keys_missing_from_older_plans_get_defaults() {
        let text = plan("").unwrap().to_toml();
        let absent = ["whole_read_timeout", "patient", "readers"];
        let is_kept = |line: &&str| !absent.iter().any(|key| line.starts_with(key));
        let lines: Vec<&str> = text.lines().filter(is_kept).collect();
        let plan = read(&lines.join("\n")).unwrap();
        assert_eq!(plan.clients.full_read_timeout, Span::from_secs(10));
        assert_eq!(
            (plan.clients.long_timeout_clients, plan.clients.readers),
            (0, 0)
        );
    }

    #[test]
    fn only_new_plans_get_zipf_key_lifetimes() {
        let rerun = |text: &str| plan(text).unwrap().clients.key_lifetimes;
        let text = plan("").unwrap().to_toml();
        assert_eq!(rerun(&text), KeyLifetimes::Zipf);
        let released = text.replace("key_lifetimes = \"zipf\"\n", "");
        assert_eq!(rerun(&released), KeyLifetimes::Fixed);
        assert_eq!(
            read(&released).unwrap().clients.key_lifetimes,
            KeyLifetimes::Fixed
        );
    }

    #[test]
    fn invalid_stored_plans_are_rejected() {
        let plan = plan("").unwrap();
        let text = plan.to_toml();
        let no_nodes = read(&text.replace(&format!("nodes = {}", plan.cluster.nodes), "nodes = 0"));
        let Err(PlanError::Malformed { reason, .. }) = no_nodes else {
            panic!("{no_nodes:?}");
        };
        insta::assert_snapshot!(reason);
        let later = read(&text.replace("format = 1", "format = 9"));
        assert!(matches!(later, Err(PlanError::Format(9))), "{later:?}");
        let other = read("target = 1");
        assert!(matches!(other, Err(PlanError::Malformed { .. })));
    }
}
