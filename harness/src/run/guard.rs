//! Ends a run as soon as its evidence cannot be written: what clients see then is lost, and nodes
//! that find no room for their data would be blamed for it.

use super::RunSetting;
use super::error::RunError;
use crate::store::{RunFolder, StoreError};
use ordeal_nemesis::disk::DiskBackend;
use ordeal_nemesis::process::Death;
use std::io;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often to look whether there is room.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long an orderly end may take: on a full disk no node starts again, and whoever heals waits
/// for that. What is left then goes with the sandbox.
const END_WITHIN: Duration = Duration::from_secs(3);
/// With less room than this on its disk, somebody's next file may not have found any.
const ROOM_DOUBTFUL: u64 = 64 << 20;

/// Runs it, and interrupts it when the run's folder cannot be written any more.
///
/// # Errors
/// Its own, and what cannot be written.
pub(super) async fn while_writable<T>(
    setting: &RunSetting,
    run: impl Future<Output = Result<T, RunError>>,
) -> Result<T, RunError> {
    let alarm = setting.folder.alarm();
    let too_late = async {
        while !alarm.is_raised() {
            setting.folder.watch_room();
            // Whether it was raised or the time is over is asked above.
            let _ = timeout(LOOK_EVERY, alarm.wait()).await;
        }
        setting.interrupt.cancel();
        sleep(END_WITHIN).await;
    };
    let ended = tokio::select! {
        ended = run => ended,
        () = too_late => Err(RunError::InterruptedEarly),
    };
    if ended.is_err() {
        // A node may have found no room, nor any to say so, before anybody looked.
        setting.folder.watch_room();
    }
    match alarm.take() {
        Some(why) => Err(why.into()),
        None => ended,
    }
}

/// What to tell of a node that ended because the disk under the results is full: that is not its
/// fault, unless a fault has told it so.
pub(super) fn of_no_room(
    death: &Death,
    means: Option<DiskBackend>,
    folder: &RunFolder,
) -> Option<StoreError> {
    let is_real = match means {
        // Its data is not there.
        Some(DiskBackend::Fuse) => false,
        Some(DiskBackend::Seccomp) => folder.room().is_some_and(|room| room < ROOM_DOUBTFUL),
        None => true,
    };
    let mut lines = death.panic.iter().chain(&death.log_tail);
    let words = lines
        .find(|line| tells_of_no_room(line))
        .filter(|_| is_real)?;
    let node = folder.file("nodes").join(death.node.to_string());
    let why = io::Error::new(io::ErrorKind::StorageFull, words.trim().to_owned());
    Some(folder
        .fails("keep the data of a node in", &node.join("data"))(
        why
    ))
}

/// Whether a line is about a disk without room: C libraries, Rust, Go, quotas, databases.
fn tells_of_no_room(line: &str) -> bool {
    const WORDS: [&str; 6] = [
        "no space left on device",
        "enospc",
        "os error 28)",
        "disk quota exceeded",
        "disk is full",
        "disk full",
    ];
    let line = line.to_ascii_lowercase();
    WORDS.iter().any(|words| line.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::Node;

    #[test]
    fn a_node_without_room_is_told_from_one_that_has_met_a_fault() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let death = |line: &str| Death {
            node: Node(2),
            pid: 7,
            status: "exit status: 73".to_owned(),
            panic: None,
            log_tail: vec!["serving".to_owned(), line.to_owned()],
        };
        let full = death("cannot lay out 1.wal: the disk is full");
        let told = of_no_room(&full, None, &folder).unwrap();
        assert!(told.is_full(), "{told}");
        let words = ["nodes/n2/data: cannot lay out 1.wal", "make room there"];
        assert!(
            words.iter().all(|words| told.to_string().contains(words)),
            "{told}"
        );
        assert!(of_no_room(&full, Some(DiskBackend::Fuse), &folder).is_none());
        assert!(of_no_room(&death("term 28 is over"), None, &folder).is_none());
    }
}
