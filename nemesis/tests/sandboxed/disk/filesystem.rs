//! Compares the behavior of a simulated disk with tmpfs, for the same system calls.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::Path,
};

use nix::fcntl::{RenameFlags, renameat2};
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
    let mut record = |operation: &str, result: Result<String, io::Error>| {
        let result = result.map_err(|error| error.raw_os_error());
        seen.push(format!("{operation}: {result:?}"));
    };
    let unit = |()| String::new();
    let at = |name: &str| top.join(name);
    record("mkdir", fs::create_dir(at("d")).map(unit));
    record("mkdir twice", fs::create_dir(at("d")).map(unit));
    record("write", fs::write(at("d/a"), vec![7; 100_000]).map(unit));
    record(
        "length",
        fs::metadata(at("d/a")).map(|m| m.len().to_string()),
    );
    record("mode", {
        fs::set_permissions(at("d/a"), fs::Permissions::from_mode(0o640)).unwrap();
        fs::metadata(at("d/a")).map(|m| format!("{:o}", m.mode()))
    });
    record(
        "rmdir of a non-empty directory",
        fs::remove_dir(at("d")).map(unit),
    );
    record("link", fs::hard_link(at("d/a"), at("b")).map(unit));
    record(
        "names",
        fs::metadata(at("b")).map(|m| m.nlink().to_string()),
    );
    record("symlink", symlink("d/a", at("s")).map(unit));
    record("through it", fs::read(at("s")).map(|b| b.len().to_string()));
    record("unlink", fs::remove_file(at("d/a")).map(unit));
    record("dangling", fs::read(at("s")).map(|b| b.len().to_string()));
    record("rename", fs::rename(at("b"), at("d/c")).map(unit));
    record("rename over", {
        fs::write(at("e"), "new").unwrap();
        fs::rename(at("e"), at("d/c")).map(unit)
    });
    record("read", fs::read_to_string(at("d/c")));
    record(
        "rename into itself",
        fs::rename(at("d"), at("d/d")).map(unit),
    );
    exercise_files(top, &mut record);
    seen
}

type Record<'a> = dyn FnMut(&str, io::Result<String>) + 'a;

fn exercise_files(top: &Path, record: &mut Record<'_>) {
    let unit = |()| String::new();
    let at = |name: &str| top.join(name);
    record("append and sparse", {
        let mut file = OpenOptions::new().append(true).open(at("d/c")).unwrap();
        file.write_all(b" end").unwrap();
        file.set_len(9000).unwrap();
        fs::read(at("d/c")).map(|b| format!("{:?} {}", &b[..10], b.len()))
    });
    record("truncate on open", {
        File::create(at("d/c")).unwrap();
        fs::metadata(at("d/c")).map(|m| m.len().to_string())
    });
    record("open unlinked", {
        let mut file = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(at("gone"))
            .unwrap();
        fs::remove_file(at("gone")).unwrap();
        file.write_all(b"still").unwrap();
        file.seek(SeekFrom::Start(0)).unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).map(|_| text)
    });
    for n in 0..500 {
        fs::write(at(&format!("many{n}")), "").unwrap();
    }
    record("listing", {
        let entries = fs::read_dir(top).unwrap();
        let mut names: Vec<_> = entries.map(|e| e.unwrap().file_name()).collect();
        names.sort();
        names.dedup();
        Ok(names.len().to_string())
    });
    record("exchange", {
        fs::write(at("x"), "x").unwrap();
        fs::write(at("y"), "y").unwrap();
        let cwd = nix::fcntl::AT_FDCWD;
        let both = renameat2(cwd, &at("x"), cwd, &at("y"), RenameFlags::RENAME_EXCHANGE);
        both.unwrap();
        fs::read_to_string(at("x"))
    });
    record("no replace", {
        let cwd = nix::fcntl::AT_FDCWD;
        let flag = RenameFlags::RENAME_NOREPLACE;
        renameat2(cwd, &at("x"), cwd, &at("y"), flag)
            .map(unit)
            .map_err(Into::into)
    });
    record("missing", fs::read_to_string(at("nowhere")));
    record("a long name", fs::write(at(&"n".repeat(256)), "").map(unit));
}
