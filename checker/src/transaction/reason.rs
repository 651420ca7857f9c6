//! The types of dependency edges.

/// A set of reasons that one transaction, the source, precedes another, the target. Of two single
/// reasons, the lesser yields the more severe anomaly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reasons(u8);

impl Reasons {
    /// The target overwrote a write of the source.
    pub(super) const WW: Reasons = Reasons(1);
    /// The target read a write of the source.
    pub(super) const WR: Reasons = Reasons(2);
    /// The same process executed the source and then the target.
    pub(super) const PROCESS: Reasons = Reasons(4);
    /// The source completed before the target was invoked.
    pub(super) const TIME: Reasons = Reasons(8);
    /// A `ww` edge inferred from real time: the source's write completed before the invocation of a
    /// read that returned the target's write.
    pub(super) const OVERWRITTEN: Reasons = Reasons(16);
    /// The target overwrote a version that the source read.
    pub(super) const RW: Reasons = Reasons(32);
    /// An `rw` edge inferred from real time: the target was invoked after the write that the source
    /// read had completed.
    pub(super) const MISSED: Reasons = Reasons(64);
    pub(super) const ANY: Reasons = Reasons(127);

    /// The reasons that mean that the source did not see a write of the target.
    pub(super) const ANTI_DEPENDENCY: Reasons = Reasons::RW.and(Reasons::MISSED);
    /// The reasons that depend on real time.
    pub(super) const REAL_TIME: Reasons =
        Reasons::TIME.and(Reasons::OVERWRITTEN).and(Reasons::MISSED);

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
}
