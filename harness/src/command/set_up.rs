//! Prepares a run: selects its site and its fault backends, and creates its directory.
//!
//! The *site* is where the nodes run: in a sandbox on this machine, in an external cluster, or in a
//! test's simulation (a `Provider`). A *backend* is one mechanism for network or disk faults. A
//! *probe* tests a backend on this machine, and its result is a `Row` as in `ordeal doctor`. If a
//! probe fails, the `MachineAdapter` tries to generate the plan's faults again without that class.

use super::doctor::row_text;
use super::{build, private_directories};
use crate::campaign::Shard;
use crate::config::limit::Limit;
use crate::config::span::Span;
use crate::evidence::Rerun;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{
    BackendChoices, DiskSetting, MachineAdapter, Plan, ResolvedPlan, SandboxSetting,
};
use crate::run::{
    DeclarationError, DiskKind, ExternalSite, FirstViolation, Interrupt, Isolation, LocalSite,
    Progress, ProvidedSite, Provider, RunSetting, Site,
};
use crate::store::{
    PROCESSES_FILE, ProcessIdentity, RunDirectory, RunProcesses, StoreError, clusters, confined,
};
use crate::target::Targets;
use crate::time::clock::RunClock;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::doctor::{Row, examine};
use ordeal_nemesis::internal::{
    choose_disks, choose_network, enter_unprivileged, examine_unprivileged, namespace_obstacle,
};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::sandbox::{Sandbox, enter_with_cleanup};
use std::path::Path;
use std::sync::Arc;

/// The settings of a run that are not part of its plan.
#[derive(Clone, Copy)]
pub(super) struct RunOptions<'a> {
    /// Whether the plan's faults may be replaced by ones that this machine supports.
    pub(super) is_generated: bool,
    /// The directory that gets the run directory.
    pub(super) results: &'a Path,
    pub(super) clock: RunClock,
    /// The time that the whole command may take.
    pub(super) limit: Option<Span>,
    /// The share of the episodes to play, if the run is one of several clusters.
    pub(super) cluster: Option<Shard>,
}

/// Selects the site and its fault backends, and creates the run directory. Starts no node. If the
/// nodes run on this machine, it returns in a new process, and `cleanup` runs after they all exit.
pub(super) fn set_up(
    mut plan: Plan,
    options: RunOptions<'_>,
    targets: &Targets,
    provider: Option<&Arc<dyn Provider>>,
    cleanup: impl FnOnce(),
) -> Result<(ResolvedPlan, RunSetting), Failure> {
    if let Some(system) = &mut plan.cluster.system {
        system.require_learned().map_err(Failure::usage)?;
        // Fetch the images now, because the sandbox has no access to the network.
        system.fetch_images().map_err(Failure::usage)?;
    }
    let mut parts = plan.resolve_target(targets);
    if let Some(reason) = parts.target.unavailable() {
        let reason = format!(
            "target {} is not available on this machine: {reason}",
            plan.cluster.target
        );
        return Err(Failure::usage(reason));
    }

    let mut processes = None;
    let mut backends = BackendChoices::default();
    let site: Box<dyn Site> = if let Some(provider) = provider {
        let site = ProvidedSite(provider.clone());
        parts = site.replace_programs(parts);
        Box::new(site)
    } else if !plan.capabilities().needs_sandbox {
        // An external cluster is reached with the user's own network and identity, so there is no
        // sandbox to enter.
        Box::new(ExternalSite)
    } else {
        if let Some(target) = &plan.cluster.system {
            private_directories::join_groups(options.results, target);
        }
        // Identify this process for `ordeal clean` now, because it is not visible from the sandbox.
        let outer = ProcessIdentity::of(std::process::id());

        let generated_for = options.is_generated.then_some(&*parts.target);
        let mut adapter = MachineAdapter::new(&mut plan, generated_for);
        let site;
        (site, backends) = if select_sandbox(&mut adapter)? == SandboxSetting::Unprivileged {
            set_up_unprivileged(&mut adapter, cleanup)?
        } else {
            set_up_namespaces(&mut adapter, cleanup)?
        };
        processes = outer.map(|outer| RunProcesses::inside(outer, site.mark()));
        Box::new(site)
    };

    let build = build::identify(&plan, &parts, options.limit)?;
    let directory = create_directory(options.results, &mut plan, processes)?;
    let needs_convergence = plan.checks.guarantees.needs_convergence();
    let recovery_bound = plan.phases.recovery_bound;
    let resolved = ResolvedPlan { plan, backends };
    directory.write("plan.toml", resolved.to_toml().as_bytes())?;

    let relay = options.cluster.map(|_| {
        let path = options.results.join(clusters::PROGRESS);
        confined::create(&path).map_err(Failure::writing(&path))
    });
    let setting = RunSetting {
        parts,
        declaration_error: DeclarationError::default(),
        workload: resolved.plan.load().into(),
        directory,
        clock: options.clock,
        site,
        interrupt: Interrupt::default(),
        violation: FirstViolation::default(),
        progress: Arc::new(Progress::new(options.clock, relay.transpose()?)),
        build,
        known: Vec::new(),
        limit: options
            .limit
            .map(|total| Limit::new(total, recovery_bound, needs_convergence)),
        episodes_elsewhere: Vec::new(),
        rerun: Rerun::default(),
        is_verbose: false,
        interaction: None,
    };
    Ok((resolved, setting))
}

/// Creates the run directory, with the record of the run's `processes` and the target's
/// executables.
fn create_directory(
    results: &Path,
    plan: &mut Plan,
    processes: Option<Result<RunProcesses, StoreError>>,
) -> Result<RunDirectory, Failure> {
    let directory = RunDirectory::create(results, &plan.run_name())?;

    if let Some(processes) = processes.transpose()? {
        // With this record, `ordeal clean` can find the run's processes if it is killed.
        let json = serde_json::to_vec(&processes).expect("process ids can be represented as JSON");
        directory.write(PROCESSES_FILE, &json)?;
    }
    if let Some(system) = &mut plan.cluster.system {
        let copied = system.copy_programs(directory.path());
        copied.map_err(
            directory.error_context("copy the target's executables to", directory.path()),
        )?;
    }
    Ok(directory)
}

/// Returns the kind of sandbox for the run. If the plan leaves that open and the machine forbids
/// namespaces, prints a note and adapts the plan.
fn select_sandbox(adapter: &mut MachineAdapter<'_>) -> Result<SandboxSetting, Failure> {
    let requested = &adapter.plan().backends;
    if requested.sandbox != SandboxSetting::Auto {
        return Ok(requested.sandbox);
    }
    // A network backend needs namespaces, so naming one requests them.
    if requested.network != BackendPreference::Auto {
        return Ok(SandboxSetting::Namespaces);
    }

    let failed = |error| Failure::harness(format!("cannot test for namespaces: {error}"));
    if namespace_obstacle().map_err(failed)?.is_none() {
        return Ok(SandboxSetting::Namespaces);
    }
    print_error_line(
        "ordeal: namespaces are not allowed here, so this run uses `--sandbox unprivileged`, which \
         has fewer faults (see `ordeal doctor`)",
    );
    adapter.leave_namespaces()?;
    Ok(SandboxSetting::Unprivileged)
}

/// Enters a sandbox of namespaces, and selects the network and disk backends in it.
fn set_up_namespaces(
    adapter: &mut MachineAdapter<'_>,
    cleanup: impl FnOnce(),
) -> Result<(LocalSite, BackendChoices), Failure> {
    let sandbox = enter_with_cleanup(cleanup).map_err(Failure::harness)?;
    probe_event_holding(adapter, &sandbox)?;

    let (network, disk) = select_backends(adapter, |plan| {
        // Some faults work only with the user-space switch, which then overrides the preference.
        let faults = plan.possible_faults();
        let needs_switch = faults
            .faults
            .iter()
            .any(|planned| planned.fault.needs_switch());
        let preference = if needs_switch {
            BackendPreference::Switch
        } else {
            plan.backends.network
        };
        let (mut network, mut rows) = choose_network(&sandbox, preference, &faults.needs());
        if preference != plan.backends.network {
            network.why = "iptables cannot hold or wait for packets".to_owned();
        }

        let (disk, disk_rows) = select_disks(plan, &sandbox)?;
        rows.extend(disk_rows);
        Ok(((network, disk), rows))
    })?;

    let site = LocalSite {
        isolation: Isolation::Namespaces(sandbox, network.backend),
        disks: disk.as_ref().map(|disk| disk.kind),
    };
    let choices = BackendChoices {
        network: Some(network.to_string()),
        disk: disk.map(|disk| disk.reason),
    };
    Ok((site, choices))
}

/// Adapts the plan if a fault waits for a protocol event, and this machine has no FUSE. Such a
/// fault holds the node while it writes the event to a FUSE file.
fn probe_event_holding(adapter: &mut MachineAdapter<'_>, sandbox: &Sandbox) -> Result<(), Failure> {
    if !adapter.plan().possible_faults().holds_events() {
        return Ok(());
    }
    // The probe of a power loss mounts a FUSE file system, so it doubles as a test for FUSE.
    let rows = examine(sandbox, &[FaultClass::PowerLoss].into());
    if let Some(row) = rows.iter().find(|row| !row.is_available()) {
        adapter.hold_no_events(row.reason().unwrap_or_default())?;
    }
    Ok(())
}

/// Sets up a run without namespaces, which has only one backend each for the network and the disk.
fn set_up_unprivileged(
    adapter: &mut MachineAdapter<'_>,
    cleanup: impl FnOnce(),
) -> Result<(LocalSite, BackendChoices), Failure> {
    let cleanup = || {
        // A harness that was killed has not removed its secrets.
        crate::store::remove_abandoned_secrets();
        cleanup();
    };
    let mark = enter_unprivileged(cleanup).map_err(Failure::harness)?;
    let disks = select_backends(adapter, |plan| {
        let needs = plan.possible_faults().needs();
        let disks = needs.disk_fault_kinds().first().map(|_| DiskKind::Seccomp);
        Ok((disks, examine_unprivileged(mark, Some(&needs))))
    })?;

    let choices = BackendChoices {
        network: Some("relay: needs no namespaces".to_owned()),
        disk: disks.map(|_| "seccomp: needs no namespaces".to_owned()),
    };
    let isolation = Isolation::Unprivileged(mark);
    Ok((LocalSite { isolation, disks }, choices))
}

/// Calls `probe`, which selects backends for a plan and returns them with their probes' results. If
/// a probe failed, generates faults that do not need its class, and calls `probe` again.
fn select_backends<T>(
    adapter: &mut MachineAdapter<'_>,
    probe: impl Fn(&Plan) -> Result<(T, Vec<Row>), Failure>,
) -> Result<T, Failure> {
    loop {
        let (backends, rows) = probe(adapter.plan())?;
        let missing: Vec<&Row> = rows.iter().filter(|row| !row.is_available()).collect();
        if missing.is_empty() {
            return Ok(backends);
        }

        let has_new_faults = adapter.exclude_unavailable(&missing)?;
        if !has_new_faults {
            let missing: Vec<String> = missing.into_iter().map(row_text).collect();
            return Err(Failure::usage(format!(
                "this machine does not support all faults in the plan (see `ordeal doctor`):\n{}",
                missing.join("\n")
            )));
        }
    }
}

/// A disk backend, and the reason for choosing it.
struct DiskChoice {
    kind: DiskKind,
    reason: String,
}

/// Selects the simulated FUSE disk for a plan that has no need for it but benefits from it, if the
/// machine supports it.
fn optional_disk(plan: &Plan, sandbox: &Sandbox) -> Option<DiskChoice> {
    let reason = if plan.wants_skewed_file_times() {
        "fuse: file times follow clock faults"
    } else if plan.backends.prefers_fuse {
        "fuse: as in a default run"
    } else {
        return None;
    };

    let rows = examine(sandbox, &[FaultClass::PowerLoss].into());
    let is_available = rows.iter().all(Row::is_available);
    is_available.then(|| DiskChoice {
        kind: DiskKind::Fuse,
        reason: reason.to_owned(),
    })
}

/// Selects the disk backend. Also returns the results of its probes.
fn select_disks(plan: &Plan, sandbox: &Sandbox) -> Result<(Option<DiskChoice>, Vec<Row>), Failure> {
    match plan.backends.disk {
        DiskSetting::Backend(preference) => {
            let (choice, rows) = choose_disks(sandbox, preference, &plan.possible_faults().needs());
            let choice = choice.map(|choice| DiskChoice {
                kind: choice.backend.into(),
                reason: choice.to_string(),
            });
            Ok((choice.or_else(|| optional_disk(plan, sandbox)), rows))
        }
        DiskSetting::Real(real) => {
            let unavailable = |error| Failure::usage(format!("cannot use --disk {real}: {error}"));
            real.check(sandbox).map_err(unavailable)?;
            let choice = DiskChoice {
                kind: DiskKind::Real(real),
                reason: format!("{real}: as requested"),
            };
            Ok((Some(choice), Vec::new()))
        }
    }
}
