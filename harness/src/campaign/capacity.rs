//! Estimates how many clusters a machine carries at the same time.
//!
//! A campaign adapts to the load of its earlier runs. The clusters of one run all start at once, so
//! their number must follow from the machine's idle cores and free memory.

use std::fs;
use std::time::Duration;

/// The nodes that one core carries. They mostly wait for timers and for each other.
const NODES_PER_CORE: u64 = 6;
/// The memory that is assumed for a node and its clients, in KiB.
const KIB_PER_NODE: u64 = 400 << 10;
/// The time over which the idle cores are measured. The load average would still show the build
/// that typically precedes a run.
const SAMPLE_TIME: Duration = Duration::from_millis(250);

/// The unused resources of a machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    idle_cores: u64,
    free_kib: u64,
}

impl Capacity {
    /// Measures this machine. A resource that it does not report counts as unused.
    pub(crate) fn measure() -> Self {
        let allowed = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        Capacity {
            idle_cores: idle_cores().map_or(allowed, |idle| idle.min(allowed)),
            free_kib: free_kib().unwrap_or(u64::MAX),
        }
    }

    /// Returns the number of clusters of this many `nodes`, which is at least one.
    pub(crate) fn clusters(self, nodes: u16) -> u16 {
        let all_nodes = (self.idle_cores * NODES_PER_CORE).min(self.free_kib / KIB_PER_NODE);
        let clusters = all_nodes / u64::from(nodes.max(1));
        u16::try_from(clusters).unwrap_or(u16::MAX).max(1)
    }
}

/// Returns the number of cores that are idle, rounded to the nearest.
fn idle_cores() -> Option<u64> {
    let before = fs::read_to_string("/proc/stat").ok()?;
    std::thread::sleep(SAMPLE_TIME);
    let after = fs::read_to_string("/proc/stat").ok()?;
    idle_cores_between(&before, &after)
}

/// Implements [`idle_cores`] for two readings of `/proc/stat`.
fn idle_cores_between(before: &str, after: &str) -> Option<u64> {
    // The first line has the ticks of all cores. The fourth number is idle time, and the fifth is
    // time in which a core only waited for I/O.
    let ticks = |stat: &str| {
        let numbers = stat.lines().next()?.split_whitespace().skip(1).take(8);
        let numbers: Vec<u64> = numbers.map(str::parse).collect::<Result<_, _>>().ok()?;
        Some((
            numbers.get(3)? + numbers.get(4)?,
            numbers.iter().sum::<u64>(),
        ))
    };
    let (idle_before, all_before) = ticks(before)?;
    let (idle_after, all_after) = ticks(after)?;

    let cores = after.lines().skip(1).filter(|it| it.starts_with("cpu"));
    let idle = idle_after.saturating_sub(idle_before) * cores.count() as u64;
    let all = all_after.checked_sub(all_before)?;
    (idle + all / 2).checked_div(all)
}

/// Returns the memory that the machine has available, or less if a control group limits it.
fn free_kib() -> Option<u64> {
    let memory = fs::read_to_string("/proc/meminfo").ok()?;
    let available = memory
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let available: u64 = available.trim().trim_end_matches(" kB").parse().ok()?;

    let limit = fs::read_to_string("/sys/fs/cgroup/memory.max").unwrap_or_default();
    let limit_bytes = limit.trim().parse().unwrap_or(u64::MAX);
    Some(available.min(limit_bytes >> 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scarcer_resource_decides() {
        let clusters = |idle_cores, free_gib: u64, nodes| {
            let free_kib = free_gib << 20;
            Capacity {
                idle_cores,
                free_kib,
            }
            .clusters(nodes)
        };
        assert_eq!(clusters(2, 16, 3), 4);
        assert_eq!(clusters(2, 16, 5), 2);
        assert_eq!(clusters(16, 4, 3), 3);
        assert_eq!(clusters(0, 16, 3), 1);
    }

    #[test]
    fn busy_cores_do_not_count() {
        let stat = |busy, idle| format!("cpu {busy} 0 0 {idle} 0 0 0 0\ncpu0\ncpu1\ncpu2\ncpu3\n");
        let idle = |busy, idle| idle_cores_between(&stat(50, 50), &stat(busy, idle));
        assert_eq!(idle(55, 145), Some(4));
        assert_eq!(idle(125, 75), Some(1));
        assert_eq!(idle(50, 50), None);
    }
}
