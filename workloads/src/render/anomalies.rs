//! The messages for anomalies of registers, sets, locks, ids and watches.

use super::{join, optional};
use crate::facts::{
    LockAnomaly, LockViolation, NonIntegerResult, RegisterAnomaly, ReissuedId, RemovedElement,
    WatchAnomaly, WatchViolation,
};
use ordeal_checker::render::counted;
use std::fmt::{self, Display, Formatter};

fn node_name(node: &Option<String>) -> &str {
    node.as_deref().unwrap_or("a node")
}

impl Display for RegisterAnomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostWrite {
                key,
                value,
                write,
                read,
                observed,
                nodes_with_value,
                is_kept,
            } => {
                let name = if *is_kept { "Stale read" } else { "Lost write" };
                write!(f, "{name}: k{key} = {value} was {write}, but {read} ")?;
                match observed {
                    Some(older) => write!(f, "returned the older value {older}.")?,
                    None => f.write_str("found the register empty.")?,
                }
                if !nodes_with_value.is_empty() {
                    let nodes = join(nodes_with_value, ", ");
                    write!(f, "\nFinal reads sent to {nodes} returned {value}.")?;
                }
                Ok(())
            }
            Self::Resurrected {
                key,
                write,
                read,
                observed,
                ..
            } => write!(
                f,
                "Resurrected value: the delete of k{key} was {write}, but {read} returned the \
                 older value {observed}."
            ),
            Self::UnexpectedValue { key, value, read } => write!(
                f,
                "Unexpected value: {read} returned {value} for k{key}, but no write can have \
                 stored that value."
            ),
        }
    }
}

impl Display for RemovedElement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (element, since) = (self.element, self.absent_since);
        f.write_str(if self.is_resurrected {
            "Resurrected element: "
        } else {
            "Stale read: "
        })?;
        match &self.write {
            Some(write) => write!(f, "the removal of {element} was {write}")?,
            None => write!(f, "a read showed at {since} that {element} was removed")?,
        }
        write!(
            f,
            ", but {} returned it, starting with the read{} at {}.",
            counted(self.reads, "later read"),
            optional(" sent to ", self.read.node.as_ref()),
            self.read.at
        )
    }
}

impl Display for NonIntegerResult {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Unexpected value: a {}{} returned {} at {}, but clients write only integers.\n\
             The history and other messages show this value as {}.",
            self.f,
            optional(" sent to ", self.node.as_ref()),
            self.value,
            self.at,
            self.placeholder
        )
    }
}

impl Display for LockAnomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        match &self.violation {
            LockViolation::Denied { holder, at } => write!(
                f,
                "Denied release: holder {holder} held lock k{key}, but its release at {at} \
                 returned false."
            ),
            LockViolation::Forgotten {
                token,
                acquire,
                node,
                at,
            } => write!(
                f,
                "Lost lock: lock k{key} with token {token} was {acquire} and never released, but \
                 a release sent to {} found at {at} that it was not held.",
                node_name(node)
            ),
            LockViolation::Regranted {
                token,
                acquire,
                process,
                at,
            } => write!(
                f,
                "Lost lock: lock k{key} with token {token} was {acquire} and never released, but \
                 {process} acquired it at {at}."
            ),
            LockViolation::LostRelease {
                holder,
                release,
                node,
                at,
            } => write!(
                f,
                "Lost release: the release of lock k{key} by holder {holder} was {release}, but a \
                 second release sent to {} succeeded at {at}, so the lock was still held.",
                node_name(node)
            ),
        }
    }
}

impl Display for ReissuedId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            id,
            process,
            at,
            first_issued,
        } = self;
        write!(
            f,
            "Reissued id: {process} requested an id at {at} and received {id}, which had already \
             been issued at {first_issued}."
        )
    }
}

impl Display for WatchAnomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (key, value) = (&self.key, &self.value);
        match &self.violation {
            WatchViolation::Diverged {
                position,
                process,
                other,
            } => write!(
                f,
                "Divergent watches: {process} saw {value} as change number {position} of k{key}, \
                 but another watch saw {other}."
            ),
            WatchViolation::NeverWritten => write!(
                f,
                "Unexpected change: a watch of k{key} returned {value}, which no client wrote."
            ),
            WatchViolation::SeenBeforeWritten { seen, written } => write!(
                f,
                "Unexpected change: a watch of k{key} returned {value} at {seen}, before its \
                 write began at {written}."
            ),
            WatchViolation::WriteFailed => write!(
                f,
                "Failed write observed: a watch of k{key} returned {value}, whose write failed."
            ),
            WatchViolation::Repeated => {
                write!(
                    f,
                    "Repeated change: a watch of k{key} returned {value} twice."
                )
            }
            WatchViolation::Reordered { later } => write!(
                f,
                "Reordered changes: a watch of k{key} returned {later} before {value}, but {value} \
                 was acknowledged before the write of {later} began."
            ),
            WatchViolation::Missed => write!(
                f,
                "Missed change: a final watch of k{key} omitted {value}, which was acknowledged \
                 before the watch began."
            ),
        }
    }
}
