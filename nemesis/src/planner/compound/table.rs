//! The table of compound faults.

/// A compound fault: several faults with fixed relative timing.
pub(super) struct CompoundFault {
    /// The smallest cluster that can tolerate the combination.
    pub(super) nodes_min: u16,
    /// The time until all nodes have recovered and the next compound fault may start.
    pub(super) takes_ms: u64,
    pub(super) steps: &'static [TimedFault],
    /// Alternative steps, which replace `steps` for seeds 4 to 6, 10 to 12 and so on if the cluster
    /// has at least five nodes. Empty if there is no alternative.
    pub(super) variant: &'static [TimedFault],
}

/// A step's start offset and duration in milliseconds, and its notation. `$a` to `$e` are distinct
/// nodes, `$faulty` is a node whose disk may lose data, and `$spare` is a spare node.
type TimedFault = (u64, u64, &'static str);

pub(super) const COMPOUND_FAULTS: &[CompoundFault] = &[
    // A power loss drops data that a failed fsync left only in the page cache.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[
            (0, 300, "disk $faulty: fsync-error"),
            (600, 500, "power-loss $faulty"),
        ],
        variant: &[],
    },
    // A paused leader resumes while its successor is partitioned.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3000,
        steps: &[(0, 1500, "pause leader"), (1200, 1200, "isolate leader")],
        variant: &[],
    },
    // Votes from a candidate's first election arrive during its second.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 1500,
        steps: &[(0, 1000, "campaign $a"), (12, 1000, "campaign $a")],
        variant: &[],
    },
    // Two nodes campaign during a membership change.
    CompoundFault {
        nodes_min: 4,
        takes_ms: 2700,
        steps: &[
            (0, 1000, "campaign $a"),
            (0, 1000, "campaign $b"),
            (0, 1500, "shrink $c"),
        ],
        variant: &[],
    },
    // The leader restarts gracefully, as in a rolling upgrade.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 2000,
        steps: &[(0, 1500, "restart leader")],
        variant: &[],
    },
    // A new leader is isolated just after its election, and the old one returns with entries that
    // no other node has.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3000,
        steps: &[(0, 720, "isolate leader"), (670, 900, "isolate leader")],
        // Variant: the leader is isolated, and then the only follower that has its whole log.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 1500, "cut $a | $c $d $e"),
            (600, 1300, "isolate $a"),
            (1000, 1200, "isolate $b"),
        ],
    },
    // A machine migration: the leader is paused, and stays unreachable for a while after resuming.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[(0, 1200, "pause leader"), (100, 1900, "isolate leader")],
        // Variant: the next leader is killed before it can commit anything.
        variant: &[
            (0, 2000, "packets all: delay 80ms"),
            (100, 100, "step-down"),
            (200, 1000, "kill leader"),
        ],
    },
    // A leader transfers leadership over a slow link and is isolated during the election.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[
            (0, 1800, "packets all: delay 50ms"),
            (300, 1000, "transfer any"),
            (430, 900, "isolate leader"),
        ],
        // Variant: only the traffic toward the old leader is blocked.
        variant: &[
            (0, 300, "transfer $a"),
            (300, 1500, "packets all: delay 50ms"),
            (500, 1000, "transfer $b"),
            (630, 1200, "one-way $b $c $d $e -> $a"),
        ],
    },
    // An unreplicated membership change must survive a crash and then be discarded.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3400,
        steps: &[
            (0, 400, "transfer $c"),
            (500, 2000, "shrink $a $b: isolated"),
            (1000, 300, "kill $c"),
        ],
        variant: &[],
    },
    // The leader removes itself while a slow link separates most of the new members from the rest.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 4500,
        steps: &[
            (0, 400, "transfer $a"),
            (300, 3200, "packets $d $e: delay 50ms"),
            (600, 1500, "shrink $a $b"),
            (650, 400, "snapshot $c"),
            (780, 100, "snapshot $d $e"),
        ],
        // Variant: that link is partitioned during the membership change.
        variant: &[
            (0, 400, "transfer $a"),
            (500, 900, "halves $a $b $c | $d $e"),
            (600, 1800, "shrink $b $c"),
        ],
    },
    // A majority loses power while replacing older snapshots.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3200,
        steps: &[
            (0, 100, "snapshot all"),
            (150, 100, "snapshot all"),
            (300, 900, "disk $a $b $c: slow-fsync 300ms"),
            (400, 1000, "snapshot all"),
            (750, 700, "power-loss $a: torn"),
            (750, 700, "power-loss $b: torn"),
            (1050, 400, "power-loss $c: torn"),
        ],
        variant: &[],
    },
    // Two nodes lose power during large writes, again after restarting, and then two others do.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 4400,
        steps: &[
            (0, 700, "disk $a $b: slow-fsync 200ms"),
            (500, 200, "power-loss $a: torn"),
            (500, 200, "power-loss $b: torn"),
            (1300, 900, "disk $a $b: slow-fsync 200ms"),
            (1800, 200, "power-loss $a: torn"),
            (1800, 200, "power-loss $b: torn"),
            (2600, 900, "disk $c $d: slow-fsync 200ms"),
            (3100, 200, "power-loss $c: torn"),
            (3100, 200, "power-loss $d: torn"),
        ],
        variant: &[],
    },
    // A node crashes while its disk is far behind its in-memory state.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 1800,
        steps: &[(0, 700, "disk $a: slow-fsync 200ms"), (500, 200, "kill $a")],
        variant: &[],
    },
    // A node misses the leader's removal and the compacted log entries that record it. It crashes
    // twice while catching up on a slow disk, and then receives the leadership.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 4500,
        steps: &[
            (0, 300, "transfer $b"),
            (300, 900, "kill $a"),
            (400, 2600, "shrink $b"),
            (1000, 100, "compact $c $d $e"),
            (1100, 1000, "packets $a: delay 30ms"),
            (1400, 400, "disk $a: slow-fsync 150ms"),
            (1800, 200, "kill $a"),
            (2500, 200, "power-loss $a"),
            (2500, 200, "kill $e"),
            (3900, 600, "transfer $a"),
        ],
        // Variant: a paused leader misses two elections and resumes while the latest leader is
        // paused.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 2200, "pause $a"),
            (1500, 600, "transfer $b"),
            (2400, 1200, "pause $b"),
        ],
    },
    // All nodes lose power just after a compaction and an election.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 2500,
        steps: &[
            (0, 100, "compact all"),
            (200, 500, "transfer any"),
            (700, 200, "power-loss all"),
        ],
        variant: &[],
    },
    // One node cannot persist its vote, and then another has no space for a snapshot.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 2000,
        steps: &[
            (0, 400, "disk $a: write-error"),
            (0, 800, "campaign $b"),
            (300, 400, "disk $c: full after 1kb"),
        ],
        variant: &[],
    },
    // The target of a leadership transfer never receives the message.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 1800,
        steps: &[(0, 1000, "transfer any: isolated")],
        variant: &[],
    },
    // The leader is isolated during a membership change that slow disks prolong. The departing
    // nodes have high latency, and one of them has just restarted when the next election begins.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3500,
        steps: &[
            (0, 300, "transfer $a"),
            (400, 450, "disk $b $c $d $e: slow-fsync 400ms"),
            (500, 2000, "shrink $d $e"),
            (750, 1200, "isolate $a"),
            (750, 1400, "packets $d $e: delay 40ms"),
            (900, 100, "kill $e"),
            (1100, 800, "campaign $c"),
        ],
        variant: &[],
    },
    // A node rejoins over a bad link after compaction, and loses the leader that is sending it a
    // snapshot.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 2800,
        steps: &[
            (0, 1000, "isolate $a"),
            (500, 1000, "compact all"),
            (900, 1300, "packets $a: delay 30ms, reset 5%"),
            (1400, 700, "isolate leader"),
        ],
        variant: &[],
    },
    // Connections are reset repeatedly, losing the messages in flight.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 1600,
        steps: &[(0, 1200, "packets all: delay 10ms, reset 2%")],
        variant: &[],
    },
    // Two nodes that cannot reach the leader campaign. A node that can reach it restarts, and the
    // leader tries to transfer leadership to an unreachable node.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 2800,
        steps: &[
            (0, 300, "transfer $a"),
            (300, 2000, "cut $a | $b $c"),
            (800, 100, "kill $d"),
            (1300, 800, "transfer $b"),
        ],
        variant: &[],
    },
    // A node with an empty log replaces a member, and the leader is isolated during the change.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3400,
        steps: &[
            (0, 100, "compact all"),
            (100, 700, "packets all: delay 30ms"),
            (100, 2000, "replace $a -> $spare"),
            (400, 700, "isolate leader"),
        ],
        variant: &[],
    },
    // Clients can reach only an isolated leader whose clock is set back. Its successor is isolated
    // just after the election. The old leader then campaigns with the longest log, whose tail no
    // other node has, against nodes that have compacted theirs.
    CompoundFault {
        nodes_min: 5,
        takes_ms: 3000,
        steps: &[
            (0, 300, "transfer $a"),
            (300, 1900, "clients $b $c $d $e"),
            (300, 1300, "isolate $a"),
            (400, 1600, "clock $a: -30s"),
            (400, 1600, "clock $b $c: +30s"),
            (1150, 600, "compact $b $c $d $e"),
            (1500, 900, "isolate leader"),
            (1650, 700, "campaign $a"),
        ],
        variant: &[],
    },
    // The leader loses power while followers have entries that its own disk lacks, and restarts
    // before the election timeout.
    CompoundFault {
        nodes_min: 3,
        takes_ms: 2200,
        steps: &[
            (0, 700, "disk leader: slow-fsync 500ms"),
            (600, 100, "power-loss leader"),
        ],
        variant: &[],
    },
];
