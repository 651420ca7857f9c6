//! The wording of a Maelstrom test's findings and settings.

use super::facts::{
    Availability, Echoes, Messages, NoDurability, Stability, Unavailable, WrongEcho,
};
use super::settings::{Distribution, Settings};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display, Formatter};

/// The `workload` line of a run's header.
impl Display for Settings {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "Maelstrom's {}", self.workload.name())?;
        match (self.latency, self.latency_dist) {
            (0, _) => Ok(()),
            (ms, Distribution::Constant) => write!(f, ", {ms} ms of latency"),
            (ms, _) => write!(f, ", {ms} ms of mean latency"),
        }
    }
}

impl Display for Messages {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let counts = self.counts;
        let [node, service, client] = [counts.node, counts.service, counts.client].map(grouped);
        write!(
            f,
            "{:.1} server messages per operation: {node} between nodes and {service} with \
             services; also {client} with clients",
            self.per_operation
        )?;
        match counts.overflowed {
            0 => Ok(()),
            lost => write!(f, "; full buffers dropped {}", counted(lost, "datagram")),
        }
    }
}

impl Display for Stability {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let [median, p95, max] = [self.median_ms, self.p95_ms, self.max_ms].map(grouped);
        let values = counted(self.values, "value");
        write!(
            f,
            "latency of {values}: median {median} ms, 95th percentile {p95} ms, maximum {max} ms"
        )
    }
}

impl Display for Availability {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let invoked = counted(self.invoked, "operation");
        write!(f, "{} of {invoked} succeeded", grouped(self.ok))?;
        if let Some(share) = self.required {
            // The percentage is rounded to four decimals, to hide floating-point noise.
            write!(f, " (required: {}%)", (share * 1e6).round() / 1e4)?;
        }
        let mut never_ok = self.never_ok.iter();
        never_ok.try_for_each(|kind| write!(f, "; no `{kind}` succeeded"))
    }
}

impl Display for Unavailable {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let node = self.node.as_deref().unwrap_or("a node");
        write!(f, "a `{}` request to {node} did not succeed", self.request)?;
        if let Some(error) = &self.error {
            write!(f, ": {error}")?;
        }
        Ok(())
    }
}

impl Display for Echoes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let wrong = grouped(self.wrong);
        let replies = grouped(self.replies);
        write!(f, "{wrong} of {replies} replies differ from their request")
    }
}

impl Display for WrongEcho<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "the reply to {} was {}", self.sent, self.returned)
    }
}

impl Display for NoDurability {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("not checked: the workload has no final reads")
    }
}
