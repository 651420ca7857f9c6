//! Tests what happens if another process deletes rules while a fault is active. The heal must
//! remove the rest and report the interference, and later faults must work.

use std::{
    collections::BTreeSet,
    process::Command,
    sync::{Arc, Mutex},
};

use ordeal_nemesis::{
    Edge, Effect, Grudge, Node,
    injector::FaultPhase,
    network::{Network, NetworkError, PacketSeed, PartitionId, Variant},
    sandbox::Sandbox,
};

use crate::support::{backend::Backend, matched, probes::Probes, run::Run};

pub(crate) fn deleted_rules_are_reported_with_nft(sandbox: &Sandbox) {
    disturbed(sandbox, Backend::Iptables, Variant::Nft);
}

pub(crate) fn deleted_rules_are_reported_with_legacy(sandbox: &Sandbox) {
    disturbed(sandbox, Backend::IptablesLegacy, Variant::Legacy);
}

fn disturbed(sandbox: &Sandbox, backend: Backend, variant: Variant) {
    let network: Arc<dyn Network> = backend.create(sandbox, 3).into();
    let disturbed = Disturbed {
        probes: Mutex::new(Probes::new(&*network)),
        network,
        variant,
    };
    disturbed.partition_with_deleted_rules();
    disturbed.packet_fault_with_deleted_rules();
    disturbed.deleted_jump_disturbs_all_faults();
    disturbed.injector_reports_an_indeterminate_effect();
}

struct Disturbed {
    network: Arc<dyn Network>,
    variant: Variant,
    probes: Mutex<Probes>,
}

fn isolate() -> Grudge {
    Grudge::isolate(Node(1), 3)
}

impl Disturbed {
    /// Runs `iptables` with `args` in the namespace of n1, as an unrelated process would.
    fn tamper(&self, args: &str) -> String {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new(self.variant.to_string());
        command.env("PATH", format!("{path}:/usr/local/sbin:/usr/sbin:/sbin"));
        command.env("XTABLES_LOCKFILE", "/proc/self/ns/net");
        command.args(args.split(' '));
        self.network.namespace(Node(1)).contain(&mut command);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{args}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn assert_blocked(&self, grudge: &Grudge, when: &str) {
        self.probes.lock().unwrap().assert_blocked(grudge, when);
    }

    /// Asserts that a heal removed the fault and reported interference on n1.
    fn assert_disturbed<T: std::fmt::Debug>(&self, healed: Result<T, NetworkError>, when: &str) {
        let error = healed.expect_err(when);
        matched!(&error, NetworkError::Disturbed { at, .. } if at == "n1");
        assert_eq!(self.network.cuts(), [], "{when}");
        assert_eq!(self.network.shapings(), [], "{when}");
        let rules = self.tamper("-S");
        let is_fault = |line: &str| line.contains("ORDEAL-") && line.contains(char::is_numeric);
        let fault_rules = rules.lines().filter(|line| !line.contains("--mark 0x1"));
        let left: Vec<&str> = fault_rules.filter(|line| is_fault(line)).collect();
        assert_eq!(left, [""; 0], "{when}");
    }

    fn assert_works(&self, when: &str) {
        self.assert_blocked(&Grudge::default(), when);
        let cut = self.network.cut(&isolate()).unwrap();
        self.assert_blocked(&isolate(), when);
        // The edges between n1 and the two other nodes, in both directions.
        assert_eq!(self.network.heal(cut).unwrap().total(), 4, "{when}");
        self.assert_blocked(&Grudge::default(), when);
    }

    fn partition_with_deleted_rules(&self) {
        let ways: [&[&str]; 5] = [
            &["-F"],
            &["-F", "-X"],
            &["-D INPUT -j ORDEAL-IN"],
            &["-D ORDEAL-CUT -j ORDEAL-ID"],
            &["-F ORDEAL-ID"],
        ];
        for way in ways {
            let cut = self.network.cut(&isolate()).unwrap();
            self.assert_blocked(&isolate(), "before the interference");
            let PartitionId(id) = cut;
            for args in way {
                self.tamper(&args.replace("ID", &id.to_string()));
            }
            let when = format!("after {way:?}");
            self.assert_disturbed(self.network.heal(cut), &when);
            let again = self.network.heal(cut).unwrap_err();
            assert!(matches!(again, NetworkError::NoSuchCut(_)), "{again}");
            self.assert_works(&when);
        }
    }

    fn packet_fault_with_deleted_rules(&self) {
        let edges: BTreeSet<Edge> = isolate().edges().collect();
        for way in ["-F", "-D OUTPUT -j ORDEAL-OUT"] {
            let seed = PacketSeed { seed: 1, fault: 1 };
            let shaping = "loss 100%".parse().unwrap();
            let shaping = self.network.shape(&edges, &shaping, seed).unwrap();
            self.assert_blocked(&isolate(), "before the interference");
            self.tamper(way);
            self.assert_disturbed(self.network.unshape(shaping), way);
            self.assert_works(way);
        }
    }

    fn deleted_jump_disturbs_all_faults(&self) {
        let both = [(); 2].map(|()| self.network.cut(&isolate()).unwrap());
        self.tamper("-D INPUT -j ORDEAL-IN");
        let [first, second] = both.map(|cut| self.network.heal(cut));
        matched!(first, Err(NetworkError::Disturbed { .. }));
        self.assert_disturbed(second, "the second partition was bypassed too");
        self.assert_works("after both");
    }

    fn injector_reports_an_indeterminate_effect(&self) {
        let run = Run::on_network(self.network.clone());
        let report = run.hold("isolate n1", FaultPhase::Healing, || {
            self.assert_blocked(&isolate(), "while the partition is active");
            self.tamper("-F");
        });
        let record = report.record();
        let why = matched!(&record.effect, Effect::Indeterminate(why) => why);
        assert!(record.healed, "{record:?}");
        let last = &report.events.last().unwrap().message;
        assert_eq!(last, why, "no leftover fault is reported");
        self.assert_works("after the run");
    }
}
