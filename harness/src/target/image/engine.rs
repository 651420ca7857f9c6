//! Resolves the name of an image through docker, podman or skopeo, which know the user's
//! registries and logins.
//!
//! Such a program is called an engine here. It only exports the image, and never runs it.

use super::archive::Archive;
use super::cache::{Cache, Image};
use crate::output::console::print_error_line;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

/// The programs, in the order in which they are tried.
const ENGINES: [&str; 3] = ["docker", "podman", "skopeo"];
/// The prefix of the name of an image that was built on this machine, and is never pulled.
pub(crate) const LOCAL: &str = "local://";
/// The archive that an engine writes into its working directory.
const ARCHIVE: &str = "image.tar";

/// Returns the image `name` from the first installed engine that provides it.
pub(super) fn fetch(name: &str, cache: &Cache) -> io::Result<Image> {
    let (name, engines, may_pull) = match name.strip_prefix(LOCAL) {
        // skopeo is used only for registries.
        Some(local) => (local, &ENGINES[..2], false),
        None => (name, &ENGINES[..], true),
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-/:@[]".contains(c);
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(is_plain) {
        let message = "it is not a valid name; start the path of an archive with ./";
        return Err(io::Error::other(message));
    }
    let mut failures = Vec::new();
    for engine in engines {
        match identify(engine, name, may_pull) {
            Ok(identity) => return export(engine, name, &identity, cache),
            // This engine is not installed.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => failures.push(error.to_string()),
        }
    }
    if failures.is_empty() {
        failures.push(format!(
            "it requires one of {}, and none is installed",
            engines.join(", ")
        ));
    }
    Err(io::Error::other(format!(
        "{}; alternatively, set `image` to the path of a `docker save` archive",
        failures.join("; ")
    )))
}

/// Returns the image's identity: bytes that change whenever `name` refers to another image. Pulls a
/// missing image if it `may_pull`.
fn identify(engine: &str, name: &str, may_pull: bool) -> io::Result<Vec<u8>> {
    let here = Path::new(".");
    if engine == "skopeo" {
        let remote = format!("docker://{name}");
        return run(engine, &["inspect", "--config", "--raw", &remote], here);
    }
    let inspect = || {
        run(
            engine,
            &["image", "inspect", "--format={{.Id}}", name],
            here,
        )
    };
    match inspect() {
        Err(error) if may_pull && error.kind() != io::ErrorKind::NotFound => {
            print_error_line(format_args!("pulling {name} with {engine}"));
            run(engine, &["pull", name], here)?;
            inspect()
        }
        identity => identity,
    }
}

/// Returns the image from the cache, and adds it first if necessary.
fn export(engine: &str, name: &str, identity: &[u8], cache: &Cache) -> io::Result<Image> {
    if let Some(image) = cache.recall(identity) {
        return Ok(image);
    }
    let change = cache.lock()?;
    // Another run may have added the image while this one waited for the lock.
    if let Some(image) = cache.recall(identity) {
        return Ok(image);
    }
    print_error_line(format_args!("exporting {name} with {engine}"));
    let from = format!("docker://{name}");
    let to = format!("docker-archive:{ARCHIVE}");
    let args: &[&str] = match engine {
        "skopeo" => &["copy", &from, &to],
        _ => &["save", "--output", ARCHIVE, name],
    };
    run(engine, args, &change.partial)?;
    let archive = Archive::open(&change.partial.join(ARCHIVE))?;
    let image = change.unpack(name, &archive, &archive.manifest(None)?)?;
    Cache::remember(identity, &image)?;
    Ok(image)
}

/// Runs `engine` in `directory` and returns its output. The error's kind is `NotFound` if it is not
/// installed.
fn run(engine: &str, args: &[&str], directory: &Path) -> io::Result<Vec<u8>> {
    let mut command = Command::new(engine);
    command.args(args).current_dir(directory);
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let printed = String::from_utf8_lossy(&output.stderr);
    let reason = printed.lines().rfind(|line| !line.trim().is_empty());
    let reason = reason.map_or_else(|| output.status.to_string(), str::to_owned);
    let args = args.join(" ");
    Err(io::Error::other(format!(
        "`{engine} {args}` failed: {reason}"
    )))
}
