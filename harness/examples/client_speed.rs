//! Measures the overhead of a client program: the throughput of ten workers, and the latency added
//! to one request.
//!
//! ```text
//! cargo run --release -p ordeal --example client_speed
//! ```
//!
//! A Python client and a compiled client each send reads to a stub node. The node responds
//! immediately and connections are reused, so the measurement is dominated by the client. The
//! baseline is the same request without a client program.

#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

use ordeal::target::{Client, Key, Outcome, Request, System, Target};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const WORKERS: u32 = 10;
const OPERATIONS: u32 = 1_000;
const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE: &[u8] = b"17\n";

const PYTHON: &str = r#"import json, socket, sys

host, port = sys.argv[1].split(":")
node = socket.create_connection((host, int(port)))
answers = node.makefile()
print("ready", flush=True)
for line in sys.stdin:
    node.sendall(line.encode())
    print(json.dumps({"id": json.loads(line)["id"], "ok": int(answers.readline())}), flush=True)
"#;

const RUST: &str = r#"use std::io::{BufRead, BufReader, Write};

fn main() {
    let mut node = std::net::TcpStream::connect(std::env::args().nth(1).unwrap()).unwrap();
    let mut answers = BufReader::new(node.try_clone().unwrap()).lines();
    println!("ready");
    for line in std::io::stdin().lines().map_while(Result::ok) {
        node.write_all(format!("{line}\n").as_bytes()).unwrap();
        let (id, _) = line["{\"id\":".len()..].split_once(',').unwrap();
        println!("{{\"id\":{id},\"ok\":{}}}", answers.next().unwrap().unwrap());
    }
}
"#;

/// Runs the stub node, which responds to every line with the same value.
async fn serve(node: TcpListener) {
    loop {
        let (mut connection, _) = node.accept().await.unwrap();
        tokio::spawn(async move {
            let mut received = Vec::new();
            while let Ok(1..) = connection.read_buf(&mut received).await {
                if received.ends_with(b"\n") {
                    received.clear();
                    connection.write_all(RESPONSE).await.unwrap();
                }
            }
        });
    }
}

/// Creates a target whose client runs `command`. Its nodes are never started.
fn create_target(directory: &Path, command: &str, port: u16) -> System {
    let text = format!(
        "name = 'quick'\nworkloads = ['register']\nport = {port}\ncommand = ['true']\n\
         [client]\ncommand = [{command}, '{{node}}']\n"
    );
    fs::write(directory.join("target.toml"), text).unwrap();
    let target = System::read(directory, &BTreeMap::new()).unwrap();
    let run = directory.join("run");
    target.begin(&run, &[[127, 0, 0, 1].into()]).unwrap();
    target
}

async fn read(client: &mut dyn Client) {
    let request = Request::of("read", Key(1), Value::Null);
    let reply = client.invoke_request(&request).await;
    assert_eq!(reply.outcome, Outcome::Ok(json!(17)));
}

fn median(mut latencies: Vec<Duration>) -> Duration {
    latencies.sort_unstable();
    latencies[latencies.len() / 2]
}

/// Returns the median latency of a request without a client program.
fn measure_directly(node: SocketAddr) -> Duration {
    let mut connection = TcpStream::connect(node).unwrap();
    let latencies = (0..OPERATIONS).map(|id| {
        let request = format!("{{\"id\":{id},\"f\":\"read\",\"key\":1,\"value\":null}}\n");
        let mut response = [0; RESPONSE.len()];
        let start = Instant::now();
        connection.write_all(request.as_bytes()).unwrap();
        connection.read_exact(&mut response).unwrap();
        start.elapsed()
    });
    median(latencies.collect())
}

/// Returns the throughput of all workers in operations per second, and the median latency of a
/// single worker.
async fn measure(target: &System, node: SocketAddr) -> (f64, Duration) {
    let mut clients = Vec::new();
    for _ in 0..WORKERS {
        clients.push(target.connect(node, TIMEOUT).await.unwrap());
    }
    let mut latencies = Vec::new();
    for _ in 0..OPERATIONS {
        let start = Instant::now();
        read(&mut *clients[0]).await;
        latencies.push(start.elapsed());
    }
    let start = Instant::now();
    let workers = clients.into_iter().map(|mut client| {
        tokio::spawn(async move {
            for _ in 0..OPERATIONS {
                read(&mut *client).await;
            }
        })
    });
    let workers: Vec<_> = workers.collect();
    for worker in workers {
        worker.await.unwrap();
    }
    let total = f64::from(OPERATIONS * WORKERS);
    (total / start.elapsed().as_secs_f64(), median(latencies))
}

fn main() {
    let root = std::env::temp_dir().join(format!("ordeal-client-speed-{}", std::process::id()));
    let (python, compiled) = (root.join("python"), root.join("compiled"));
    fs::create_dir_all(&python).unwrap();
    fs::create_dir_all(&compiled).unwrap();
    fs::write(python.join("client.py"), PYTHON).unwrap();
    fs::write(compiled.join("client.rs"), RUST).unwrap();
    let mut rustc = Command::new("rustc");
    rustc.args(["-O", "client.rs"]).current_dir(&compiled);
    assert!(rustc.status().unwrap().success());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = node.local_addr().unwrap();
    runtime.spawn(serve(node));
    println!("client     operations/s  one request      added");
    for (name, directory, command) in [
        ("python", &python, "'python3', '{dir}/client.py'"),
        ("compiled", &compiled, "'{dir}/client'"),
    ] {
        let target = create_target(directory, command, address.port());
        let direct = measure_directly(address);
        let (rate, latency) = runtime.block_on(measure(&target, address));
        let added = latency.saturating_sub(direct).as_micros();
        println!(
            "{name:<9} {rate:>13.0} {:>9} µs {added:>7} µs",
            latency.as_micros()
        );
    }
    fs::remove_dir_all(root).unwrap();
}
