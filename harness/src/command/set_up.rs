//! Binds a plan to the place in which it runs.

use super::doctor::row_text;
use crate::clock::RunClock;
use crate::evidence::Rerun;
use crate::failure::Failure;
use crate::plan::{BackendChoices, DiskSetting, Plan, ResolvedPlan};
use crate::run::{
    DeclarationError, DiskKind, ExternalSite, FirstViolation, Interrupt, ProvidedSite, Provider,
    RunSetting, SandboxSite, Site,
};
use crate::store::{PROCESSES_FILE, ProcessIdentity, RunDirectory, RunProcesses, StoreError};
use crate::target::Target;
use crate::target::Targets;
use ordeal_nemesis::doctor::Row;
use ordeal_nemesis::internal::{choose_disks, choose_network};
use ordeal_nemesis::network::{Backend, BackendPreference};
use ordeal_nemesis::sandbox::{Sandbox, SandboxError};
use std::path::Path;
use std::sync::Arc;

/// Selects the site and its fault backends, and creates the run directory. Starts no node. Calls
/// `enter` if the nodes run on this machine.
pub(super) fn set_up(
    mut plan: Plan,
    is_generated: bool,
    results: &Path,
    clock: RunClock,
    targets: &Targets,
    (provider, enter): (
        Option<&Arc<dyn Provider>>,
        impl FnOnce() -> Result<Sandbox, SandboxError>,
    ),
) -> Result<(ResolvedPlan, RunSetting), Failure> {
    if let Some(system) = &mut plan.system {
        // The sandbox has no network.
        system.fetch_images().map_err(Failure::usage)?;
    }
    let mut parts = plan.resolve_target(targets);
    if let Some(reason) = parts.target.unavailable() {
        let reason = format!(
            "target {} is not available on this machine: {reason}",
            plan.target
        );
        return Err(Failure::usage(reason));
    }
    let (mut outer, mut backends) = (None, BackendChoices::default());
    let site: Box<dyn Site> = if let Some(provider) = provider {
        let site = ProvidedSite(provider.clone());
        parts = site.replace_programs(parts);
        Box::new(site)
    } else if !plan.capabilities().needs_sandbox {
        // Clients and commands need the user's own network and identity.
        Box::new(ExternalSite)
    } else {
        // Processes outside the sandbox are not visible from inside it.
        outer = ProcessIdentity::of(std::process::id());
        let sandbox = enter().map_err(Failure::harness)?;
        let (network, disks);
        (network, disks, backends) =
            select_backends(&mut plan, is_generated.then_some(&*parts.target), &sandbox)?;
        Box::new(SandboxSite {
            sandbox,
            network,
            disks,
        })
    };
    let name = format!("{}-{}-{}", plan.target, plan.workload_name(), plan.seed);
    let directory = RunDirectory::create(results, &name)?;
    outer.map_or(Ok(()), |outer| record_processes(&directory, outer))?;
    if let Some(system) = &mut plan.system {
        let copied = system.copy_programs(directory.path());
        copied.map_err(
            directory.error_context("copy the target's executables to", directory.path()),
        )?;
    }
    let resolved = ResolvedPlan { plan, backends };
    directory.write("plan.toml", resolved.to_toml().as_bytes())?;
    let setting = RunSetting {
        parts,
        declaration_error: DeclarationError::default(),
        workload: resolved.plan.load().into(),
        directory,
        clock,
        site,
        interrupt: Interrupt::default(),
        violation: FirstViolation::default(),
        rerun: Rerun::default(),
        is_verbose: false,
    };
    Ok((resolved, setting))
}

/// Records the run's processes in its directory, so that `ordeal clean` can find them if the run is
/// killed.
fn record_processes(directory: &RunDirectory, outer: ProcessIdentity) -> Result<(), StoreError> {
    let processes = serde_json::to_vec(&RunProcesses::inside(outer)?)
        .expect("process ids can be represented as JSON");
    directory.write(PROCESSES_FILE, &processes)
}

/// Probes the fault backends that `plan` needs, and returns the selected network and disk backends.
/// If the faults were `generated_for` a target and one of their classes is unavailable, generates
/// new ones without that class.
fn select_backends(
    plan: &mut Plan,
    generated_for: Option<&dyn Target>,
    sandbox: &Sandbox,
) -> Result<(Backend, Option<DiskKind>, BackendChoices), Failure> {
    loop {
        let needs_switch = plan
            .faults()
            .faults
            .iter()
            .any(|it| it.fault.needs_switch());
        let preference = if needs_switch {
            BackendPreference::Switch
        } else {
            plan.network
        };
        let (mut network, mut rows) = choose_network(sandbox, preference, &plan.faults().needs());
        if preference != plan.network {
            "iptables cannot hold or wait for packets".clone_into(&mut network.why);
        }
        let (disk, disk_rows) = select_disks(plan, sandbox)?;
        rows.extend(disk_rows);
        let missing: Vec<&Row> = rows.iter().filter(|row| !row.is_available()).collect();
        if missing.is_empty() {
            let (kind, disk) = disk.unzip();
            let choices = BackendChoices {
                network: Some(network.to_string()),
                disk,
            };
            return Ok((network.backend, kind, choices));
        }
        let excluded = generated_for.map(|target| plan.exclude_unavailable(&missing, target));
        if excluded.transpose()? != Some(true) {
            let missing: Vec<String> = missing.into_iter().map(row_text).collect();
            return Err(Failure::usage(format!(
                "this machine does not support all faults in the plan (see `ordeal doctor`):\n{}",
                missing.join("\n")
            )));
        }
    }
}

/// A disk backend, and the reason for choosing it.
type DiskChoice = (DiskKind, String);

/// Selects the disk backend. Also returns the results of its probes.
fn select_disks(plan: &Plan, sandbox: &Sandbox) -> Result<(Option<DiskChoice>, Vec<Row>), Failure> {
    match plan.disk {
        DiskSetting::Backend(preference) => {
            let (choice, rows) = choose_disks(sandbox, preference, &plan.faults().needs());
            Ok((
                choice.map(|choice| (choice.backend.into(), choice.to_string())),
                rows,
            ))
        }
        DiskSetting::Real(real) => {
            let unavailable = |error| Failure::usage(format!("cannot use --disk {real}: {error}"));
            real.check(sandbox).map_err(unavailable)?;
            Ok((
                Some((DiskKind::Real(real), format!("{real}: as requested"))),
                Vec::new(),
            ))
        }
    }
}
