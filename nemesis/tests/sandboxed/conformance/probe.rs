//! A small server that runs as a node, performs requested operations and reports their results.
//!
//! It is unaware of faults. Requests and responses are single lines over TCP, and a response is
//! `ok` followed by the result, or an errno:
//!
//! | request | action | result |
//! |---|---|---|
//! | `pid` | | the pid |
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
    io::{self, BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use ordeal_nemesis::{Node, network::address};

use crate::support::line::PORT;

pub(crate) const SECTOR: usize = 512;

/// Runs the server. The arguments are `NODE DIRECTORY`.
pub(crate) fn probe(args: &[String]) {
    let node: Node = args[0].parse().unwrap();
    let probe = Probe {
        directory: args[1].clone().into(),
        began: Instant::now(),
        gap_ms: Arc::default(),
    };
    let (gap_ms, mut last) = (Arc::clone(&probe.gap_ms), probe.began);
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(Duration::from_millis(20));
            let began = std::mem::replace(&mut last, Instant::now());
            let took = u64::try_from((last - began).as_millis()).unwrap();
            gap_ms.fetch_max(took, Relaxed);
        }
    });
    let listener = TcpListener::bind((address(node), PORT)).unwrap();
    for stream in listener.incoming() {
        let (stream, probe) = (stream.unwrap(), probe.clone());
        std::thread::spawn(move || probe.serve(&stream));
    }
}

#[derive(Clone)]
struct Probe {
    directory: PathBuf,
    began: Instant,
    gap_ms: Arc<AtomicU64>,
}

impl Probe {
    fn serve(&self, stream: &TcpStream) {
        for line in BufReader::new(stream).lines() {
            let Ok(line) = line else { return };
            let response = match self.respond(&line) {
                Ok(text) => format!("ok {text}\n"),
                Err(error) => format!("{}\n", error.raw_os_error().unwrap()),
            };
            // The client may have disconnected.
            let mut stream = stream;
            let _ = stream.write_all(response.as_bytes());
        }
    }

    fn respond(&self, request: &str) -> io::Result<String> {
        let arguments: Vec<&str> = request.split(' ').collect();
        let at = |name: &str| self.directory.join(name);
        let nothing = |()| String::new();
        match arguments.as_slice() {
            ["pid"] => Ok(std::process::id().to_string()),
            ["append", name, text] => {
                let mut file = File::options().create(true).append(true).open(at(name))?;
                file.write_all(text.as_bytes()).map(nothing)
            }
            ["over", name, sectors, letter] => {
                let mut options = File::options();
                let file = options
                    .create(true)
                    .write(true)
                    .truncate(false)
                    .open(at(name))?;
                let bytes = letter.repeat(sectors.parse::<usize>().unwrap() * SECTOR);
                file.write_all_at(bytes.as_bytes(), 0).map(nothing)
            }
            ["sync", name] => File::open(at(name))?.sync_all().map(nothing),
            ["read", name] => Ok(hex(&fs::read(at(name))?)),
            ["make", name] => fs::create_dir(at(name)).map(nothing),
            ["names"] => names(&self.directory),
            ["wall"] => {
                let before = self.began.elapsed();
                let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
                let after = self.began.elapsed();
                let times = [before, wall, after].map(|time| time.as_nanos().to_string());
                Ok(times.join(" "))
            }
            ["gap"] => Ok(self.gap_ms.swap(0, Relaxed).to_string()),
            _ => panic!("unknown request: {request}"),
        }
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

/// A connection to a probe.
pub(crate) struct ProbeConnection(BufReader<TcpStream>);

impl ProbeConnection {
    /// Connects to `node` from the calling thread's namespace. `timeout` applies to the connection
    /// and to each request.
    pub(crate) fn dial(node: Node, timeout: Duration) -> io::Result<Self> {
        let to = SocketAddr::from((address(node), PORT));
        let stream = TcpStream::connect_timeout(&to, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sets the timeout for subsequent responses.
    pub(crate) fn set_timeout(&self, timeout: Duration) {
        self.0.get_ref().set_read_timeout(Some(timeout)).unwrap();
    }

    /// Sends `request` and returns the response. The inner error is an errno that the probe
    /// reported.
    pub(crate) fn request(&mut self, request: &str) -> io::Result<Result<String, i32>> {
        self.0
            .get_mut()
            .write_all(format!("{request}\n").as_bytes())?;
        self.receive()
    }

    /// Waits for a response without sending a request.
    pub(crate) fn receive(&mut self) -> io::Result<Result<String, i32>> {
        let mut line = String::new();
        if self.0.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let line = line.trim_end_matches('\n');
        Ok(match line.strip_prefix("ok ") {
            Some(text) => Ok(text.to_owned()),
            None => Err(line.parse().unwrap()),
        })
    }

    /// Sends `request` and returns its result. Panics on any error.
    pub(crate) fn must(&mut self, request: &str) -> String {
        match self.request(request) {
            Ok(Ok(text)) => text,
            other => panic!("{request}: {other:?}"),
        }
    }

    /// Sends `request`, which must fail, and returns the errno.
    pub(crate) fn errno(&mut self, request: &str) -> i32 {
        self.request(request).unwrap().expect_err(request)
    }

    /// Returns the contents of the file `name`.
    pub(crate) fn bytes(&mut self, name: &str) -> Vec<u8> {
        unhex(&self.must(&format!("read {name}")))
    }

    /// Returns the contents of the file `name` as a string.
    pub(crate) fn text(&mut self, name: &str) -> String {
        String::from_utf8(self.bytes(name)).unwrap()
    }
}
