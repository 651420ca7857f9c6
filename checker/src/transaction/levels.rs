//! Sets of isolation levels.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

use super::level::Level;

/// A set of levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Levels(u32);

impl Levels {
    /// The number of levels. `level as usize` is less than this.
    pub(super) const COUNT: usize = Level::NAMED.len();
    pub(super) const ALL: Levels = Levels((1 << Levels::COUNT) - 1);

    pub(super) fn only(level: Level) -> Levels {
        Levels(1 << level as u32)
    }

    /// Returns `level` and the levels that imply it. They are all violated if it is.
    pub(super) fn implying(level: Level) -> Levels {
        Levels::ALL.filter(|other| other.implies(level))
    }

    /// Returns `level` and the levels that it implies. They all hold if it does.
    pub(super) fn implied_by(level: Level) -> Levels {
        Levels::ALL.filter(|other| level.implies(other))
    }

    pub(super) fn filter(self, is_kept: impl Fn(Level) -> bool) -> Levels {
        let kept = self.iter().filter(|level| is_kept(*level));
        kept.fold(Levels::default(), |kept, level| kept | Levels::only(level))
    }

    pub(crate) fn contains(self, level: Level) -> bool {
        !(self & Levels::only(level)).is_empty()
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the levels in ascending order.
    pub(super) fn iter(self) -> impl DoubleEndedIterator<Item = Level> {
        let all = Level::NAMED.iter().map(|(_, level)| *level);
        all.filter(move |level| self.contains(*level))
    }

    /// Returns the levels that no other level in the set implies.
    pub(super) fn strongest(self) -> Levels {
        self.filter(|level| self & Levels::implying(level) == Levels::only(level))
    }
}

impl BitAnd for Levels {
    type Output = Levels;

    fn bitand(self, other: Levels) -> Levels {
        Levels(self.0 & other.0)
    }
}

impl BitOr for Levels {
    type Output = Levels;

    fn bitor(self, other: Levels) -> Levels {
        Levels(self.0 | other.0)
    }
}

impl BitOrAssign for Levels {
    fn bitor_assign(&mut self, other: Levels) {
        self.0 |= other.0;
    }
}

impl Sub for Levels {
    type Output = Levels;

    fn sub(self, other: Levels) -> Levels {
        Levels(self.0 & !other.0)
    }
}
