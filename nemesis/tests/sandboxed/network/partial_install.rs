//! Tests iptables faults that can be only partially installed.
//!
//! On one node, the base chains are deleted, so that `iptables-restore` really fails. On another, a
//! wrapper script fails to remove rules for as long as a marker file exists.

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use ordeal_nemesis::{
    Edge, Effect, Grudge,
    doctor::choose,
    injector::FaultPhase,
    network::{BackendPreference, Iptables, IptablesOptions, Network, NetworkError, PacketSeed},
    sandbox::{self, Sandbox},
};

use crate::support::{
    self, N1, N2, in_node, matched,
    probes::Probes,
    run::{Report, Run, schedule},
};

const RESTORE: &str = "iptables-restore";

/// Finds the real `iptables-restore`, also in the sbin directories that a user's `PATH` may omit.
fn real() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let more = ["/usr/local/sbin", "/usr/sbin", "/sbin"].map(PathBuf::from);
    let directories = std::env::split_paths(&path).chain(more);
    directories
        .map(|directory| directory.join(RESTORE))
        .find(|file| file.is_file())
}

/// Runs [`run_partial_installs`] in a child process that has the wrapper script first on its
/// `PATH`.
pub(crate) fn partially_installed_fault_is_tracked_until_healed() {
    let Some(real) = real() else {
        return support::lacks("iptables", "no iptables-restore (`apt install iptables`)");
    };
    let directory = tempfile::tempdir().unwrap();
    let [script, stuck] = [RESTORE, "stuck"].map(|name| directory.path().join(name));
    let text = format!(
        "#!/bin/sh\nrules=$(cat)\n\
         case $rules in *'-X ORDEAL-'*)\n\
         here=$(readlink /proc/self/ns/net)\n\
         if [ \"$(cat {stuck} 2>/dev/null)\" = \"$here\" ]; then\n\
         echo stuck >&2; exit 4; fi;; esac\n\
         printf '%s\\n' \"$rules\" | {real} \"$@\"\n",
        stuck = stuck.display(),
        real = real.display(),
    );
    fs::write(&script, text).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    let path = std::env::var("PATH").unwrap_or_default();
    let path = format!("{}:{path}", directory.path().display());
    let mut command = support::case("run_partial_installs");
    let output = command.arg(&stuck).env("PATH", path).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    match support::lacking(&printed) {
        Some(why) => support::lacks("iptables", why),
        None => assert!(output.status.success(), "{printed}"),
    }
}

/// Returns the reason why this machine cannot run the test, if any.
fn missing(sandbox: &Sandbox) -> Option<String> {
    let schedule = schedule(&["0+1 isolate n1", "0+1 packets all: loss 5%"]);
    let (_, rows) = choose(sandbox, BackendPreference::Iptables, &schedule);
    let row = rows.into_iter().find(|row| !row.is_available())?;
    Some(format!("{}: {}", row.mechanism, row.result.unwrap_err()))
}

/// An iptables network of three nodes, in which no fault can be installed on n2.
struct PartialInstall {
    network: Arc<Iptables>,
    /// The marker file, which names the namespace in which removals fail.
    stuck: PathBuf,
}

pub(crate) fn run_partial_installs(args: &[String]) {
    let sandbox = sandbox::enter().unwrap();
    if let Some(why) = missing(&sandbox) {
        return support::lacks("iptables", why);
    }
    let network = Iptables::create(&sandbox, 3, &IptablesOptions::default()).unwrap();
    let fixture = PartialInstall {
        network: Arc::new(network),
        stuck: Path::new(&args[0]).to_owned(),
    };
    fixture.break_n2();
    let mut probes = Probes::new(&*fixture.network);
    fixture.failed_partition_is_rolled_back(&mut probes);
    fixture.partition_stays_listed_if_rollback_fails(&mut probes);
    fixture.packet_fault_stays_listed_if_rollback_fails(&mut probes);
    fixture.injector_retries_the_heal(&mut probes);
    fixture.end_of_run_retries_the_heal(&mut probes);
    fixture.unhealed_fault_is_reported();
}

impl PartialInstall {
    /// Deletes the base chains for partitions and packet faults on n2.
    fn break_n2(&self) {
        let mut command = Command::new(real().unwrap());
        command.arg("--noflush").stdin(Stdio::piped());
        self.network.namespace(N2).contain(&mut command);
        let mut child = command.spawn().unwrap();
        let rules = "*filter\n-F ORDEAL-IN\n-X ORDEAL-CUT\n-X ORDEAL-SHAPE\nCOMMIT\n";
        let input = child.stdin.as_mut().unwrap();
        input.write_all(rules.as_bytes()).unwrap();
        assert!(child.wait().unwrap().success());
    }

    fn break_removal(&self) {
        let read = || fs::read_link("/proc/thread-self/ns/net").unwrap();
        let here = in_node(&*self.network, N1, read);
        fs::write(&self.stuck, here.to_str().unwrap()).unwrap();
    }

    fn repair_removal(&self) {
        fs::remove_file(&self.stuck).unwrap();
    }

    fn grudge() -> Grudge {
        Grudge::isolate(N1, 3)
    }

    /// Returns the edges of the partition that are enforced on n1.
    fn at_n1() -> Grudge {
        let grudge = Self::grudge();
        grudge.edges().filter(|edge| edge.to == N1.into()).collect()
    }

    fn failed_partition_is_rolled_back(&self, probes: &mut Probes) {
        let error = self.network.cut(&Self::grudge()).unwrap_err();
        assert!(matches!(error, NetworkError::Tool { .. }), "{error}");
        assert_eq!(self.network.cuts(), []);
        probes.assert_blocked(&Grudge::default(), "after a failed installation");
    }

    fn partition_stays_listed_if_rollback_fails(&self, probes: &mut Probes) {
        self.break_removal();
        let error = self.network.cut(&Self::grudge()).unwrap_err();
        matched!(&error, NetworkError::Half { at, .. } if at == "n1");
        let cut = matched!(&self.network.cuts()[..], [cut] => *cut);
        probes.assert_blocked(&Self::at_n1(), "after a failed rollback");
        self.network.heal(cut).unwrap_err();
        assert_eq!(self.network.cuts(), [cut]);
        self.repair_removal();
        self.network.heal(cut).unwrap();
        assert_eq!(self.network.cuts(), []);
        probes.assert_blocked(&Grudge::default(), "after the heal");
    }

    fn packet_fault_stays_listed_if_rollback_fails(&self, probes: &mut Probes) {
        let edges: BTreeSet<Edge> = Self::grudge().edges().collect();
        let shape = || {
            let seed = PacketSeed { seed: 1, fault: 1 };
            let shaping = "loss 100%".parse().unwrap();
            self.network.shape(&edges, &shaping, seed).unwrap_err()
        };
        let error = shape();
        assert!(!matches!(error, NetworkError::Half { .. }), "{error}");
        assert_eq!(self.network.shapings(), []);
        probes.assert_blocked(&Grudge::default(), "after a failed installation");
        self.break_removal();
        let error = shape();
        assert!(matches!(error, NetworkError::Half { .. }), "{error}");
        probes.assert_blocked(&Self::at_n1(), "after a failed rollback");
        let shaping = matched!(&self.network.shapings()[..], [shaping] => *shaping);
        self.network.unshape(shaping).unwrap_err();
        self.repair_removal();
        self.network.unshape(shaping).unwrap();
        assert_eq!(self.network.shapings(), []);
        probes.assert_blocked(&Grudge::default(), "after the heal");
    }

    /// Injects `fault` with removals failing, until it reaches the phase `repaired_at`.
    fn run(&self, fault: &str, repaired_at: Option<FaultPhase>) -> Report {
        self.break_removal();
        let run = Run::on_network(self.network.clone());
        let report = run.inject(&schedule(&[&format!("0+300 {fault}")]), |event| {
            if repaired_at == Some(event.what) && self.stuck.exists() {
                self.repair_removal();
            }
        });
        let effect = &report.record().effect;
        assert!(matches!(effect, Effect::Indeterminate(_)), "{effect}");
        report
    }

    fn injector_retries_the_heal(&self, probes: &mut Probes) {
        let report = self.run("isolate n1", Some(FaultPhase::Healing));
        assert!(report.record().healed, "{report:?}");
        let expected = [
            FaultPhase::Injecting,
            FaultPhase::Healing,
            FaultPhase::Indeterminate,
        ];
        assert_eq!(report.phases(), expected);
        probes.assert_blocked(&Grudge::default(), "after the heal");
    }

    fn end_of_run_retries_the_heal(&self, probes: &mut Probes) {
        for fault in ["isolate n1", "packets n1: loss 100%"] {
            let report = self.run(fault, Some(FaultPhase::Indeterminate));
            assert!(report.record().healed, "{report:?}");
            let last = [FaultPhase::Indeterminate, FaultPhase::Indeterminate];
            assert!(report.phases().ends_with(&last), "{report:?}");
            probes.assert_blocked(&Grudge::default(), "after the run");
        }
    }

    fn unhealed_fault_is_reported(&self) {
        let report = self.run("isolate n1", None);
        assert!(!report.record().healed, "{report:?}");
        let last = [FaultPhase::Indeterminate, FaultPhase::Indeterminate];
        assert!(report.phases().ends_with(&last), "{report:?}");
        assert_eq!(self.network.cuts().len(), 1);
    }
}
