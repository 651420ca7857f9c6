//! Removes a fault's rules with one run of `iptables-restore`, which also lists the rules before
//! and after the removal.
//!
//! ```text
//!  *filter   -v -S      list all rules with counters, to check that the fault was intact
//!            -D -F -X   delete the fault's rules in one transaction
//!  *filter   -S         list the remaining rules: the base chains, and none of the fault's
//!            -S         mark the end of that listing
//!  *filter   -S         flush the preceding output
//! ```
//!
//! A *batch* is the input of one run. Each `*filter` section in it rereads the kernel's state, so
//! the second one reflects the removal. The *base chains* are the permanent chains that jump to
//! each fault's own.
//!
//! The batch is arranged for speed. On exit, the command waits for the kernel to free the deleted
//! rules, which takes longer than everything else, so its output is used as soon as it is complete
//! ([`is_complete`]). Printing a kind of match for the first time can cause the same wait. The
//! first listing avoids that by printing every rule before anything is deleted.

use super::rules::{self, RuleCount, batch};

/// The rules to remove from one namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Removal {
    /// The fault's chains.
    pub(super) chains: Vec<String>,
    /// The `iptables-restore` lines that remove the fault.
    pub(super) undo: String,
    /// The number of the fault's rules that have a counter to read.
    pub(super) counting: usize,
}

/// The result of a removal.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Removed {
    /// The final counters of the rules.
    pub(super) counts: Vec<RuleCount>,
    /// Whether the fault was removed completely.
    pub(super) is_removed: bool,
    /// Whether all of the fault's rules were present and reachable until the removal.
    pub(super) was_intact: bool,
    /// The batch that restores the base chains, if another process has damaged them.
    pub(super) repair: Option<String>,
}

/// The prefix of the first line of a rule listing.
const LISTING_START: &str = "-P INPUT ";

impl Removal {
    /// Returns the input for `iptables-restore`. [`Removal::read`] parses its output.
    pub(super) fn batch(&self) -> String {
        let mut text = batch(&format!("-v -S\n{}", self.undo));
        text += &batch("-S\n-S\n");
        text + &batch("-S\n")
    }

    /// Parses the output of the batch. Returns `None` if it is incomplete or malformed.
    pub(super) fn read(&self, output: &str) -> Option<Removed> {
        let [_, after_start, after_end] = listing_offsets(output)?;
        let before = &output[..after_start];
        let after = &output[after_start..after_end];
        let counts: Vec<RuleCount> = before.lines().filter_map(|line| self.count(line)).collect();
        let declares_own_chain = |line: &str| {
            let name = line.strip_prefix("-N ");
            name.is_some_and(|name| self.chains.iter().any(|chain| chain == name))
        };
        let repair = rules::repair(after);
        Some(Removed {
            was_intact: counts.len() == self.counting && repair.is_none(),
            is_removed: !after.lines().any(declares_own_chain),
            counts,
            repair,
        })
    }

    /// Parses `-A CHAIN … --comment "n1 -> n2 loss" -c 12 3456 …`.
    fn count(&self, line: &str) -> Option<RuleCount> {
        let rule = line.strip_prefix("-A ")?;
        let (_, counters) = rule.split_once("\" -c ")?;
        let (packets, _) = counters.split_once(' ')?;
        rules::count(rule, packets, &self.chains)
    }

    /// Restricts this removal to the rules and chains present in `saved`, the output of
    /// `iptables-save`. Used if another process has already deleted some of them.
    pub(super) fn remaining(&self, saved: &str) -> Self {
        let has_chain = |chain: &str| rules::declares(saved, chain);
        let has_rule = |rule: &str| {
            let rules = saved.lines().filter_map(|line| line.split_once("] -A "));
            rules.into_iter().any(|(_, saved)| saved == rule)
        };
        let mut undo = String::new();
        for line in self.undo.lines() {
            // `-D` deletes a rule. Every other command names a chain as its first argument.
            let is_present = match line.split_once(' ') {
                Some(("-D", rule)) => has_rule(rule),
                Some((_, rest)) => rest.split(' ').next().is_some_and(has_chain),
                None => true,
            };
            if is_present {
                undo.push_str(&format!("{line}\n"));
            }
        }
        Self {
            undo,
            ..self.clone()
        }
    }
}

/// Returns true if `output` contains everything that [`Removal::read`] needs.
pub(super) fn is_complete(output: &str) -> bool {
    listing_offsets(output).is_some()
}

/// Returns the offsets of the three listings: before the removal, after it, and the end marker.
fn listing_offsets(output: &str) -> Option<[usize; 3]> {
    let lines = output.match_indices(LISTING_START).map(|(at, _)| at);
    let mut starts = lines.filter(|at| *at == 0 || output[..*at].ends_with('\n'));
    Some([starts.next()?, starts.next()?, starts.next()?])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        network::iptables::rules::{chain, uncut},
        node::{Edge, Node},
    };

    fn removal() -> Removal {
        Removal {
            chains: vec![chain(7)],
            undo: uncut(7),
            counting: 1,
        }
    }

    const POLICIES: &str = "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT\n";
    const FAULT_RULES: &str = "\
        -N ORDEAL-7\n\
        -A ORDEAL-7 -s 10.77.0.1/32 -m comment --comment \"n1 -> n2 cut\" -c 12 340 -j MARK\n";
    const SCAFFOLD: &str = "\
        -N ORDEAL-CLASS\n-N ORDEAL-CUT\n-N ORDEAL-IN\n-N ORDEAL-OUT\n-N ORDEAL-SHAPE\n\
        -A INPUT -j ORDEAL-IN\n-A OUTPUT -j ORDEAL-OUT\n-A OUTPUT -j ORDEAL-CLASS\n\
        -A ORDEAL-IN -j ORDEAL-CUT\n\
        -A ORDEAL-IN -m mark --mark 0x1/0x1 -j DROP\n\
        -A ORDEAL-IN -j ORDEAL-SHAPE\n";

    #[test]
    fn reports_counters_and_leftover_rules() {
        assert_eq!(
            removal().batch(),
            "*filter\n-v -S\n\
             -D ORDEAL-CUT -j ORDEAL-7\n-F ORDEAL-7\n-X ORDEAL-7\n\
             COMMIT\n\
             *filter\n-S\n-S\nCOMMIT\n\
             *filter\n-S\nCOMMIT\n"
        );
        let counted = RuleCount {
            edge: Edge::new(Node(1), Node(2)),
            effect: None,
            packets: 12,
        };
        let output = [POLICIES, FAULT_RULES, POLICIES, SCAFFOLD, POLICIES].concat();
        let mut removed = Removed {
            counts: vec![counted],
            is_removed: true,
            was_intact: true,
            repair: None,
        };
        assert_eq!(removal().read(&output).as_ref(), Some(&removed));
        let output = [
            POLICIES,
            FAULT_RULES,
            POLICIES,
            "-N ORDEAL-7\n",
            SCAFFOLD,
            POLICIES,
        ]
        .concat();
        removed.is_removed = false;
        assert_eq!(removal().read(&output), Some(removed));
        for output in [
            POLICIES,
            FAULT_RULES,
            &[POLICIES, FAULT_RULES, POLICIES].concat(),
            "",
        ] {
            assert_eq!(removal().read(output), None);
        }
    }

    #[test]
    fn detects_rules_removed_by_another_process() {
        let empty = [POLICIES, "-N ORDEAL-7\n", POLICIES, SCAFFOLD, POLICIES].concat();
        let removed = removal().read(&empty).unwrap();
        assert!(!removed.was_intact && removed.is_removed && removed.repair.is_none());
        let hook = "-A INPUT -j ORDEAL-IN\n";
        let unhooked = SCAFFOLD.replace(hook, "");
        let unhooked = [POLICIES, FAULT_RULES, POLICIES, &unhooked, POLICIES].concat();
        let removed = removal().read(&unhooked).unwrap();
        assert!(!removed.was_intact && removed.is_removed);
        let repair = "*filter\n-I INPUT 1 -j ORDEAL-IN\nCOMMIT\n";
        assert_eq!(removed.repair.as_deref(), Some(repair));
    }

    #[test]
    fn remaining_skips_rules_that_are_absent() {
        let left = |saved: &str| removal().remaining(saved).undo;
        let chain = ":ORDEAL-CUT - [0:0]\n:ORDEAL-7 - [0:0]\n:ORDEAL-77 - [0:0]\n";
        let hooked = [chain, "[1:2] -A ORDEAL-CUT -j ORDEAL-7\n"].concat();
        assert_eq!(left(&hooked), uncut(7));
        let flushed = [chain, "[1:2] -A ORDEAL-CUT -j ORDEAL-77\n"].concat();
        assert_eq!(left(&flushed), "-F ORDEAL-7\n-X ORDEAL-7\n");
        assert_eq!(left(":ORDEAL-77 - [0:0]\n"), "");
    }
}
