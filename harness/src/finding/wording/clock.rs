//! The wording of the *doubts* about clock faults: the ways in which such a fault may have made a
//! correct node fail.

use super::short_list;
use crate::finding::facts::{ClockCause, ClockDoubt, ClockDoubts};
use std::fmt::{self, Display};

/// The maximum number of doubts that the finding spells out.
const LISTED_DOUBTS_MAX: usize = 3;

impl Display for ClockDoubts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let doubts = short_list(&self.doubts, LISTED_DOUBTS_MAX);
        write!(
            f,
            "a correct system could fail in this way, because {doubts}"
        )
    }
}

impl Display for ClockDoubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fault, node, cause } = self;
        match cause {
            ClockCause::Untranslated { interface } => {
                write!(f, "{fault} does not reach {node}'s use of {interface}")
            }
            ClockCause::BackwardStep => write!(
                f,
                "healing {fault} stepped {node}'s clock back, which delays its wall-clock waits"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::facts::FaultRef;
    use ordeal_nemesis::Node;
    use ordeal_nemesis::internal::TimeInterface;

    #[test]
    fn each_doubt_names_its_fault_and_node() {
        let doubt = |cause| ClockDoubt {
            fault: FaultRef {
                id: 1,
                fault: "clock n2: +30s".into(),
            },
            node: Node(2),
            cause,
        };
        let interface = TimeInterface::Timerfd;
        let untranslated = doubt(ClockCause::Untranslated { interface });
        let doubts = vec![untranslated, doubt(ClockCause::BackwardStep)];
        insta::assert_snapshot!(ClockDoubts { doubts }.to_string());
    }
}
