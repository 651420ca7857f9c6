//! The conditions under which a plan's faults can wait for protocol events.

use super::schedule::generate;
use super::{Plan, PlanError};
use crate::target::Target;
use ordeal_nemesis::internal::FaultSpec;

impl Plan {
    /// Returns the reason why `fault` would wait in vain for an event of `group`, if it would.
    pub(super) fn lack_of_events(&self, fault: &FaultSpec, group: &str) -> Option<String> {
        if !fault.holds_event() {
            return None;
        }
        let topology = self.topology();
        let mut reporting = self.reporting_nodes().into_iter();
        let reports = reporting.any(|node| topology.contains(group, node));
        (!reports).then(|| "it needs nodes that report `protocol_events`".to_owned())
    }

    /// Adapts the plan to a machine on which FUSE is unavailable for `reason`. If its faults were
    /// `generated_for` a target, generates new ones.
    ///
    /// # Errors
    /// If a fault that the user requested waits for a protocol event.
    pub(crate) fn hold_no_events(
        &mut self,
        reason: &str,
        generated_for: Option<&dyn Target>,
    ) -> Result<(), PlanError> {
        let obstacle = format!("holding a protocol event needs FUSE: {reason}");
        self.injection.event_obstacle = Some(obstacle.clone());
        if let Some(target) = generated_for {
            generate(self, self.faults.keys().episodes, target)?;
        }

        let possible = self.possible_faults();
        let mut faults = possible.faults.iter().map(|planned| &planned.fault);
        match faults.find(|fault| fault.holds_event()) {
            None => Ok(()),
            Some(fault) => Err(PlanError::Invalid(format!(
                "cannot inject `{fault}`: {obstacle}; remove the fault, or see `ordeal doctor`"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::target::Raft;
    use crate::tests::plan;
    use ordeal_nemesis::internal::{EventKind, Trigger};

    const EVENT_THEME: &str = "held-steps";
    const LISTED: &str =
        "fault = [{ id = 1, at_ms = 1, for_ms = 9, fault = 'kill n1 at event ack' }]";

    #[test]
    fn theme_stalls_at_every_kind_of_a_running_node() {
        let plan = plan("nodes = 3").unwrap();
        let possible = plan.possible_faults();
        for kind in EventKind::ALL {
            let mut faults = possible.faults.iter().map(|planned| &planned.fault);
            let is_stalled = faults.any(|fault| {
                let is_at_kind =
                    matches!(fault.trigger, Some(Trigger::Protocol(at, _)) if at == kind);
                fault.is_stall() && is_at_kind
            });
            assert_eq!(is_stalled, kind != EventKind::Start, "{kind}");
        }
    }

    #[test]
    fn target_without_events_never_hears_of_the_theme() {
        for text in ["target = 'etcd'", "node_flags = ['--trace=/dev/null']"] {
            assert!(!plan(text).unwrap().to_toml().contains(EVENT_THEME));
            let error = plan(&format!("{text}; nemesis = '{EVENT_THEME}'")).unwrap_err();
            assert!(error.to_string().contains("protocol_events"), "{error}");
        }
    }

    #[test]
    fn theme_takes_no_rounds_from_the_others() {
        let rounds = |keys: &str| {
            let text = format!(
                "nodes = 3; [system]; name = 'kv'; workloads = ['register']; port = 1; {keys}; \
                 command = ['kv']; client = {{ command = ['c'], reports_leader = true }}; \
                 timeouts = {{ election = '20s' }}"
            );
            let plan = plan(&text).unwrap();
            let episodes = plan.faults.episodes().iter();
            Vec::from_iter(episodes.map(|episode| (episode.theme.clone(), episode.rounds.len())))
        };
        let mut with_events = rounds("protocol_events = true");
        let own = [EVENT_THEME, "stale-logs", "stale-messages"];
        let own = with_events.extract_if(.., |(theme, _)| own.contains(&theme.as_str()));
        assert_eq!(own.count(), 3);
        assert_eq!(with_events, rounds(""));
    }

    #[test]
    fn without_fuse_the_theme_is_omitted_and_listed_faults_are_refused() {
        let mut generated = plan("").unwrap();
        generated.hold_no_events("no device", Some(&Raft)).unwrap();
        assert!(!generated.possible_faults().holds_events());
        assert!(generated.faults.omitted_themes()[EVENT_THEME].contains("no device"));

        let error = plan(LISTED).unwrap().hold_no_events("no device", None);
        assert!(error.unwrap_err().to_string().contains("at event ack"));
    }

    #[test]
    fn without_namespaces_the_theme_is_omitted_and_listed_faults_are_refused() {
        let generated = plan("sandbox = 'unprivileged'").unwrap();
        assert!(generated.faults.omitted_themes()[EVENT_THEME].contains("namespaces"));
        assert!(plan(&format!("sandbox = 'unprivileged'; {LISTED}")).is_err());
    }
}
