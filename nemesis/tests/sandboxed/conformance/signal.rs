//! Kills and pauses, as observed by the node's clients and in `/proc`.

use std::{io::ErrorKind, time::Duration};

use ordeal_nemesis::sandbox::Sandbox;

use super::Measured;
use crate::{
    measured_here,
    support::{
        N1, N2, TIMEOUT,
        cluster::Setup,
        connection::{Connection, dial},
        eventually, exists, thread_states,
    },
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
    let cluster = Setup::new("probe", 2).start(sandbox);
    let (mut client, mut peer) = (dial(N1), cluster.dial_from(N2, N1));
    let before = client.pid();
    assert_eq!(peer.pid(), before);
    cluster.during("kill n1", || {
        for connection in [&mut client, &mut peer] {
            let ended = connection.receive().unwrap_err().kind();
            assert_eq!(ended, ErrorKind::UnexpectedEof);
        }
        assert!(!exists(before));
        let refused = Connection::open(N1, TIMEOUT).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        dial(N2).pid();
    });
    assert_ne!(dial(N1).pid(), before);
}

pub(crate) fn pause(sandbox: &Sandbox) {
    const SILENCE: Duration = Duration::from_millis(300);
    let cluster = Setup::new("probe", 2).start(sandbox);
    let mut client = dial(N1);
    let before = client.pid();
    client.must("gap");
    cluster.during("pause n1", || {
        let states = thread_states(before);
        assert!(states.len() > 1 && states.chars().all(|letter| letter == 'T'));
        // The kernel accepts the connection, but the process does not respond.
        let mut new = dial(N1);
        new.set_timeout(SILENCE);
        let error = new.request("pid").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
        dial(N2).pid();
    });
    assert_eq!(client.pid(), before);
    eventually("the process notices the gap", || {
        client.must("gap").parse::<u128>().unwrap() >= SILENCE.as_millis()
    });
    assert!(!thread_states(before).contains('T'));
}
