//! `FaultAction` as it was released in the stable API. Programs may match on all of its variants,
//! so it cannot grow. New faults are added only to `ActionSpec`, which parses and prints for it.

use std::{fmt, str::FromStr};

use crate::fault::{
    ActionSpec, AdminFault, ClockFault, CrashLoop, DamageFault, DiskFault, FaultTextError,
    MemberFault, MemoryLimit, Packets, PowerLoss, Shape, SlowCpu, StartKill, Targets,
    chase::Chase,
    declared::{CustomFault, VersionChange},
    hold::Hold,
    notation::NotationError,
    parse_notation,
};

/// The parse error for a fault that `ActionSpec` has, but `FaultAction` does not.
const TOO_NEW: &str = "this fault works only in the `ordeal` program";

/// Declares [`FaultAction`] and its conversions.
macro_rules! released_actions {
    ($($variant:ident($parameters:ty);)*) => {
        /// What a fault does, without its scope and its trigger.
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the types of the parameters are documented")]
        pub enum FaultAction { $($variant($parameters),)* }

        impl FaultAction {
            fn current(self) -> ActionSpec {
                match self { $(Self::$variant(parameters) => ActionSpec::$variant(parameters),)* }
            }

            fn parse(keyword: &str, rest: &str) -> Result<Self, NotationError> {
                match ActionSpec::parse(keyword, rest)? {
                    $(ActionSpec::$variant(parameters) => Ok(Self::$variant(parameters)),)*
                    _ => Err(NotationError::Combination(TOO_NEW)),
                }
            }
        }
    };
}

released_actions! {
    Kill(Targets);
    Pause(Targets);
    Stop(Targets);
    Restart(Targets);
    CrashLoop(CrashLoop);
    StartKill(StartKill);
    SlowCpu(SlowCpu);
    Memory(MemoryLimit);
    Partition(Shape);
    Chase(Chase);
    Packets(Packets);
    Hold(Hold);
    PowerLoss(PowerLoss);
    Disk(DiskFault);
    Damage(DamageFault);
    Clock(ClockFault);
    Member(MemberFault);
    Admin(AdminFault);
    Version(VersionChange);
    Custom(CustomFault);
}

impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.clone().current().fmt(f)
    }
}

impl FromStr for FaultAction {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        parse_notation(text, Self::parse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_released_actions_round_trip() {
        for text in ["restart n1", "hold n1 -> n2: 3", "shrink leader"] {
            assert_eq!(text.parse::<FaultAction>().unwrap().to_string(), text);
        }
        assert!("gate n1".parse::<FaultAction>().is_err());
    }
}
