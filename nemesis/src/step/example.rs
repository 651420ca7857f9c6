//! Reads the fault of a step whose nodes and times are not known yet.

use super::{
    Step,
    time::{ELECTIONS, EXAMPLE_ELECTION, is_election_unit},
};
use crate::fault::{ClusterModel, FaultSpec};

impl Step {
    /// Returns the step's fault, if it has one, with an invented node for each placeholder. It
    /// fails only for mistakes in the notation, and not for faults that the cluster cannot have.
    pub(crate) fn example_fault(&self, model: &ClusterModel) -> Result<Option<FaultSpec>, String> {
        let fault = match self {
            Self::Control(control) => control.faults().into_iter().next(),
            _ => self.fault().cloned(),
        };
        let Some(fault) = fault else {
            return Ok(None);
        };
        let text = fault.timed(EXAMPLE_ELECTION).with_invented_nodes();
        match model.parse_notation(&text) {
            Ok(fault) => Ok(Some(fault)),
            Err(why) if text.split([' ', ',']).any(is_election_unit) => {
                Err(format!("{why}; {ELECTIONS}"))
            }
            Err(why) => Err(why),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::sharded;

    fn example(line: &str) -> Result<Option<FaultSpec>, String> {
        line.parse::<Step>()
            .unwrap()
            .example_fault(&ClusterModel::new(sharded()))
    }

    #[test]
    fn roles_and_named_nodes_can_accompany_placeholders() {
        for fault in [
            "kill router",
            "halves $old | n1 n2 n3",
            "pause $leader of a",
        ] {
            assert!(example(&format!("inject {fault}")).unwrap().is_some());
        }
    }

    #[test]
    fn invalid_faults_are_rejected() {
        for (line, hint) in [
            ("inject kill x@$B", "x@$B"),
            ("inject paws $leader of a", "paws"),
            ("inject kill leader of z", "`z`"),
            ("inject packets all: delay 0.25 elections", ELECTIONS),
        ] {
            let error = example(line).unwrap_err();
            assert!(error.contains(hint), "{error}");
        }
    }
}
