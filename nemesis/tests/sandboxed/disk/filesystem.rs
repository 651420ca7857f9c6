//! Compares the behavior of a simulated disk with tmpfs, for the same system calls.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Seek, Write},
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::Path,
};

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use ordeal_nemesis::sandbox::Sandbox;

use super::fixture;

pub(crate) fn simulated_disk_behaves_like_tmpfs(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let simulated = exercise(&fixture.path);
    let tmpfs = tempfile::tempdir_in("/dev/shm").unwrap();
    assert_eq!(simulated, exercise(tmpfs.path()));
}

/// Performs a series of file system operations under `top`, and returns their results.
fn exercise(top: &Path) -> Vec<String> {
    let mut seen = Vec::new();
    macro_rules! record {
        ($operation:expr) => {
            let result = $operation.map_err(|error| error.raw_os_error());
            seen.push(format!("{}: {result:?}", stringify!($operation)));
        };
    }
    let at = |name: &str| top.join(name);
    record!(fs::create_dir(at("d")));
    record!(fs::create_dir(at("d")));
    record!(fs::write(at("d/a"), vec![7; 100_000]));
    fs::set_permissions(at("d/a"), fs::Permissions::from_mode(0o640)).unwrap();
    record!(fs::metadata(at("d/a")).map(|file| (file.len(), file.mode())));
    record!(fs::remove_dir(at("d")));
    record!(fs::hard_link(at("d/a"), at("b")));
    record!(fs::metadata(at("b")).map(|file| file.nlink()));
    record!(symlink("d/a", at("s")));
    record!(fs::read(at("s")).map(|bytes| bytes.len()));
    record!(fs::remove_file(at("d/a")));
    record!(fs::read(at("s")));
    record!(fs::rename(at("b"), at("d/c")));
    fs::write(at("e"), "new").unwrap();
    record!(fs::rename(at("e"), at("d/c")));
    record!(fs::read_to_string(at("d/c")));
    record!(fs::rename(at("d"), at("d/d")));

    let mut file = File::options().append(true).open(at("d/c")).unwrap();
    file.write_all(b" end").unwrap();
    file.set_len(9000).unwrap();
    record!(fs::read(at("d/c")).map(|bytes| (bytes[..10].to_vec(), bytes.len())));
    File::create(at("d/c")).unwrap();
    record!(fs::metadata(at("d/c")).map(|file| file.len()));

    let mut unlinked = File::create_new(at("gone")).unwrap();
    fs::remove_file(at("gone")).unwrap();
    unlinked.write_all(b"still").unwrap();
    unlinked.rewind().unwrap();
    record!(io::read_to_string(unlinked));

    for n in 0..500 {
        fs::write(at(&format!("many{n}")), "").unwrap();
    }
    let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name();
    record!(fs::read_dir(top).map(|entries| BTreeSet::from_iter(entries.map(name)).len()));

    fs::write(at("x"), "x").unwrap();
    fs::write(at("y"), "y").unwrap();
    let rename = |flags| renameat2(AT_FDCWD, &at("x"), AT_FDCWD, &at("y"), flags);
    rename(RenameFlags::RENAME_EXCHANGE).unwrap();
    record!(fs::read_to_string(at("x")));
    record!(rename(RenameFlags::RENAME_NOREPLACE).map_err(io::Error::from));
    record!(fs::read_to_string(at("nowhere")));
    record!(fs::write(at(&"n".repeat(256)), ""));
    seen
}
