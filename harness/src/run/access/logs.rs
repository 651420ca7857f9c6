//! The prompt's command `logs`, which shows the latest output of the nodes.

use super::{Access, LookUp};
use crate::prompt::Reply;
use crate::store::NodeLogs;
use ordeal_checker::history::Time;
use std::collections::VecDeque;
use std::time::Duration;

/// Returns the last `count` lines of the `wanted` nodes or of all, in order of time.
pub(super) fn logs(
    access: &Access,
    wanted: Option<&str>,
    count: usize,
    look_up: LookUp<'_>,
) -> Result<Reply, String> {
    let nodes = match wanted {
        Some(word) => access.find_nodes(word, look_up)?,
        None => access.used_nodes(),
    };

    let logs = NodeLogs::open(access.directory.path());
    let mut lines = Vec::new();
    for node in nodes {
        // Read the whole log, and keep its last `count` lines. Returning true continues the read.
        let mut latest = VecDeque::new();
        logs.read(node, &(Time(0)..Time(u64::MAX)), |line| {
            latest.push_back(line);
            if latest.len() > count {
                latest.pop_front();
            }
            true
        });
        lines.extend(latest);
    }
    if lines.is_empty() {
        return Ok(Reply::ok("no output"));
    }

    lines.sort_by_key(|line| line.time);
    let first_shown = lines.len().saturating_sub(count);
    let shown = lines[first_shown..].iter().map(|line| {
        let seconds = Duration::from_nanos(line.time.0).as_secs_f64();
        format!("{seconds:.1} s  {}  {}", line.node, line.text)
    });
    Ok(Reply::ok(Vec::from_iter(shown).join("\n")))
}
