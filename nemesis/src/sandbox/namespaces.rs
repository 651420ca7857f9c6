//! Creates the sandbox's namespaces, and diagnoses failures to do so.

use std::{fs, io};

use nix::{
    errno::Errno,
    sched::{CloneFlags, unshare},
    unistd::{getegid, geteuid},
};

use super::SandboxError;

/// Unshares the sandbox's namespaces. Returns true if this required a user namespace.
///
/// The new pid namespace applies only to children forked afterward.
pub(super) fn unshare_all() -> Result<bool, SandboxError> {
    let wanted = CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    match unshare(wanted) {
        Ok(()) => return Ok(false),
        Err(Errno::EPERM) => {}
        Err(errno) => return Err(explain("unshare", errno.into())),
    }
    let user = geteuid();
    let group = getegid();
    unshare(wanted | CloneFlags::CLONE_NEWUSER)
        .map_err(|errno| explain("unshare with a user namespace", errno.into()))?;
    // The group map can be written only after setgroups has been denied.
    for (file, text) in [
        ("/proc/self/setgroups", "deny".to_owned()),
        ("/proc/self/uid_map", format!("0 {user} 1")),
        ("/proc/self/gid_map", format!("0 {group} 1")),
    ] {
        fs::write(file, text).map_err(|source| explain(&format!("write {file}"), source))?;
    }
    Ok(true)
}

/// Returns the error for a failed `call`, with a suggested fix if the machine's settings explain
/// it.
pub(super) fn explain(call: &str, source: io::Error) -> SandboxError {
    let errno = Errno::from_raw(source.raw_os_error().unwrap_or(0));
    let advice = match advice(errno, setting) {
        // This call is made only without namespaces, so advice about them would mislead.
        _ if call == SET_MARK => None,
        // AppArmor can allow a user namespace but withhold its capabilities. Mounting /proc then
        // fails too, so this explanation takes precedence.
        Some(advice) if advice == APPARMOR => Some(advice),
        _ if call == MOUNT_PROC && errno == Errno::EPERM => Some(MASKED_PROC.to_owned()),
        advice => advice,
    };
    match advice {
        Some(advice) => SandboxError::Forbidden(format!("{call}: {source}: {advice}")),
        None => SandboxError::call(call, source),
    }
}

/// The name under which init reports a failure to mount the sandbox's /proc.
pub(super) const MOUNT_PROC: &str = "mount /proc";

/// The name under which the harness reports a failure to set its mark, the resource limit that
/// identifies a run's processes if there are no namespaces.
pub(super) const SET_MARK: &str = "set RLIMIT_LOCKS, which needs `ulimit -x unlimited`";

/// A user namespace may mount /proc only if that does not reveal paths masked in the existing one.
const MASKED_PROC: &str = "parts of /proc are masked, which container runtimes do by default; run \
                           as root outside the container, or start it with `--privileged` or \
                           `--security-opt systempaths=unconfined`";

const APPARMOR: &str = "AppArmor restricts unprivileged user namespaces; use sudo, or run \
                        `sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0`";

/// Returns the likely cause of `errno` and a fix. `setting` reads a file under `/proc`.
fn advice(errno: Errno, setting: impl Fn(&str) -> Option<String>) -> Option<String> {
    let is = |path: &str, value: &str| setting(path).as_deref() == Some(value);
    match errno {
        Errno::EPERM | Errno::EACCES => Some(
            if is(
                "/proc/sys/kernel/apparmor_restrict_unprivileged_userns",
                "1",
            ) {
                APPARMOR
            } else if is("/proc/sys/kernel/unprivileged_userns_clone", "0") {
                "unprivileged user namespaces are disabled; use sudo, or run `sudo sysctl -w \
                 kernel.unprivileged_userns_clone=1`"
            } else if seccomp_filtered(setting("/proc/self/status")) {
                "a seccomp filter, probably from a container runtime, blocks the call; start the \
                 container with `--privileged`, or with `--security-opt seccomp=unconfined \
                 --security-opt apparmor=unconfined`"
            } else {
                "neither CAP_SYS_ADMIN nor user namespaces are available; use sudo, or start the \
                 container with `--privileged`"
            }
            .to_owned(),
        ),
        // The kernel returns these errors when any namespace limit is exhausted.
        Errno::ENOSPC | Errno::EUSERS => Some(exhausted(setting)),
        Errno::EINVAL | Errno::ENOSYS => Some(
            "the kernel was built without pid, mount, network, UTS, IPC or user namespaces".into(),
        ),
        _ => None,
    }
}

/// Returns advice that names the namespace limits set to 0, or general advice if there are none.
fn exhausted(setting: impl Fn(&str) -> Option<String>) -> String {
    let kinds = ["user", "pid", "mnt", "net", "uts", "ipc"];
    let path = |kind: &str| format!("/proc/sys/user/max_{kind}_namespaces");
    let zero = kinds
        .into_iter()
        .filter(|kind| setting(&path(kind)).as_deref() == Some("0"));
    let names: Vec<String> = zero
        .map(|kind| format!("user.max_{kind}_namespaces"))
        .collect();
    if names.is_empty() {
        return "a namespace limit is exhausted; raise user.max_*_namespaces with `sudo sysctl -w`, \
             or stop the processes that hold the namespaces"
            .to_owned();
    }
    let commands: Vec<String> = names.iter().map(|name| format!("{name}=15000")).collect();
    format!(
        "{} {} 0; run `sudo sysctl -w {}`",
        names.join(" and "),
        if names.len() == 1 { "is" } else { "are" },
        commands.join(" ")
    )
}

/// Returns true if `status`, the text of `/proc/PID/status`, shows seccomp mode 2: a filter.
fn seccomp_filtered(status: Option<String>) -> bool {
    let status = status.unwrap_or_default();
    status.lines().any(|line| {
        line.strip_prefix("Seccomp:")
            .is_some_and(|mode| mode.trim() == "2")
    })
}

fn setting(path: &str) -> Option<String> {
    fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_responsible_setting() {
        let cases = [
            (
                Errno::EPERM,
                "/proc/sys/kernel/apparmor_restrict_unprivileged_userns",
                "1",
            ),
            (
                Errno::EPERM,
                "/proc/sys/kernel/unprivileged_userns_clone",
                "0",
            ),
            (Errno::EPERM, "/proc/self/status", "Name:\tx\nSeccomp:\t2"),
            (Errno::EPERM, "/proc/self/status", "Seccomp:\t0"),
            (Errno::ENOSPC, "/proc/sys/user/max_user_namespaces", "0"),
            (Errno::ENOSPC, "/proc/sys/user/max_user_namespaces", "7"),
        ];
        let lines = cases.map(|(errno, path, value)| {
            let advice = advice(errno, |file| (file == path).then(|| value.to_owned()));
            format!("{errno:?}, {path} = {value:?} => {}", advice.unwrap())
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn unexplained_failure_is_a_call_error() {
        assert_eq!(advice(Errno::ENOMEM, |_| None), None);
        let error = explain("fork", io::Error::from_raw_os_error(libc::ENOMEM));
        assert!(matches!(error, SandboxError::Call { .. }));
    }
}
