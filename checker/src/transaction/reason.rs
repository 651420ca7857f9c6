//! The types of dependency edges.

/// A set of reasons that one transaction, the source, precedes another, the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reasons(u8);

impl Reasons {
    /// The target overwrote a write of the source.
    pub(super) const WW: Reasons = Reasons(1);
    /// The target read a write of the source.
    pub(super) const WR: Reasons = Reasons(2);
    /// The target overwrote a version that the source read.
    pub(super) const RW: Reasons = Reasons(4);
    /// The same process executed the source and then the target.
    pub(super) const PROCESS: Reasons = Reasons(8);
    /// The source completed before the target was invoked.
    pub(super) const TIME: Reasons = Reasons(16);
    /// A `ww` edge inferred from real time: the source's write completed before the invocation of a
    /// read that returned the target's write.
    pub(super) const OVERWRITTEN: Reasons = Reasons(32);
    /// An `rw` edge inferred from real time: the target was invoked after the write that the source
    /// read had completed.
    pub(super) const MISSED: Reasons = Reasons(64);
    /// All reasons. An edge out of a gate (an auxiliary node) has all of them, so that a path
    /// through the gate has the reason of the edge into it.
    pub(super) const ANY: Reasons = Reasons(127);

    /// The reasons that mean that the source did not see a write of the target.
    pub(super) const ANTI_DEPENDENCY: Reasons = Reasons::RW.and(Reasons::MISSED);
    /// The reasons that depend on real time.
    pub(super) const REAL_TIME: Reasons =
        Reasons::TIME.and(Reasons::OVERWRITTEN).and(Reasons::MISSED);

    /// The individual reasons, ordered so that earlier ones yield more severe anomalies.
    const BY_SEVERITY: [Reasons; 7] = [
        Reasons::WW,
        Reasons::WR,
        Reasons::PROCESS,
        Reasons::TIME,
        Reasons::OVERWRITTEN,
        Reasons::RW,
        Reasons::MISSED,
    ];

    /// Returns the union of both sets.
    pub(super) const fn and(self, others: Reasons) -> Reasons {
        Reasons(self.0 | others.0)
    }

    /// Returns the reasons that are not in `others`.
    pub(super) const fn without(self, others: Reasons) -> Reasons {
        Reasons(self.0 & !others.0)
    }

    /// Returns true if the sets have a reason in common.
    pub(super) fn intersects(self, others: Reasons) -> bool {
        self.0 & others.0 != 0
    }

    /// Returns the `allowed` reason in this set that yields the most severe anomaly.
    pub(super) fn best(self, allowed: Reasons) -> Option<Reasons> {
        let both = Reasons(self.0 & allowed.0);
        let mut each = Reasons::BY_SEVERITY.into_iter();
        each.find(|one| both.intersects(*one))
    }
}
