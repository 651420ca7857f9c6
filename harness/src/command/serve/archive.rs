//! Streams a run directory as a `.tar.gz` archive.

use crate::store::node_data;
use axum::body::Body;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use tokio::io::{DuplexStream, duplex};
use tokio::task::spawn_blocking;
use tokio_util::io::{ReaderStream, SyncIoBridge};

/// The size of the buffer between the writer thread and the response, in bytes.
const BUFFER_BYTES: usize = 1 << 16;

/// Returns a response body that `write` fills on a blocking thread. If `write` fails, the body ends
/// early.
pub(super) fn streamed(
    write: impl FnOnce(SyncIoBridge<DuplexStream>) -> io::Result<()> + Send + 'static,
) -> Body {
    let (reader, writer) = duplex(BUFFER_BYTES);
    spawn_blocking(move || write(SyncIoBridge::new(writer)));
    Body::from_stream(ReaderStream::new(reader))
}

/// Returns the archive of the directory `run`, without the nodes' data directories.
pub(super) fn of(run: PathBuf) -> Body {
    streamed(move |out| {
        let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::fast()));
        archive.follow_symlinks(false);
        let name = run.file_name().unwrap_or_default().to_owned();
        append(&mut archive, &run, Path::new(&name), &node_data(&run))?;
        archive.into_inner()?.finish()?.flush()
    })
}

/// Adds the regular files below `dir` to `archive` under `name`, except for the `excluded`
/// directories.
fn append<W: Write>(
    archive: &mut tar::Builder<W>,
    dir: &Path,
    name: &Path,
    excluded: &[PathBuf],
) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let path = entry.path();
        let name = name.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() && !excluded.contains(&path) {
            append(archive, &path, &name, excluded)?;
        } else if kind.is_file() {
            archive.append_path_with_name(&path, &name)?;
        }
    }
    Ok(())
}
