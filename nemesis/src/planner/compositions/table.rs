//! The compositions: what is under way, and what hits it meanwhile.

/// Faults at times of their own.
pub(super) struct Composition {
    /// The smallest cluster that goes on meanwhile.
    pub(super) nodes_min: u16,
    /// Until everybody is back, and the next one may begin.
    pub(super) takes_ms: u64,
    pub(super) steps: &'static [TimedFault],
    /// What takes their place every other time that it is their turn, in a cluster of five or more.
    pub(super) variant: &'static [TimedFault],
}

/// When it begins, how long it lasts, and the fault: `$a` to `$e` are different nodes, `$ill`
/// is one whose disk may forget something, and `$spare` is no member.
type TimedFault = (u64, u64, &'static str);

pub(super) const COMPOSITIONS: &[Composition] = &[
    // What an fsync could not write is in the page cache, and there only.
    Composition {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[
            (0, 300, "disk $ill: fsync-error"),
            (600, 500, "power-loss $ill"),
        ],
        variant: &[],
    },
    // The first leader wakes while its successor is cut off.
    Composition {
        nodes_min: 5,
        takes_ms: 3000,
        steps: &[(0, 1500, "pause leader"), (1200, 1200, "isolate leader")],
        variant: &[],
    },
    // Votes of its first election arrive in its second one.
    Composition {
        nodes_min: 3,
        takes_ms: 1500,
        steps: &[(0, 1000, "campaign $a"), (12, 1000, "campaign $a")],
        variant: &[],
    },
    // Two want to lead, and the members change.
    Composition {
        nodes_min: 4,
        takes_ms: 2700,
        steps: &[
            (0, 1000, "campaign $a"),
            (0, 1000, "campaign $b"),
            (0, 1500, "shrink $c"),
        ],
        variant: &[],
    },
    // As with every new version.
    Composition {
        nodes_min: 3,
        takes_ms: 2000,
        steps: &[(0, 1500, "restart leader")],
        variant: &[],
    },
    // The second leader hardly begins, and the first comes back with what only it has.
    Composition {
        nodes_min: 5,
        takes_ms: 3000,
        steps: &[(0, 720, "isolate leader"), (670, 900, "isolate leader")],
        // Or the leader is cut off, and then the only follower that has all of its log.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 1500, "cut $a | $c $d $e"),
            (600, 1300, "isolate $a"),
            (1000, 1200, "isolate $b"),
        ],
    },
    // A machine that moves: it stands still, and its addresses follow later.
    Composition {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[(0, 1200, "pause leader"), (100, 1900, "isolate leader")],
        // Or whoever is elected next is killed at once, before it can commit anything.
        variant: &[
            (0, 2000, "packets all: delay 80ms"),
            (100, 100, "step-down"),
            (200, 1000, "kill leader"),
        ],
    },
    // Who hands over to a country far away is cut off while its heir is being elected.
    Composition {
        nodes_min: 3,
        takes_ms: 3000,
        steps: &[
            (0, 1800, "packets all: delay 50ms"),
            (300, 1000, "transfer any"),
            (430, 900, "isolate leader"),
        ],
        // Or only the way back to it is cut.
        variant: &[
            (0, 300, "transfer $a"),
            (300, 1500, "packets all: delay 50ms"),
            (500, 1000, "transfer $b"),
            (630, 1200, "one-way $b $c $d $e -> $a"),
        ],
    },
    // A change that nobody else hears of has to outlast a crash, and then to be forgotten.
    Composition {
        nodes_min: 5,
        takes_ms: 3400,
        steps: &[
            (0, 400, "transfer $c"),
            (500, 2000, "shrink $a $b: isolated"),
            (1000, 300, "kill $c"),
        ],
        variant: &[],
    },
    // A slow line runs between the old members and most of the new ones, and the leader leaves.
    Composition {
        nodes_min: 5,
        takes_ms: 4500,
        steps: &[
            (0, 400, "transfer $a"),
            (300, 3200, "packets $d $e: delay 50ms"),
            (600, 1500, "shrink $a $b"),
            (650, 400, "snapshot $c"),
            (780, 100, "snapshot $d $e"),
        ],
        // Or that line is cut while the change is under way.
        variant: &[
            (0, 400, "transfer $a"),
            (500, 900, "halves $a $b $c | $d $e"),
            (600, 1800, "shrink $b $c"),
        ],
    },
    // A majority loses power while it writes snapshots over older ones.
    Composition {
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
    // Two lose power in the middle of large writes, again when they are back, and then two others.
    Composition {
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
    // A node crashes while its disk is far behind what it knows.
    Composition {
        nodes_min: 3,
        takes_ms: 1800,
        steps: &[(0, 700, "disk $a: slow-fsync 200ms"), (500, 200, "kill $a")],
        variant: &[],
    },
    // A node misses the removal of the leader and the log that has it, crashes twice while it
    // catches up on a slow disk, and is to lead with what it has then.
    Composition {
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
        // Or a leader misses two elections, and wakes while the newest leader is paused.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 2200, "pause $a"),
            (1500, 600, "transfer $b"),
            (2400, 1200, "pause $b"),
        ],
    },
    // Nothing is left but the disks, right after an election and with short logs.
    Composition {
        nodes_min: 3,
        takes_ms: 2500,
        steps: &[
            (0, 100, "compact all"),
            (200, 500, "transfer any"),
            (700, 200, "power-loss all"),
        ],
        variant: &[],
    },
    // A vote cannot be stored, and then a snapshot finds no room.
    Composition {
        nodes_min: 5,
        takes_ms: 2000,
        steps: &[
            (0, 400, "disk $a: write-error"),
            (0, 800, "campaign $b"),
            (300, 400, "disk $c: full after 1kb"),
        ],
        variant: &[],
    },
    // The heir never hears that it is one.
    Composition {
        nodes_min: 3,
        takes_ms: 1800,
        steps: &[(0, 1000, "transfer any: isolated")],
        variant: &[],
    },
    // The leader is lost in the middle of a change of the members, which slow disks draw out. Those
    // who leave are far away, and one of them has just started again, as the next one is elected.
    Composition {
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
    // A node comes back over a bad line when the log is gone, and loses the leader that feeds it.
    Composition {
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
    // Connections break again and again, each with what is under way in it.
    Composition {
        nodes_min: 3,
        takes_ms: 1600,
        steps: &[(0, 1200, "packets all: delay 10ms, reset 2%")],
        variant: &[],
    },
    // Two campaign who do not hear the leader. One who does starts again meanwhile, and the leader
    // is to hand over to where it cannot be heard.
    Composition {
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
    // A node that has never had a log is to take the place of a member, and the leader is lost.
    Composition {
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
    // The clients stay with a leader that is cut off, and whose clock is set back. Its successor
    // hardly begins, and it campaigns with the longest log, whose end only it has, among nodes that
    // have dropped theirs.
    Composition {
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
    // Followers have what the leader's own disk has not. It is back before anybody misses it.
    Composition {
        nodes_min: 3,
        takes_ms: 2200,
        steps: &[
            (0, 700, "disk leader: slow-fsync 500ms"),
            (600, 100, "power-loss leader"),
        ],
        variant: &[],
    },
];
