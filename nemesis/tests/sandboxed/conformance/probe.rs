//! A small server that runs as a node, performs requested operations and reports their results.
//!
//! It is unaware of faults.
//!
//! | request | action | result |
//! |---|---|---|
//! | `append FILE TEXT` | opens, appends, closes | |
//! | `over FILE SECTORS LETTER` | overwrites the first `SECTORS` sectors with `LETTER` | |
//! | `sync FILE` | opens, fsyncs, closes | |
//! | `read FILE` | | the contents in hexadecimal |
//! | `make DIRECTORY` | creates the directory | |
//! | `names` | | the sorted directory listing |
//! | `wall` | | monotonic time, Unix time and monotonic time again, in ns |
//! | `gap` | | the longest pause of a background thread since the last `gap`, in ms |

#![allow(clippy::disallowed_types, reason = "one request reads the wall clock")]

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::FileExt,
    path::Path,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use ordeal_nemesis::sandbox::Sandbox;

use crate::support::{
    backend::Backend,
    cluster::{Cluster, Setup},
    connection::{Connection, serve_all},
};

pub(crate) const SECTOR: usize = 512;

static GAP_MS: AtomicU64 = AtomicU64::new(0);

/// Starts two probes on simulated disks.
pub(crate) fn on_disks(sandbox: &Sandbox, backend: Backend) -> Cluster {
    let setup = Setup {
        backend,
        has_disks: true,
        ..Setup::new("probe", 2)
    };
    setup.start(sandbox)
}

pub(crate) fn probe(args: &[String]) {
    let began = Instant::now();
    std::thread::spawn(move || {
        let mut last = began;
        loop {
            std::thread::sleep(Duration::from_millis(20));
            let before = std::mem::replace(&mut last, Instant::now());
            GAP_MS.fetch_max(u64::try_from((last - before).as_millis()).unwrap(), Relaxed);
        }
    });
    let (node, directory) = (args[0].parse().unwrap(), Path::new(&args[0]));
    serve_all(node, &|request| respond(request, directory, began));
}

fn respond(request: &str, directory: &Path, began: Instant) -> io::Result<String> {
    let arguments: Vec<&str> = request.split(' ').collect();
    let at = |name: &str| directory.join(name);
    let nothing = |()| String::new();
    match arguments.as_slice() {
        ["append", name, text] => {
            let mut file = File::options().create(true).append(true).open(at(name))?;
            file.write_all(text.as_bytes()).map(nothing)
        }
        ["over", name, sectors, letter] => {
            let mut options = File::options();
            options.create(true).write(true).truncate(false);
            let bytes = letter.repeat(sectors.parse::<usize>().unwrap() * SECTOR);
            let file = options.open(at(name))?;
            file.write_all_at(bytes.as_bytes(), 0).map(nothing)
        }
        ["sync", name] => File::open(at(name))?.sync_all().map(nothing),
        ["read", name] => Ok(hex(&fs::read(at(name))?)),
        ["make", name] => fs::create_dir(at(name)).map(nothing),
        ["names"] => names(directory),
        ["wall"] => {
            let before = began.elapsed();
            let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            let times = [before, wall, began.elapsed()];
            Ok(times.map(|time| time.as_nanos().to_string()).join(" "))
        }
        ["gap"] => Ok(GAP_MS.swap(0, Relaxed).to_string()),
        _ => panic!("unknown request: {request}"),
    }
}

fn names(directory: &Path) -> io::Result<String> {
    let entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    let names = entries.iter().map(fs::DirEntry::file_name);
    let mut names: Vec<String> = names.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    Ok(names.join(" "))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(digits).collect()
}

/// Requests that only probes answer.
impl Connection {
    /// Returns the contents of the file `name`.
    pub(crate) fn bytes(&mut self, name: &str) -> Vec<u8> {
        unhex(&self.must(&format!("read {name}")))
    }

    /// Returns the contents of the file `name` as a string.
    pub(crate) fn text(&mut self, name: &str) -> String {
        String::from_utf8(self.bytes(name)).unwrap()
    }
}
