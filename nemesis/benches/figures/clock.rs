//! Measures the overhead of clock faults.
#![allow(
    clippy::disallowed_types,
    reason = "this benchmark measures the wall clock"
)]

use std::{
    collections::BTreeMap,
    fs,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use ordeal_nemesis::{
    Node, Skew,
    clock::{Clocks, VdsoClocks},
    process::{Lifecycle, NodeCommand, Processes, SpawnOptions},
    sandbox::Sandbox,
};

use super::{row, switch};

/// The argument that makes this executable run [`read_clock_forever`].
pub(crate) const READER_FLAG: &str = "--read-clock";

/// Reads the clock in batches of 1000, and prints the nanoseconds per read for each batch.
pub(crate) fn read_clock_forever() {
    const READS: u32 = 1000;
    loop {
        let began = Instant::now();
        for _ in 0..READS {
            std::hint::black_box(SystemTime::now());
        }
        println!("{}", began.elapsed().as_nanos() / u128::from(READS));
    }
}

/// Measures the cost of reading the clock without the patch and with a skew.
pub(crate) fn clocks(sandbox: &Sandbox) {
    let switch = switch(sandbox, 1);
    let directory = tempfile::tempdir().unwrap();
    let n1 = Node(1);
    let hour = Skew::Offset {
        ns: 3_600_000_000_000,
    };
    for (label, skew) in [("read the clock", None), ("… one hour ahead", Some(hour))] {
        let log = directory.path().join(label);
        let command = NodeCommand {
            program: std::env::current_exe().unwrap(),
            args: vec![READER_FLAG.into()],
            env: Vec::new(),
            cwd: directory.path().to_owned(),
            log: log.clone(),
        };
        let clocks = Arc::new(VdsoClocks::new([n1]));
        let options = SpawnOptions {
            prepare: None,
            clocks: skew.map(|_| Arc::clone(&clocks)),
        };
        let commands = BTreeMap::from([(n1, command)]);
        let processes = Processes::with_options(&switch, commands, |_| {}, &options);
        clocks.set(n1, skew).unwrap();
        processes.start(n1).unwrap();
        std::thread::sleep(Duration::from_millis(500));
        processes.kill(n1).unwrap();
        let output = fs::read_to_string(&log).unwrap();
        let whole = output.rsplit_once('\n').map_or("", |(whole, _)| whole);
        let times = whole.lines().map(|line| line.parse().unwrap());
        row(label, times.map(Duration::from_nanos).collect());
    }
}
