//! Determines the guarantees that a run is checked for: the consistency level of each workload, and
//! the *loss window*, which is the time around a fault in which acknowledged writes may be lost.

use crate::config::guarantees::Guarantees;
use crate::plan::clients::ClientSettings;
use crate::plan::draft::Draft;
use crate::plan::error::PlanError;

/// Returns the draft's own guarantees, or else the target's, with the flags applied.
///
/// A stored plan without guarantees was written before targets could declare any. It gets none, so
/// it is checked at the strictest levels, and its stored form does not change.
pub(super) fn resolve(draft: &Draft, clients: &ClientSettings) -> Result<Guarantees, PlanError> {
    if let Some(custom) = &draft.custom {
        let has_level = draft.level.is_some() || draft.loss_window.is_some();
        custom.refuse_level(has_level).map_err(PlanError::Invalid)?;
        return Ok(Guarantees::default());
    }

    let invalid = |key: &str, reason| PlanError::Invalid(format!("invalid {key}: {reason}"));
    let mut guarantees = draft.guarantees.clone().unwrap_or_default();
    guarantees
        .check()
        .map_err(|reason| invalid("[guarantees]", reason))?;

    // A stored plan, which has a `format`, keeps the guarantees that it recorded. Any other draft
    // starts from those that the target declares, and overrides them with its own.
    let workloads = clients.components();
    let is_stored = draft.format.is_some() && !draft.has_outdated_guarantees;
    if !is_stored {
        let options = draft.options.clone().unwrap_or_default();
        let system = draft.system.as_ref();
        let declared = system.map(|system| system.guarantees_with(&options));
        guarantees = declared.unwrap_or_default().replaced_by(&[&guarantees]);
        guarantees.select(&workloads);
    }

    if let Some(requested) = &draft.level {
        let applied = guarantees.request(requested, &workloads);
        applied.map_err(|reason| invalid("level", reason))?;
    }
    if let Some(window) = draft.loss_window {
        guarantees.set_loss_window(window);
    }
    // A window of zero in a file also means that there is none.
    guarantees.loss_window = guarantees.loss_window.filter(|window| !window.0.is_zero());
    Ok(guarantees)
}

#[cfg(test)]
mod tests {
    use crate::plan::layer::tests::apply as plan;

    const RUN: &str = "target = 'postgres'\nworkload = 'append'\nnemesis = 'none'\n";

    fn level(flags: &str, file: &str) -> Option<String> {
        let levels = plan(flags, file).unwrap().checks.guarantees.levels;
        levels.values().next().map(ToString::to_string)
    }

    #[test]
    fn options_replace_the_declared_level_and_flags_override_both() {
        let option = "options = { isolation = 'repeatable-read' }";
        assert_eq!(level("", RUN).unwrap(), "serializable");
        assert_eq!(level(option, RUN).unwrap(), "snapshot-isolation");
        let both = format!("level = 'strict-serializable'\n{option}");
        assert_eq!(level(&both, RUN).unwrap(), "strict-serializable");
    }

    #[test]
    fn stored_plan_keeps_its_levels_until_a_flag_changes_the_system() {
        let stored = plan("", RUN).unwrap().to_toml();
        assert_eq!(plan("", &stored).unwrap().to_toml(), stored);
        let table = |level| format!("\n[guarantees]\nappend = \"{level}\"");
        let edited = stored.replacen(&table("serializable"), &table("read-atomic"), 1);
        assert_eq!(level("", &edited).unwrap(), "read-atomic");
        let option = "options = { isolation = 'read-committed' }";
        assert_eq!(level(option, &edited).unwrap(), "read-committed");
        let requested = plan("level = 'read-atomic'", RUN).unwrap().to_toml();
        assert_eq!(level(option, &requested).unwrap(), "read-atomic");
    }

    #[test]
    fn default_warm_up_outlasts_a_window_that_covers_every_fault() {
        for (file, seconds) in [
            ("target = 'valkey-cluster'", 7),
            ("target = 'valkey-cluster'\nwarm_up = '2s'", 2),
            ("target = 'valkey-cluster'\noptions.wait = 'replica'", 1),
            ("target = 'nats'", 1),
        ] {
            let warm_up = plan("", file).unwrap().phases.warm_up;
            assert_eq!(warm_up.0.as_secs(), seconds, "{file}");
        }
    }

    #[test]
    fn local_reads_lower_only_the_levels_that_forbid_them() {
        let local = "guarantees.reads = 'local'\nnemesis = 'none'";
        for (workload, expected) in [
            ("register", "linearizable"),
            ("counter", "eventual"),
            ("append", "serializable"),
        ] {
            let file = format!("{local}\nworkload = '{workload}'");
            assert_eq!(level("", &file).unwrap(), expected);
        }

        let stored = plan("", local).unwrap().to_toml();
        let is_local = |flags| {
            plan(flags, &stored)
                .unwrap()
                .checks
                .guarantees
                .has_local_reads()
        };
        assert!(is_local("") && !is_local("level = 'linearizable'"));
    }

    #[test]
    fn generated_faults_restart_no_node_that_persists_nothing() {
        use ordeal_nemesis::internal::FaultKind::{
            Admin, Clock, Custom, Packet, Partition, Pause, SlowCpu,
        };
        let harmless = [Pause, SlowCpu, Partition, Packet, Clock, Admin, Custom];
        let none = "guarantees.persistence = 'none'";
        for target in ["raft", "etcd", "valkey"] {
            for (seed, nemesis) in (1..).zip(["mixed", "mixed", "swarm", "flip-flop"]) {
                let file = format!("target = '{target}'\nnemesis = '{nemesis}'\nseed = {seed}");
                let plan = plan("", &format!("{file}\n{none}")).unwrap();
                let classes = Vec::from_iter(plan.classes().into_keys());
                assert!(
                    classes.iter().all(|class| harmless.contains(class)),
                    "{file}: {classes:?}"
                );
                assert!(nemesis != "mixed" || classes.contains(&Partition), "{file}");
                assert!(!plan.phases.closing.final_restart, "{file}");
            }
        }
        assert!(!plan("nemesis = 'kill'", none).unwrap().classes().is_empty());
    }

    #[test]
    fn stored_plan_without_levels_keeps_the_strictest() {
        let stored = format!("format = 1\n{RUN}[options]\nisolation = 'read-committed'");
        assert_eq!(level("", &stored), None);
        assert_eq!(level("options = { commit = 'on' }", &stored), None);
    }
}
