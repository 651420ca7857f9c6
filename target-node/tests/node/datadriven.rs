//! Data-driven tests of the replication cores. Each file in `tests/testdata` is a script with its
//! expected output.
//!
//! ```text
//! # A comment.
//! campaign 1
//! ----
//! n1: campaigns in term 1, log ends at 0@0
//! ```
//!
//! A block consists of one or more commands, `----`, and the expected output. Nothing happens
//! implicitly: a message stays in flight until a command delivers or drops it, and a batch becomes
//! durable only when a command persists it. An entry is shown as `INDEX@TERM`. Run the tests with
//! `INSTA_UPDATE=always` to regenerate the expected output, then review the diff.
//!
//! | command | effect |
//! |---|---|
//! | `cluster nodes=3 [election=10] [append-bytes=1] [options]` | creates an empty cluster |
//! | … `[voters=2]` | nodes 3 and above start as non-members |
//! | … `[chunk-bytes=4] [trailing=0]` | snapshot chunk size; entries kept by compaction |
//! | `set [pre-vote=on] [check-quorum=on] [leases=on]` | sets options for nodes started later |
//! | … `[jitter=sofa] [conf-change=single] [conf-effective=apply] [defect=NAME]` | more options |
//! | `node 1 term=6 [vote=2] log=1,1,4` | restarts node 1 with this state; `log` lists terms |
//! | `tick 1 [times=10]`, `campaign 1`, `propose 1 x`, `transfer 1 to=2` | inputs to node 1 |
//! | `change 1 add-voter=4` | also `add-learner`, `promote`, `remove`, `voters=1,2,4 learners=5` |
//! | `read 1 [mode=lease]` | starts a read in mode `index` (the default), `lease` or `log` |
//! | `pause 1 ticks=5` | advances node 1's clock without ticking it |
//! | `compact 1 state=abc` | node 1 takes a snapshot with this state |
//! | `persist 1` | makes all of node 1's submitted batches durable |
//! | `deliver [1->2] [kind=vote]` | delivers the matching in-flight messages, once, in order |
//! | `drop [1->2] [kind=vote]` | drops the matching in-flight messages |
//! | `settle` | delivers and persists until the cluster is idle |
//! | `isolate 3`, `heal 3` | starts or stops dropping all messages to and from node 3 |
//! | `mute 3[->1] [kind=rejected]`, `unmute 3` | starts or stops dropping messages from node 3 |
//! | `quiet ticks=50` | runs all nodes, showing only leadership and membership events |
//! | `crash 1`, `restart 1` | discards node 1's volatile state; starts it from its disk |
//! | `flight`, `status` | prints the in-flight messages, or the state of each node |
//!
//! The files in `testdata/primary_backup` and `testdata/quorum` test the other two cores:
//!
//! | command | effect |
//! |---|---|
//! | `cluster mode=semisync nodes=3 [timeout=5]` | creates a cluster with n1 as the primary |
//! | `cluster n=3 w=2 r=2 repair=none\|async\|abd [nodes=3]` | creates a leaderless cluster |
//! | `propose 1 x`, `promote 2 [epoch=7]`, `compact 1 state=abc` | primary-backup inputs |
//! | `write 1 x 2`, `unset 1 x` | node 1 coordinates a write of 2 to register x, or its deletion |
//! | `read 1 [x]` | starts a read; a leaderless cluster needs the register name |

pub(crate) mod cluster;
mod command_args;
mod cores;
mod primary_backup;
pub(crate) mod quorum;
mod raft;
mod script;

use script::run_all;
use target_node::primary_backup::PrimaryBackup;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        raft_scripts_match_expected_output,
        primary_backup_scripts_match_expected_output,
        quorum_scripts_match_expected_output,
    ]
}

fn raft_scripts_match_expected_output() {
    run_all::<raft::Node>("");
}

fn primary_backup_scripts_match_expected_output() {
    run_all::<PrimaryBackup>("primary_backup");
}

fn quorum_scripts_match_expected_output() {
    run_all::<quorum::Node>("quorum");
}
