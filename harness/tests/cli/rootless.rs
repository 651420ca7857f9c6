//! Tests ordeal as an unprivileged user.
//!
//! If the tests run as root, they switch to an unused uid, in a private mount namespace in which
//! `/dev/net/tun` and `/dev/fuse` have the permissions under test. Otherwise they run as the
//! current user, with the existing devices.

use crate::leaks::{Machine, processes_with};
use crate::script::{DEADLINE, assert_exit, fault_and_heal};
use crate::unprivileged::confined;
use crate::{Finish, Results, prerequisite, stdout, transcript, words};
use nix::unistd::geteuid;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

tests! {
    switch_works_without_any_device: Cluster(10),
    power_loss_works_with_accessible_devices: Slow("takes 15 s"),
    doctor_shows_settings_and_their_remedies,
    namespace_limit_error_includes_the_remedy,
}

/// A uid that is not assigned to any user.
const UNUSED_UID: u32 = 23_457;

/// A script that replaces the two devices with nodes of mode `$2`, created in a private tmpfs at
/// `$1`, and then runs its remaining arguments.
const DEVICES: &str = "
    mount --make-rprivate / && mount -t tmpfs -o mode=0755 none \"$1\" &&
    mknod \"$1/tun\" c 10 200 && mknod \"$1/fuse\" c 10 229 && chmod \"$2\" \"$1\"/* &&
    mount --bind \"$1/tun\" /dev/net/tun && mount --bind \"$1/fuse\" /dev/fuse &&
    shift 2 && exec \"$@\"";

/// The environment of an unprivileged user, with a copy of the executable that this user can run.
pub(crate) struct Rootless {
    directory: Results,
    pub(crate) results: Results,
    devices: &'static str,
}

impl Rootless {
    pub(crate) fn new(devices: &'static str) -> Self {
        let (directory, results) = (Results::new(), Results::new());
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(directory.at("devices")).unwrap();
        // If this process wrote the copy, a child that another test forks could keep it open for
        // writing, and it could not be executed.
        let mut copy = Command::new("cp");
        copy.arg(env!("CARGO_BIN_EXE_ordeal"));
        copy.arg(directory.at("ordeal")).exits(0);
        if geteuid().is_root() {
            chown(results.path(), Some(UNUSED_UID), Some(UNUSED_UID)).unwrap();
        }
        Rootless {
            directory,
            results,
            devices,
        }
    }

    pub(crate) fn binary(&self) -> PathBuf {
        self.directory.at("ordeal")
    }

    /// Returns a command that runs `program` as the unprivileged user.
    pub(crate) fn command(&self, program: &Path) -> Command {
        if !geteuid().is_root() {
            return Command::new(program);
        }
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", DEVICES, "sh"]);
        command.arg(self.directory.at("devices")).arg(self.devices);
        command.args(["setpriv", "--clear-groups", "--bounding-set=-all"]);
        command.args([
            format!("--reuid={UNUSED_UID}"),
            format!("--regid={UNUSED_UID}"),
        ]);
        command.arg(program).current_dir(self.results.path());
        command.env("NO_COLOR", "1");
        command
    }

    fn ordeal(&self, args: &[&str]) -> Output {
        self.command(&self.binary()).args(args).finish()
    }

    /// Runs `ordeal run`, and asserts that it confirms its faults, finds no violation, and leaves
    /// nothing behind.
    fn run(&self, flags: &[&str]) {
        let before = Machine::snapshot();
        let results = self.results.path().to_str().unwrap();
        let output = self.ordeal(&[&["run", "--results", results], flags].concat());
        let printed = transcript(&output);
        self.results.assert_passed(&output, "faults");
        before.assert_clean(self.results.path(), &[].into(), DEADLINE);
        assert!(processes_with(&self.binary()).is_empty(), "{printed}");
    }
}

fn switch_works_without_any_device() {
    let user = Rootless::new("0600");
    let faults = [
        "kill n1",
        "pause n2",
        "isolate n3",
        "disk $leader: slow-fsync 5ms",
    ];
    let steps = String::from_iter(faults.map(fault_and_heal));
    let keys = "nodes = 3\nworkload = 'set'\nrate = 60\nseed = 6\nwarm_up = '0s'\n\
                network = 'switch'";
    user.run(&[&user.results.write_scenario(keys, &[&steps])]);
    assert_eq!(user.results.finding("scenario")["validity"], "valid");
    if geteuid().is_root() {
        let plan = user.results.read("plan.toml");
        assert!(plan.contains("network_used = \"switch"), "{plan}");
        let faults = user.results.finding("faults");
        assert_eq!(faults["details"]["type"], "confirmed");
    }
}

fn power_loss_works_with_accessible_devices() {
    prerequisite::fuse();
    let user = Rootless::new("0666");
    let flags = "--nemesis power-loss --workload set --network switch --time 10s --seed 7";
    user.run(&words(flags));
    assert!(user.results.has_proof("power-lost"));
}

/// Returns the second column of the first row of `ordeal doctor` that contains `subject`, which
/// shows whether the subject is available.
fn status<'a>(table: &'a str, subject: &str) -> &'a str {
    let mut rows = table.lines().filter(|line| !line.starts_with(' '));
    let row = rows.find(|row| row.contains(subject)).expect(table);
    row.split_whitespace().nth(1).expect(table)
}

fn doctor_shows_settings_and_their_remedies() {
    prerequisite::fuse();
    prerequisite::root();
    let doctor = |devices| {
        let output = Rootless::new(devices).ordeal(&["doctor"]);
        (stdout(&output), output.status.code())
    };
    let (open, code) = doctor("0666");
    assert_eq!(code, Some(0), "{open}");
    let available = status(&open, "sandbox");
    let (closed, _) = doctor("0600");
    for table in [&open, &closed] {
        for subject in ["sandbox", "user.max_user_namespaces", "partition"] {
            assert_eq!(status(table, subject), available, "{subject}: {table}");
        }
    }
    for subject in ["/dev/net/tun", "/dev/fuse", "power-loss"] {
        assert_eq!(status(&open, subject), available, "{subject}: {open}");
        assert_ne!(status(&closed, subject), available, "{subject}: {closed}");
    }
    for device in ["/dev/net/tun", "/dev/fuse"] {
        let remedy = format!("sudo chmod 0666 {device}");
        assert!(
            closed.contains(&remedy) && !open.contains(&remedy),
            "{closed}"
        );
    }
}

fn namespace_limit_error_includes_the_remedy() {
    prerequisite::namespaces();
    prerequisite::root();
    for arguments in [&["doctor"][..], &["run", "--sandbox", "namespaces"]] {
        let output = confined(&Results::new(), arguments).finish();
        let (table, printed) = (stdout(&output), transcript(&output));
        assert_exit(&output, if arguments == ["doctor"] { 0 } else { 70 });
        let remedy = "sudo sysctl -w user.max_user_namespaces=15000";
        assert!(printed.contains(remedy), "{printed}");
        if arguments == ["doctor"] {
            let setting = status(&table, "user.max_user_namespaces");
            assert_eq!(status(&table, "sandbox"), setting, "{table}");
        }
    }
}
