//! The file to which all processes of a node write their Antithesis SDK assertions. They find it
//! through the variable `ANTITHESIS_SDK_LOCAL_OUTPUT`.
//!
//! Most SDKs truncate it when they start, and then write at their own offset, so programs that
//! shared an ordinary file would destroy each other's records. A pipe does not help, because Go's
//! SDK discards everything if it cannot truncate.

use nix::libc::{O_NOFOLLOW, O_PATH};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use ordeal_nemesis::internal::{Sink, Writer};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};

/// The name that Antithesis gives the file in its output directory. Scripts use it directly.
const USUAL_NAME: &str = "sdk.jsonl";

/// A mounted output file. Dropping it removes it.
pub(super) struct SdkOutput {
    path: PathBuf,
    sink: Option<Sink>,
    /// The writes to the sink, if there is one.
    pub(super) writes: Receiver<(Writer, Vec<u8>)>,
}

impl SdkOutput {
    /// Creates the file `path` as a [`Sink`], a FUSE file that passes on every write. Without FUSE,
    /// it is a link that leads each process to a file of its own, which is in the same directory
    /// and is named after its pid.
    pub(super) fn mount(path: PathBuf) -> io::Result<Self> {
        File::create(&path)?;
        let (sender, writes) = channel();
        let receive = move |writer, bytes: &[u8]| drop(sender.send((writer, bytes.to_vec())));
        let sink = Sink::mount(&path, receive).ok();
        let output = SdkOutput { path, sink, writes };
        if output.sink.is_none() {
            link_to_pid(&output.path)?;
        }

        let name = output.path.file_name().unwrap_or_default();
        symlink(name, output.path.with_file_name(USUAL_NAME))?;
        Ok(output)
    }
}

/// Makes `path` a link that leads each process to the file that is named after its pid.
///
/// `/proc/self` is a relative link whose text is the pid of the process that reads it. Mounted on
/// `path`, it therefore resolves to that name in the directory of `path`.
fn link_to_pid(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;

    // This link is only the mount point, so its text does not matter.
    symlink("pid", path)?;

    // `mount` follows links in its paths. To mount the links themselves, open them without
    // following them, and name them by their descriptors.
    let mut options = File::options();
    options.read(true).custom_flags(O_PATH | O_NOFOLLOW);
    let links = [options.open("/proc/self")?, options.open(path)?];
    let name = |link: &File| format!("/proc/self/fd/{}", link.as_raw_fd());
    let [source, target] = links.each_ref().map(name);
    let none = None::<&str>;
    Ok(mount(
        Some(&*source),
        &*target,
        none,
        MsFlags::MS_BIND,
        none,
    )?)
}

impl Drop for SdkOutput {
    fn drop(&mut self) {
        drop(fs::remove_file(self.path.with_file_name(USUAL_NAME)));
        // The mount ends with the sandbox in any case.
        if self.sink.take().is_none() {
            let _ = umount2(&self.path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
        }
        let _ = fs::remove_file(&self.path);
    }
}
