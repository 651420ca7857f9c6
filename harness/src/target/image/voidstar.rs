//! Hides `libvoidstar.so`, the library of the Antithesis testing service, in a container.
//!
//! A program that uses an Antithesis SDK writes its assertions to a file, which ordeal reads. If
//! the SDK finds the library at its fixed path, it reports to the library instead, and ordeal sees
//! nothing. The library cannot be deleted, because instrumented programs are linked with it, so it
//! moves to a directory in `LD_LIBRARY_PATH`.

use super::root;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;

/// The path at which the SDKs look for the library.
pub(crate) const VOIDSTAR: &str = "/usr/lib/libvoidstar.so";
/// The directory to which it moves.
const VOIDSTAR_DIR: &str = "/usr/lib/ordeal";

/// Moves the library of the file system at `root`, if it has one, and sets its modification time to
/// `modified`.
pub(super) fn hide(root: &Path, modified: SystemTime) -> io::Result<()> {
    let resolve = |path: &str| root::resolve(root, path.as_ref());
    let Some(library) = resolve(VOIDSTAR).ok().filter(|path| path.is_file()) else {
        return Ok(());
    };
    let directory = resolve(VOIDSTAR_DIR)?;
    let name = "libvoidstar.so";
    fs::create_dir_all(&directory)?;
    fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
    root::remove(&directory.join(name))?;
    fs::copy(library, directory.join(name))?;
    File::open(directory.join(name))?.set_modified(modified)?;
    root::remove(&resolve("/usr/lib")?.join(name))
}

/// Lets `command`, which runs in this process's container, load the library if it was moved.
pub(crate) fn link_voidstar(command: &mut Command) {
    if Path::new(VOIDSTAR_DIR).is_dir() {
        let search_path = command
            .get_envs()
            .find(|&(name, _)| name == "LD_LIBRARY_PATH");
        let search_path = search_path.and_then(|(_, value)| Some(format!("{}:", value?.display())));
        command.env(
            "LD_LIBRARY_PATH",
            search_path.unwrap_or_default() + VOIDSTAR_DIR,
        );
    }
}
