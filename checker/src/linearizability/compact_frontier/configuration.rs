//! Search configurations packed into a few machine words.
//!
//! The `used` word has a 4-bit field for each counted class: a 3-bit count and a guard bit. The
//! guard bits let [`is_within`] compare all counts with one subtraction.

/// The bits in a word, which limits the number of in-flight operations and of states.
pub(super) const WORD: usize = 64;
/// The width of one field of `used`: three bits for the count, and a guard bit.
pub(super) const FIELD: u32 = 4;
pub(super) const GUARDS: u64 = 0x8888_8888_8888_8888;
pub(super) const USED_MAX: u64 = 7;
pub(super) const NOWHERE: u32 = u32::MAX;

#[derive(Clone, Copy)]
pub(super) struct LiveOperation {
    pub(super) index: u32,
    pub(super) class: u32,
    pub(super) bit: u64,
    /// The bits of the in-flight operations of the same class that return earlier.
    pub(super) same: u64,
    pub(super) is_read: bool,
    /// If the operation is a read, the states in which it is legal.
    pub(super) reads: u64,
}

/// A class of indeterminate operations whose uses are counted, and its number of invocations.
#[derive(Clone, Copy)]
pub(super) struct CountedClass {
    pub(super) class: u32,
    pub(super) called: u64,
    /// One operation of the class.
    pub(super) index: u32,
}

#[derive(Clone, Copy)]
pub(super) struct CompactConfiguration {
    pub(super) state: u32,
    /// The previous state, if the last step was an indeterminate operation. The next step must
    /// depend on that operation.
    pub(super) before: u32,
    pub(super) done: u64,
    /// The number of indeterminate operations used from each counted class, in 4-bit fields.
    pub(super) used: u64,
    /// The last node of the path to this configuration.
    pub(super) node: u32,
    /// The number of indeterminate operations on the path.
    pub(super) opens: u32,
}

/// The step from one configuration to the next.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extension {
    Known(u32),
    /// An indeterminate operation of any class whose uses are not counted.
    Open,
    /// An indeterminate operation of this class, whose uses are counted against its invocations.
    Counted(u32),
}

/// One step of a path from the start to a configuration.
#[derive(Clone, Copy)]
pub(super) struct PathNode {
    pub(super) parent: u32,
    pub(super) by: Extension,
    pub(super) state: u32,
    /// The number of indeterminate operations invoked before this step.
    pub(super) called: u32,
}

/// Returns true if no count in `one` exceeds that in `other`, that is, if the subtraction borrows
/// from no guard bit.
pub(super) fn is_within(one: u64, other: u64) -> bool {
    ((other | GUARDS) - one) & GUARDS == GUARDS
}
