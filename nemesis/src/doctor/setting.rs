//! Reports the kernel settings and device permissions that matter when running without root.
//!
//! Only probes determine whether a fault is available. These settings explain why a probe failed,
//! and which command fixes it.

use std::{
    fmt,
    fs::{self, OpenOptions},
    io,
    os::unix::fs::{FileTypeExt, PermissionsExt},
    path::Path,
};

use nix::unistd::geteuid;

/// The current state of a kernel setting or device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The sysctl name or device path, such as `user.max_user_namespaces` or `/dev/fuse`.
    pub name: &'static str,
    /// The current value of the setting, or the mode of the device.
    pub value: String,
    /// The consequence of the current value and the command that changes it, or `None` if no change
    /// is needed.
    pub remedy: Option<String>,
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}", self.name, self.value)
    }
}

/// Settings that can block user namespaces, their capabilities, or another namespace of the sandbox
/// (`sandbox/namespaces.rs`). Each entry is the name, the blocking value and the suggested value.
const SYSCTLS: [(&str, &str, &str); 8] = [
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("user.max_user_namespaces", "0", "15000"),
    ("user.max_pid_namespaces", "0", "15000"),
    ("user.max_net_namespaces", "0", "15000"),
    ("user.max_mnt_namespaces", "0", "15000"),
    ("user.max_uts_namespaces", "0", "15000"),
    ("user.max_ipc_namespaces", "0", "15000"),
];

/// The devices in use. Each entry is the path, the kernel module and the consequence of its
/// absence.
const DEVICES: [(&str, &str, &str); 2] = [
    (
        "/dev/net/tun",
        "tun",
        "the switch uses packet sockets instead",
    ),
    (
        "/dev/fuse",
        "fuse",
        "power loss and data damage faults are unavailable",
    ),
];

/// Returns the relevant settings that this kernel has, in a fixed order. Call it outside a sandbox,
/// which has its own limits.
pub fn settings() -> Vec<Setting> {
    let read = |path: &str| fs::read_to_string(path).ok();
    let kernel = SYSCTLS
        .into_iter()
        .filter_map(|(name, bad, good)| sysctl_setting(name, bad, good, read));
    let devices = DEVICES.into_iter().map(|(path, module, consequence)| {
        device_setting(path, module, consequence, inspect_device(Path::new(path)))
    });
    kernel.chain(devices).collect()
}

/// Reads a sysctl. Returns `None` if the kernel lacks it, as several exist only in one
/// distribution's patches.
fn sysctl_setting(
    name: &'static str,
    bad: &str,
    good: &str,
    read: impl Fn(&str) -> Option<String>,
) -> Option<Setting> {
    let text = read(&format!("/proc/sys/{}", name.replace('.', "/")))?;
    let value = text.trim().to_owned();
    let remedy = (value == bad).then(|| {
        format!(
            "the sandbox cannot be created without root; use sudo, or run `sudo sysctl -w \
             {name}={good}` (to persist it: `echo {name}={good} | sudo tee \
             /etc/sysctl.d/60-ordeal.conf`)"
        )
    });
    Some(Setting {
        name,
        value,
        remedy,
    })
}

/// The result of opening a device.
enum DeviceAccess {
    Granted,
    /// The device's mode denies access to this user.
    DeniedByMode,
    /// Access was denied although the mode allows it.
    DeniedByMount,
}

/// Returns the mode of the device at `path`, and whether this user can open it for reading and
/// writing. The device is actually opened, because a `nodev` mount denies access regardless of the
/// mode.
fn inspect_device(path: &Path) -> io::Result<(u32, DeviceAccess)> {
    let metadata = fs::metadata(path)?;
    if !metadata.file_type().is_char_device() {
        return Err(io::Error::other("not a character device"));
    }
    let mode = metadata.permissions().mode() & 0o7777;
    let access = match OpenOptions::new().read(true).write(true).open(path) {
        Ok(_) => DeviceAccess::Granted,
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
        Err(_) if mode == 0o666 || geteuid().is_root() => DeviceAccess::DeniedByMount,
        Err(_) => DeviceAccess::DeniedByMode,
    };
    Ok((mode, access))
}

fn device_setting(
    path: &'static str,
    module: &str,
    consequence: &str,
    found: io::Result<(u32, DeviceAccess)>,
) -> Setting {
    let (value, remedy) = match found {
        Ok((mode, DeviceAccess::Granted)) => (format!("{mode:04o}"), None),
        Ok((mode, DeviceAccess::DeniedByMount)) => (
            format!("{mode:04o}, but access is denied"),
            Some(format!(
                "{consequence}; the device is on a `nodev` mount (see `findmnt -T {path}`): \
                 remount it without that option, or start the container with `--device {path}`"
            )),
        ),
        Ok((mode, DeviceAccess::DeniedByMode)) => (
            format!("{mode:04o}, which denies access to this user"),
            Some(format!(
                "{consequence}; use sudo, or run `sudo chmod 0666 {path}` (udev's default mode)"
            )),
        ),
        Err(error) => (
            format!("unavailable: {error}"),
            Some(format!(
                "{consequence}; run `sudo modprobe {module}`, or start the container with \
                 `--device {path}`"
            )),
        ),
    };

    Setting {
        name: path,
        value,
        remedy,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(setting: &Setting) -> String {
        format!("{setting} => {}", setting.remedy.as_deref().unwrap_or("ok"))
    }

    #[test]
    fn blocking_sysctl_has_a_remedy() {
        let lines = SYSCTLS.map(|(name, bad, good)| {
            let setting = |value: &'static str| {
                let path = format!("/proc/sys/{}", name.replace('.', "/"));
                let read = move |file: &str| (file == path).then(|| format!("{value}\n"));
                sysctl_setting(name, bad, good, read).unwrap()
            };
            assert!(setting(bad).remedy.is_some());
            assert_eq!(setting(good).remedy, None);
            assert_eq!(sysctl_setting(name, bad, good, |_| None), None);
            describe(&setting(bad))
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn inaccessible_device_has_a_remedy() {
        let [_, (path, module, consequence)] = DEVICES;
        let settings = [
            Ok((0o666, DeviceAccess::Granted)),
            Ok((0o600, DeviceAccess::DeniedByMode)),
            Ok((0o666, DeviceAccess::DeniedByMount)),
            Err(io::Error::from_raw_os_error(libc::ENOENT)),
        ]
        .map(|found| device_setting(path, module, consequence, found));
        let has_remedy = settings.each_ref().map(|setting| setting.remedy.is_some());
        assert_eq!(has_remedy, [false, true, true, true]);
        insta::assert_snapshot!(settings.each_ref().map(describe).join("\n"));
    }
}
