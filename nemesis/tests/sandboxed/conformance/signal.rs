//! Kills and pauses, as observed by the node's clients and in `/proc`.

use std::{fs, io::ErrorKind, path::Path, time::Duration};

use ordeal_nemesis::sandbox::Sandbox;

use super::{
    Measured,
    fixture::{Fixture, N1, N2},
    probe::ProbeConnection,
};
use crate::{
    measured_here,
    support::{TIMEOUT, eventually},
};

pub(crate) fn rows() -> Vec<Measured> {
    measured_here! {
        "`kill n1`": "open connections close and new ones are refused; then a new process serves",
            "signals": signal::kill;
        "`pause n1`": "every thread is in state T and requests time out; then the same process \
                       responds, with a matching gap in its execution",
            "signals": signal::pause;
    }
}

pub(crate) fn kill(sandbox: &Sandbox) {
    let fixture = Fixture::plain(sandbox);
    let (mut client, mut peer) = (fixture.dial(N1), fixture.dial_from(N2, N1));
    let before = client.must("pid");
    assert_eq!(peer.must("pid"), before);
    let _ = fixture.during("kill n1", || {
        for connection in [&mut client, &mut peer] {
            let ended = connection.receive().unwrap_err().kind();
            assert_eq!(ended, ErrorKind::UnexpectedEof);
        }
        assert!(!Path::new("/proc").join(&before).exists());
        let refused = ProbeConnection::dial(N1, TIMEOUT).err().unwrap();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        fixture.dial(N2).must("pid");
    });
    assert_ne!(fixture.dial(N1).must("pid"), before);
}

/// Returns the state letter of each thread of `pid`.
fn states(pid: &str) -> Vec<char> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let letter = |task: fs::DirEntry| {
        let stat = fs::read_to_string(task.path().join("stat")).ok()?;
        stat.rsplit_once(") ")?.1.chars().next()
    };
    // Skip threads that have exited since the listing.
    tasks.filter_map(|task| letter(task.ok()?)).collect()
}

pub(crate) fn pause(sandbox: &Sandbox) {
    const SILENCE: Duration = Duration::from_millis(300);
    let fixture = Fixture::plain(sandbox);
    let mut client = fixture.dial(N1);
    let before = client.must("pid");
    client.must("gap");
    let _ = fixture.during("pause n1", || {
        let states = states(&before);
        assert!(states.len() > 1 && states.iter().all(|letter| *letter == 'T'));
        // The kernel accepts the connection, but the process does not respond.
        let mut new = ProbeConnection::dial(N1, TIMEOUT).unwrap();
        new.set_timeout(SILENCE);
        assert_eq!(
            new.request("pid").unwrap_err().kind(),
            ErrorKind::WouldBlock
        );
        fixture.dial(N2).must("pid");
    });
    assert_eq!(client.must("pid"), before);
    eventually("the process notices the gap", || {
        client.must("gap").parse::<u128>().unwrap() >= SILENCE.as_millis()
    });
    assert!(!states(&before).contains(&'T'));
}
