//! The real file system, with the storage failpoints.
//!
//! Failpoints are placed at this layer so that an injected error takes the same code path as a real
//! I/O error.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use nix::fcntl::posix_fallocate;

use super::{Vfs, VfsFile};
use crate::defect::{Defects, SeededDefect};
use crate::failpoint::{Failpoints, Site};

/// The real file system. The default value has no failpoints or seeded defects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Direct {
    pub(crate) failpoints: Failpoints,
    pub(crate) defects: Defects,
}

impl Direct {
    fn wrap(&self, file: File, path: &Path) -> Box<dyn VfsFile> {
        let log = is_in(path, "wal").then(|| self.clone());
        let faults = log.unwrap_or_default();
        Box::new(DirectFile { file, faults })
    }
}

fn is_in(path: &Path, dir: &str) -> bool {
    path.parent().is_some_and(|parent| parent.ends_with(dir))
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|end| end == extension)
}

impl Vfs for Direct {
    fn make_dir(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir(dir)
    }

    fn is_dir(&self, dir: &Path) -> bool {
        dir.is_dir()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        fs::read_dir(dir)?.map(|entry| entry.map(name)).collect()
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn VfsFile>> {
        if is_in(path, "snap") && has_extension(path, "tmp") {
            self.failpoints.hit(Site::BeforeSnapshotWrite)?;
        }
        let file = File::create(path)?;
        Ok(self.wrap(file, path))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn VfsFile>> {
        let file = OpenOptions::new().write(true).open(path)?;
        Ok(self.wrap(file, path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if !has_extension(to, "snap") {
            return fs::rename(from, to);
        }
        self.failpoints.hit(Site::BeforeSnapshotRename)?;
        fs::rename(from, to)?;
        self.failpoints.hit(Site::AfterSnapshotRename)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if !has_extension(path, "wal") {
            return fs::remove_file(path);
        }
        self.failpoints.hit(Site::BeforePurge)?;
        fs::remove_file(path)?;
        self.failpoints.hit(Site::AfterPurge)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if self.defects.carries(SeededDefect::NamesNeverSynced) {
            return Ok(());
        }
        File::open(dir)?.sync_all()
    }

    fn has_defect(&self, defect: SeededDefect) -> bool {
        self.defects.carries(defect)
    }
}

/// An open file on the real file system. Its failpoints and defects apply only if it is in the log
/// directory.
#[derive(Debug)]
struct DirectFile {
    file: File,
    faults: Direct,
}

impl VfsFile for DirectFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.faults.failpoints.hit(Site::BeforeWrite)?;
        self.file.write_all_at(bytes, offset)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let size = i64::try_from(size).map_err(io::Error::other)?;
        Ok(posix_fallocate(&self.file, 0, size)?)
    }

    fn sync_data(&self) -> io::Result<()> {
        if self.faults.has_defect(SeededDefect::FsyncNever) {
            return Ok(());
        }
        self.faults.failpoints.hit(Site::BeforeSync)?;
        match self.file.sync_data() {
            Err(_) if self.faults.has_defect(SeededDefect::FsyncErrorIgnored) => {}
            synced => synced?,
        }
        self.faults.failpoints.hit(Site::AfterSync)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}
