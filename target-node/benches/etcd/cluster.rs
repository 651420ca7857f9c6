//! A three-node etcd cluster on loopback, run as child processes.

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::process::{TIMEOUT, eventually, exchange, free_addresses};

const VERSION: &str = "3.4.23";

/// A running etcd cluster. Dropping it kills the processes and deletes their data.
pub(crate) struct Etcd {
    pub(crate) version: String,
    clients: Vec<SocketAddr>,
    children: Vec<Child>,
    _dir: TempDir,
}

impl Etcd {
    pub(crate) fn start() -> Self {
        let version = version().expect("etcd should be in PATH; install Debian's etcd-server");
        if version != VERSION {
            println!("warning: using etcd {version}, but this benchmark was written for {VERSION}");
        }
        let dir = tempfile::tempdir().unwrap();
        let (peers, clients) = (free_addresses(3), free_addresses(3));
        let members: Vec<String> = (0..3)
            .map(|index| format!("n{index}=http://{}", peers[index]))
            .collect();
        let children = (0..3).map(|index| {
            let (name, peer) = (format!("n{index}"), format!("http://{}", peers[index]));
            let client = format!("http://{}", clients[index]);
            let data = dir.path().join(&name);
            Command::new("etcd")
                .args(["--name", &name, "--data-dir", data.to_str().unwrap()])
                .args(["--listen-peer-urls", &peer])
                .args(["--initial-advertise-peer-urls", &peer])
                .args(["--listen-client-urls", &client])
                .args(["--advertise-client-urls", &client])
                .args(["--initial-cluster", &members.join(",")])
                .args(["--heartbeat-interval", "100", "--election-timeout", "1000"])
                .args(["--logger", "zap", "--log-level", "error"])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(File::create(dir.path().join(format!("{name}.log"))).unwrap())
                .spawn()
                .unwrap()
        });
        let children = children.collect();
        Self {
            version,
            clients,
            children,
            _dir: dir,
        }
    }

    /// Waits until all nodes agree on a leader, and returns their client addresses, leader first.
    pub(crate) fn nodes(&self) -> Vec<SocketAddr> {
        let leader = eventually("etcd elects a leader", || {
            let statuses: Option<Vec<Value>> =
                self.clients.iter().map(|&node| status(node)).collect();
            let statuses = statuses?;
            let leader = statuses[0]["leader"].as_str()?;
            let all_agree = statuses.iter().all(|status| status["leader"] == leader);
            let index = statuses
                .iter()
                .position(|status| status["header"]["member_id"] == leader)?;
            all_agree.then_some(index)
        });
        (0..3)
            .map(|offset| self.clients[(leader + offset) % 3])
            .collect()
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn status(node: SocketAddr) -> Option<Value> {
    let response = exchange(node, "POST", "/v3/maintenance/status", b"{}", TIMEOUT).ok()?;
    (response.status == 200).then_some(response.body)
}

fn version() -> Option<String> {
    let output = Command::new("etcd").arg("--version").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.lines()
        .next()?
        .strip_prefix("etcd Version: ")
        .map(str::to_owned)
}
