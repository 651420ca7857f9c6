//! Tests of `inspect` and of node startup on intact, corrupt, foreign and full data directories.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::cluster::process::{
    self, Cluster, assert_exits, assert_has, eventually, free_addresses, inspect, lone_node,
    node_command, try_post,
};
use crate::runner::require;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        inspect_reports_a_sound_directory_without_modifying_it,
        corruption_is_located_and_exits_with_65,
        snapshot_reveals_a_lost_log_suffix,
        most_deeply_nested_value_survives_snapshot_and_restart,
        log_without_identity_is_rejected,
        corrupt_snapshot_falls_back_without_data_loss,
        foreign_directory_exits_with_66,
        full_file_system_exits_with_73_without_data_loss,
    ]
}

/// Returns the contents of every file under `dir`, by path.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |path: PathBuf| (path.clone(), fs::read(path).unwrap());
    crate::purity::files(dir).into_iter().map(read).collect()
}

/// Starts a single node, sends it `writes` puts and kills it. Returns the cluster and the node's
/// data directory.
fn stopped(writes: usize, flags: &[&str]) -> (Cluster, PathBuf) {
    let mut cluster = Cluster::single(flags);
    for number in 0..writes {
        let key = format!("key-{}", number % 7);
        cluster.node(1).put(&key, number).ok();
    }
    cluster.kill(1);
    let data = cluster.data(1);
    (cluster, data)
}

/// Restarts the node, waits for it to exit, and returns its exit code and new log output.
fn failed_startup(cluster: &mut Cluster) -> (i32, String) {
    let before = cluster.log(1).len();
    cluster.restart(1);
    let status = cluster.wait(1);
    (status.code().unwrap(), cluster.log(1)[before..].to_owned())
}

/// Checks that `inspect` finds the node's data corrupt, and that the node exits with 65 and logs
/// the reason for the first damage. Returns the list of damage and the log output.
fn check_is_corrupt(cluster: &mut Cluster) -> (Value, String) {
    let (code, report) = inspect(&cluster.data(1), &[]);
    assert_eq!((code, &report["condition"]), (65, &json!("corrupt")));
    let reason = report["damage"][0]["reason"].as_str().unwrap();
    let (code, message) = failed_startup(cluster);
    assert!(code == 65 && message.contains(reason), "{code} {message}");
    (report["damage"].clone(), message)
}

fn inspect_reports_a_sound_directory_without_modifying_it() {
    let (mut cluster, data) = stopped(30, &["--snapshot-entries", "10"]);
    let before = contents(&data);
    let (code, report) = inspect(&data, &["--entries"]);
    assert_eq!(code, 0, "{report}");
    assert_eq!(contents(&data), before);
    assert_has(&report, &json!({"cluster": "test", "node": 1}));
    assert_has(&report, &json!({"condition": "sound", "damage": []}));
    assert_has(&report, &json!({"is_in_use": false, "founders": [1]}));
    assert_eq!(report["hard_state"]["vote"], 1);
    let last = report["last"]["index"].as_u64().unwrap();
    assert!(last > 30, "{report}");
    let entry = report["entries"].as_array().unwrap().last().unwrap();
    assert_eq!(entry["index"], last);
    assert!(entry["command"].as_str().unwrap().contains("29"));
    assert_eq!(
        report["snapshots"].as_array().unwrap().len(),
        2,
        "the latest snapshot and its fallback should be kept"
    );

    cluster.restart(1);
    cluster.leader();
    assert_eq!(inspect(&data, &[]).1["is_in_use"], true);
    assert_eq!(cluster.node(1).value("key-1"), 29);
}

fn corruption_is_located_and_exits_with_65() {
    let (mut cluster, data) = stopped(20, &[]);
    let wal = data.join("wal/0000000000000001.wal");
    let good = fs::read(&wal).unwrap();
    let position = 64 + 8 * 40;
    let file = fs::OpenOptions::new().write(true).open(&wal).unwrap();
    file.write_all_at(&[good[position] ^ 0x20], position as u64)
        .unwrap();
    let (damage, message) = check_is_corrupt(&mut cluster);
    assert_eq!(damage[0]["file"], "wal/0000000000000001.wal");
    let offset = damage[0]["offset"].as_u64().unwrap();
    assert!((position as u64).abs_diff(offset) < 200, "{damage}");
    let mut numbers = message.split(|character: char| !character.is_ascii_digit());
    assert!(numbers.any(|it| it == offset.to_string()), "{message}");

    file.write_all_at(&good[position..=position], position as u64)
        .unwrap();
    file.set_len(good.len() as u64 - 4096).unwrap();
    let (damage, _) = check_is_corrupt(&mut cluster);
    insta::assert_snapshot!("truncated_segment", damage.to_string());

    fs::write(data.join("identity"), "garbage").unwrap();
    let (damage, message) = check_is_corrupt(&mut cluster);
    assert_eq!(damage[0]["file"], "identity");
    let identity = data.join("identity");
    assert!(message.contains(identity.to_str().unwrap()), "{message}");
}

fn snapshot_reveals_a_lost_log_suffix() {
    let (mut cluster, data) = stopped(35, &["--snapshot-entries", "10"]);
    let wal = data.join("wal/0000000000000001.wal");
    let mut bytes = fs::read(&wal).unwrap();
    bytes[1000..].fill(0);
    fs::write(&wal, bytes).unwrap();
    let (damage, _) = check_is_corrupt(&mut cluster);
    let reason = damage[0]["reason"].as_str().unwrap();
    insta::assert_snapshot!(process::mask_numbers(reason));
}

/// JSON parsers have a recursion limit. The deepest value that a client may write must stay well
/// below it, even when wrapped in a list, a snapshot or a peer message.
fn most_deeply_nested_value_survives_snapshot_and_restart() {
    let mut cluster = Cluster::single(&[]);
    let nested = |levels| (0..levels).fold(json!("x"), |inner, _| json!([inner]));
    let node = cluster.node(1);
    let append = |levels| json!({"key": "deep", "element": nested(levels)});
    node.post("/v1/kv/append", &append(63)).ok();
    let rejected = node.post("/v1/kv/append", &append(64));
    assert_eq!(rejected.error(), (400, "INVALID", true));
    node.command("/v1/admin/snapshot", &Value::Null);
    cluster.stop(1);
    cluster.restart(1);
    cluster.leader();
    let read = cluster.node(1).get("deep").ok();
    assert_eq!(read["value"], json!([nested(63)]));
}

fn log_without_identity_is_rejected() {
    let (mut cluster, data) = stopped(5, &[]);
    fs::remove_file(data.join("identity")).unwrap();
    let (damage, _) = check_is_corrupt(&mut cluster);
    assert_eq!(damage[0]["file"], "identity");
    insta::assert_snapshot!(damage.to_string());
}

fn corrupt_snapshot_falls_back_without_data_loss() {
    let (mut cluster, data) = stopped(35, &["--snapshot-entries", "10"]);
    let snapshots = || {
        let (_, report) = inspect(&data, &[]);
        let snapshots = report["snapshots"].as_array().unwrap().iter();
        Vec::from_iter(snapshots.map(|it| data.join(it["file"].as_str().unwrap())))
    };
    let damage = |path: &Path| {
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() - 1).unwrap();
    };
    let files = snapshots();
    damage(&files[1]);
    let (code, report) = inspect(&data, &[]);
    assert_eq!(code, 0);
    assert_eq!(report["condition"], "snapshot_unreadable");
    assert_eq!(report["damage"].as_array().unwrap().len(), 1);
    cluster.restart(1);
    cluster.leader();
    for key in 0..7 {
        let last = (0..35).filter(|number| number % 7 == key).max();
        assert_eq!(cluster.node(1).value(&format!("key-{key}")), json!(last));
    }
    assert!(files[1].with_extension("snap.broken").exists());
    cluster.kill(1);

    for path in snapshots().iter().filter(|path| path.exists()) {
        damage(path);
    }
    let (code, message) = failed_startup(&mut cluster);
    assert!(code == 65 && message.contains(".snap"), "{code} {message}");
}

fn foreign_directory_exits_with_66() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(inspect(dir.path(), &[]).0, 66);
    fs::write(dir.path().join("thesis.tex"), "").unwrap();
    assert_exits(&mut lone_node("1", "test", dir.path()), 66, &["thesis.tex"]);
    assert_eq!(inspect(Path::new("/no/such/place"), &[]).0, 66);
    assert_exits(node_command().arg("inspect"), 64, &[]);
}

/// Writes a 200 kB value that starts with `number`. Returns true if the write is acknowledged.
fn put_large(client: SocketAddr, number: u64) -> bool {
    let value = format!("{number} {}", "x".repeat(200_000));
    let response = try_post(client, "/v1/kv/put", &json!({"key": "k", "value": value}));
    response.is_ok_and(|response| response.status == 200)
}

/// Runs the node on a small tmpfs in a private mount namespace, which leaves nothing behind. The
/// node fills it and exits, and then recovers after the tmpfs is enlarged.
fn full_file_system_exits_with_73_without_data_loss() {
    let unshare = ["unshare", "--map-root-user", "--mount", "true"];
    require("user-namespaces", &unshare);
    let dir = tempfile::tempdir().unwrap();
    let [peer, client] = free_addresses(2)[..] else {
        unreachable!()
    };
    let node = format!(
        "{} --id 1 --cluster test --peer 1={peer} --listen-client {client} --data-dir data",
        env!("CARGO_BIN_EXE_target-node")
    );
    // One log segment fits, but two do not.
    let script = format!(
        "mkdir small && mount -t tmpfs -o size=20m tmpfs small && cd small || exit 1\n\
         {node}; echo $? > ../code\n\
         mount -o remount,size=80m tmpfs ../small && exec {node}"
    );
    let mut shell = Command::new("unshare")
        .args(["--map-root-user", "--mount", "sh", "-c", &script])
        .current_dir(dir.path())
        .stderr(fs::File::create(dir.path().join("log")).unwrap())
        .spawn()
        .unwrap();
    let is_ok = |number| put_large(client, number);
    eventually("the node accepts writes", || is_ok(0).then_some(()));
    let acknowledged = (1..1000)
        .take_while(|&number| is_ok(number))
        .last()
        .unwrap();
    assert!(acknowledged > 20, "{acknowledged}");
    let code = dir.path().join("code");
    let code = eventually("the node exits", || {
        fs::read_to_string(&code).ok().filter(|c| !c.is_empty())
    });
    let log = fs::read_to_string(dir.path().join("log")).unwrap();
    assert_eq!(code.trim(), "73", "{log}");
    // The harness recognizes a full disk by the operating system's error text.
    assert!(log.contains("(os error 28)"), "{log}");
    let value = eventually("the node restarts", || {
        let get = try_post(client, "/v1/kv/get", &json!({"key": "k"}));
        let response = get.ok().filter(|response| response.status == 200)?;
        let (number, _) = response.body["value"].as_str()?.split_once(' ')?;
        Some(number.parse().unwrap())
    });
    assert!(
        (acknowledged..=acknowledged + 1).contains(&value),
        "{value}, not {acknowledged}"
    );
    shell.kill().unwrap();
    shell.wait().unwrap();
}
