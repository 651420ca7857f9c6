//! The layout of `ordeal run --help`.

use clap::Arg;

/// Each heading, with the long names of its flags, separated by spaces.
const GROUPS: [(&str, &str); 8] = [
    ("System", "target option nodes node-flag promote-after"),
    (
        "Checks",
        "workload level loss-window recovery-bound min-rounds min-operations known",
    ),
    (
        "Faults",
        "nemesis time fault-duration fault-interval crash-first-start unsurvivable allow-faults",
    ),
    (
        "Machine",
        "sandbox network disk disk-capacity directories tcp-backoff",
    ),
    (
        "Workers",
        "warm-up rate concurrency long-timeout-clients readers op-timeout",
    ),
    (
        "Run",
        "seed jobs limit stop-on-violation pause-on-violation results keep-data verbose yes \
         dry-run operations",
    ),
    (
        "Many runs",
        "runs budget stop-at-first shard baseline regressions",
    ),
    ("Bundled node", "defect node-binary"),
];

/// The flags that most people need. `-h` shows only these.
const COMMON: &str = "target option nodes workload level nemesis time seed jobs runs budget";

pub(super) const EXAMPLE: &str = "\
Example:
  ordeal run --target etcd --workload register --nemesis kill,partition --time 60s

`--help` lists all options, and `ordeal list` the targets, workloads and nemeses.";

/// Puts a flag under its heading, and hides it from `-h` unless it is in [`COMMON`].
pub(super) fn arrange(arg: Arg) -> Arg {
    let is_in = |names: &str| names.split(' ').any(|name| arg.get_long() == Some(name));
    let Some((heading, _)) = GROUPS.iter().find(|(_, names)| is_in(names)) else {
        return arg;
    };
    let is_common = is_in(COMMON);
    arg.help_heading(*heading).hide_short_help(!is_common)
}
