//! A target written against the first release (commit f1a2ae0): a single node that keeps registers
//! in memory and serves them over HTTP. It uses deprecated APIs, so it is not a template for new
//! targets.
//!
//! **Do not adapt this code to API changes.** It represents third-party targets. If it stops
//! compiling or behaves differently, fix the public API instead.
//!
//! ```text
//! cargo run -p ordeal --example first_target -- \
//!     run --target memory --nodes 1 --workload register --nemesis none --time 5s
//! ```

#![allow(missing_docs, reason = "an executable has no public API")]
#![allow(deprecated, reason = "this tests the API of the first release")]

use ordeal::main_with;
use ordeal::target::{
    Boxed, Client, ClientError, Completion, NodeProgram, NodeSpec, Probe, Target, Targets, View,
};
use ordeal_workloads::{Key, Name, Op, Ret};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PORT: u16 = 8080;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().collect();
    match words.as_slice() {
        [_, word, address] if word == "serve" => serve(address),
        _ => main_with(&Targets::default().with(Arc::new(Memory))),
    }
}

struct Memory;

impl Target for Memory {
    fn name(&self) -> &str {
        "memory"
    }

    fn summary(&self) -> &str {
        "registers in the memory of one node"
    }

    fn workloads(&self) -> &[Name] {
        &[Name::Register]
    }

    fn defects(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        let own = node.addresses[usize::from(node.id) - 1];
        let args = vec!["serve".to_owned(), format!("{own}:{PORT}")];
        NodeProgram {
            program: std::env::current_exe().expect("the path of the running executable is known"),
            args,
        }
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        (node, PORT).into()
    }

    fn client(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(Http::new(node, deadline)?))
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        Ok(Box::new(Http::new(node, deadline)?))
    }
}

struct Http {
    http: reqwest::Client,
    node: SocketAddr,
}

impl Http {
    fn new(node: SocketAddr, deadline: Duration) -> Result<Self, ClientError> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .retry(reqwest::retry::never())
            .timeout(deadline)
            .build()?;
        Ok(Http { http, node })
    }

    async fn get(&self, path: &str) -> Result<String, reqwest::Error> {
        let request = self.http.get(format!("http://{}/{path}", self.node));
        request.send().await?.text().await
    }
}

impl Client for Http {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> Boxed<'a, Completion> {
        Box::pin(async move {
            let old =
                |expect: &Option<i64>| expect.map_or("null".to_owned(), |old| old.to_string());
            let path = match op {
                Op::Read { key: Key(key) } => format!("{key}"),
                Op::Write { key, value } => format!("{}/{value}", key.0),
                Op::Cas { key, expect, new } => format!("{}/{}/{new}", key.0, old(expect)),
                Op::Add { .. } | Op::ReadSet => return Completion::fail("UNSERVED", "no sets"),
            };
            let body = match self.get(&path).await {
                Ok(body) => body,
                Err(error) if error.is_connect() => {
                    return Completion::fail("NOT_CONNECTED", error.to_string());
                }
                Err(error) => {
                    let lost = Completion::info("CONNECTION_LOST", error.to_string());
                    return lost.harmless_if(matches!(op, Op::Read { .. }));
                }
            };
            Completion::ok(match op {
                Op::Write { .. } => Ret::Written,
                Op::Cas { .. } => Ret::Swapped(body == "true"),
                _ => Ret::Value(body.parse().ok()),
            })
        })
    }
}

impl Probe for Http {
    fn look(&mut self) -> Boxed<'_, Option<View>> {
        Box::pin(async move {
            self.get("0").await.ok()?;
            Some(View {
                role: "leader".to_owned(),
                leads: true,
                term: 1,
                pid: None,
                defects: Vec::new(),
                silent_ms: None,
                last: 0,
                applied: None,
                ahead: None,
                installed: None,
            })
        })
    }
}

type Registers = Mutex<BTreeMap<String, String>>;

/// Runs the node.
fn serve(address: &str) -> ExitCode {
    let registers: Arc<Registers> = Arc::default();
    let node = TcpListener::bind(address).expect("the node's address is free");
    for connection in node.incoming().flatten() {
        let registers = registers.clone();
        std::thread::spawn(move || respond(&connection, &registers));
    }
    ExitCode::SUCCESS
}

/// Serves `GET /KEY` (read), `GET /KEY/NEW` (write) and `GET /KEY/OLD/NEW` (compare-and-set) until
/// the connection closes.
fn respond(mut connection: &TcpStream, registers: &Registers) -> Option<()> {
    let mut lines = BufReader::new(connection).lines().map_while(Result::ok);
    loop {
        let first = lines.next()?;
        lines.find(String::is_empty)?;
        let path: Vec<&str> = first.split(' ').nth(1)?.split('/').skip(1).collect();
        let mut registers = registers.lock().ok()?;
        let key = (*path.first()?).to_owned();
        let held = registers.get(&key).cloned().unwrap_or("null".to_owned());
        let body = match path[1..] {
            [new] => {
                registers.insert(key, new.to_owned());
                "null".to_owned()
            }
            [old, new] if old == held => {
                registers.insert(key, new.to_owned());
                "true".to_owned()
            }
            [_, _] => "false".to_owned(),
            _ => held,
        };
        drop(registers);
        let length = body.len();
        let respond = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}");
        connection.write_all(respond.as_bytes()).ok()?;
    }
}
