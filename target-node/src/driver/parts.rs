//! What a driver is given beside its core.

use std::path::PathBuf;
use std::sync::Arc;

use super::{Beacon, DefaultRead, Inbox, Routing};
use crate::console::Console;
use crate::defect::Defects;
use crate::failpoint::Failpoints;
use crate::peer::Membership;
use crate::protocol::Modes;
use crate::trace::Tracer;

/// What a driver is given beside its core.
pub(crate) struct Parts {
    pub(crate) membership: Membership,
    pub(crate) boot: u64,
    pub(crate) defects: Defects,
    pub(crate) routing: Routing,
    pub(crate) election_ticks: u32,
    /// How many entries are applied from one snapshot to the next.
    pub(crate) snapshot_entries: u64,
    /// How a read is made that does not say how.
    pub(crate) default_read: DefaultRead,
    /// Whether some messages are taken in a second time.
    pub(crate) redeliver: bool,
    pub(crate) data_dir: PathBuf,
    pub(crate) modes: Modes,
    pub(crate) console: Console,
    pub(crate) inbox: Inbox,
    pub(crate) failpoints: Failpoints,
    pub(crate) tracer: Tracer,
    pub(crate) beacon: Arc<Beacon>,
}

impl Parts {
    /// How long a tick is.
    pub(super) fn tick_ms(&self) -> u64 {
        u64::try_from(self.inbox.tick.as_millis()).unwrap_or(u64::MAX)
    }
}
