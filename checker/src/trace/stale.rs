//! Counts stale reads, which every level below linearizability permits.

use super::{NEVER, Trace};

impl Trace {
    /// Counts the steps that read a value although every write of it had been overwritten, by a
    /// write that began after that one completed and that completed before the step began.
    pub(crate) fn stale_reads(&self) -> usize {
        // For each write, the earliest deadline among it and the later writes of its register.
        let mut earliest = vec![NEVER; self.steps.len()];
        for register in &self.registers {
            let mut deadline = NEVER;
            for writer in register.writers.iter().rev() {
                deadline = deadline.min(self.steps[*writer].deadline);
                earliest[*writer] = deadline;
            }
        }
        let mut is_stale = vec![false; self.steps.len()];
        for value in &self.values {
            let all = &self.registers[value.register].writers;
            // Returns the step from which a write with this deadline is overwritten.
            let expiry = |deadline: usize| {
                let next = all.get(all.partition_point(|writer| *writer < deadline));
                next.map_or(NEVER, |next| earliest[*next])
            };
            let mut expiries = Vec::from_iter(value.is_initial.then(|| expiry(0)));
            for writer in &value.writers {
                let latest = expiries.last().copied().unwrap_or(0);
                expiries.push(latest.max(expiry(self.steps[*writer].deadline)));
            }
            for reader in &value.readers {
                let deadline = self.steps[*reader].deadline;
                let writers = value.writers.partition_point(|writer| *writer < deadline);
                let latest = expiries[..writers + usize::from(value.is_initial)].last();
                is_stale[*reader] |= deadline != NEVER && latest.is_some_and(|at| at <= reader);
            }
        }
        is_stale.into_iter().filter(|is_stale| *is_stale).count()
    }
}
