//! Event counts of simulations. Tests use them to verify that faults were actually exercised.

use std::fmt;
use std::ops::AddAssign;

/// Declares [`Count`] from rows of variant and description.
macro_rules! counts {
    ($($variant:ident $summary:literal)*) => {
        /// A kind of event that simulations count.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Count {
            $(#[doc = $summary] $variant,)*
        }

        impl Count {
            /// All variants, in declaration order.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns a one-line description of the counted event.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }
        }
    };
}

// `Count` is public and exhaustive, so a new counter must be a field of `Summary` instead.
counts! {
    Schedules "schedules"
    Steps "steps (a tick, message, sync, request or fault, with its immediate effects)"
    Ticks "ticks of virtual time"
    Unpromised "tolerated failures to converge, in configurations without a liveness guarantee"
    Leaders "elections won"
    QuorumsLost "leaders that stepped down after losing contact with a majority"
    Truncations "logs truncated because of a conflict with the leader's log"
    Writes "writes acknowledged"
    Reads "linearizable reads served"
    Repeats "client retries"
    Compacted "snapshots taken"
    Installed "snapshots installed from a leader"
    Changes "membership changes started"
    Transfers "leadership transfers started"
    Nudges "campaigns and step-downs requested by admin commands"
    Messages "messages sent"
    Lost "messages dropped at random"
    Cut "messages dropped by a partition"
    Doubled "messages duplicated"
    Stragglers "messages with a very long delay"
    Reordered "messages overtaken by a later message on the same link"
    Partitions "links partitioned in both directions"
    OneWay "links partitioned in one direction"
    Pauses "process pauses"
    Crashes "process crashes"
    UnsyncedLost "crashes that lost all unsynced data"
    UnsyncedTorn "crashes that kept part of an unsynced batch"
    UnsyncedKept "crashes that kept all unsynced data"
    TornTails "log files that ended in a torn record"
}

/// The event counts of one or more simulations that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    counts: [u64; Count::ALL.len()],
    /// The number of [`Count::Crashes`] in which the process was killed but the machine kept
    /// running.
    pub kills: u64,
    /// The number of [`Count::Crashes`] in which the process exited on a disk error but the machine
    /// kept running.
    pub disk_errors: u64,
}

impl Summary {
    /// Returns the number of events of kind `count`.
    #[must_use]
    pub const fn of(&self, count: Count) -> u64 {
        self.counts[count as usize]
    }

    pub(super) fn add(&mut self, count: Count, number: u64) {
        self.counts[count as usize] += number;
    }
}

impl AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        for (sum, count) in self.counts.iter_mut().zip(other.counts) {
            *sum += count;
        }
        self.kills += other.kills;
        self.disk_errors += other.disk_errors;
    }
}

/// Formats one counter per line.
impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for &count in Count::ALL {
            writeln!(f, "{:>13} {}", self.of(count), count.summary())?;
            if count == Count::Crashes {
                for (number, cause) in [(self.kills, "a kill"), (self.disk_errors, "a disk error")]
                {
                    writeln!(
                        f,
                        "{number:>13} of these caused by {cause}, without a power loss"
                    )?;
                }
            }
        }
        Ok(())
    }
}
