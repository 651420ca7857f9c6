//! Flags over a plan file. What the file says of faults stays: a flag that does not go with it is
//! refused, and nothing is drawn in its place.

use super::{Draft, Plan, PlanError};
use crate::target::Targets;
use ordeal_nemesis::planner::Nemesis;
use serde_json::Value;

/// The plan of a file, with these flags, which win over it; and whether its faults were drawn just
/// now.
///
/// # Errors
/// The first thing that cannot be; where it is a flag that contradicts the file's faults, that one.
pub(crate) fn over(
    flags: Draft,
    mut file: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<(Plan, bool), PlanError> {
    let Some(file_faults) = FileFaults::of(&file) else {
        if flags.nemesis.is_some() {
            // An empty schedule is none that could be contradicted.
            file.fault = None;
        }
        let draft = flags.or(file);
        let is_open = draft.fault.is_none();
        let plan = draft.validate(targets, fresh_seed)?;
        let is_drawn = is_open && plan.scenario.is_none();
        return Ok((plan, is_drawn));
    };
    file_faults.check_nemesis(&flags, &file)?;
    let tried = flags.clone().or(file.clone()).validate(targets, fresh_seed);
    match tried {
        Ok(plan) => Ok((plan, false)),
        Err(error) => Err(file_faults.blame(&flags, file, targets).unwrap_or(error)),
    }
}

/// What a file says of faults.
enum FileFaults {
    Faults(usize),
    Steps,
}

impl FileFaults {
    fn of(file: &Draft) -> Option<Self> {
        let faults = file.fault.as_ref().map_or(0, Vec::len);
        match (&file.scenario, faults) {
            (Some(_), _) => Some(FileFaults::Steps),
            (None, 0) => None,
            (None, count) => Some(FileFaults::Faults(count)),
        }
    }

    fn contradicted(&self, flag: &str, why: &str) -> PlanError {
        let or = match self {
            FileFaults::Faults(_) => "remove the plan's [[fault]] tables to have others drawn",
            FileFaults::Steps => "change the plan's steps",
        };
        PlanError::Invalid(format!(
            "{flag} contradicts the plan: {why}; leave it out, or {or}"
        ))
    }

    fn check_nemesis(&self, flags: &Draft, file: &Draft) -> Result<(), PlanError> {
        let why = match self {
            FileFaults::Faults(1) => "it has a fault of its own".to_owned(),
            FileFaults::Faults(count) => format!("it has {count} faults of its own"),
            FileFaults::Steps => "it has steps of its own".to_owned(),
        };
        let usual = Nemesis::None.name();
        match &flags.nemesis {
            None => Ok(()),
            Some(asked) if matches!(self, FileFaults::Steps) && asked == usual => Ok(()),
            // Who asks for no fault does not get some because the file has no name for them.
            Some(asked) if file.nemesis.as_ref() == Some(asked) && asked != usual => Ok(()),
            Some(asked) => Err(self.contradicted(&format!("--nemesis {asked}"), &why)),
        }
    }

    /// The flag without which the file could be run, if there is one: the file alone can, and not
    /// with this flag.
    fn blame(&self, flags: &Draft, file: Draft, targets: &Targets) -> Option<PlanError> {
        let rest = Draft {
            nodes: None,
            time: None,
            ..flags.clone()
        };
        let rest = rest.or(file);
        rest.clone().validate(targets, || 0).ok()?;
        let (mut with_nodes, mut with_time) = (rest.clone(), rest);
        (with_nodes.nodes, with_time.time) = (flags.nodes, flags.time);
        let blamed = |flag: String, with: Draft| {
            let why = with.validate(targets, || 0).err()?;
            Some(self.contradicted(&flag, &why.to_string()))
        };
        let nodes = flags
            .nodes
            .and_then(|nodes| blamed(format!("--nodes {nodes}"), with_nodes));
        nodes.or_else(|| blamed(format!("--time {}", flags.time?), with_time))
    }
}

impl Draft {
    /// This draft, with its holes filled from `other`: the keys of one table over those of another.
    #[must_use]
    pub(crate) fn or(mut self, mut other: Draft) -> Draft {
        // A description is that of the target that its file names.
        if self.target.is_some() {
            other.system = None;
        }
        // A mix is that of the workload that its file names.
        if self.workload.is_some() {
            other.mix = None;
        }
        // Who says how many there are means all of them.
        if self.concurrency.is_some() {
            (other.patient, other.readers) = (None, None);
        }
        // Steps know their lines in a file, and stay as they are.
        let scenario = self.scenario.take().or(other.scenario.take());
        let table = |draft| match serde_json::to_value(draft) {
            Ok(Value::Object(table)) => table,
            other => unreachable!("a draft is plain data, with names: {other:?}"),
        };
        let said = table(self)
            .into_iter()
            .filter(|(_, value)| !value.is_null());
        let mut filled = table(other);
        filled.extend(said);
        let filled = serde_json::from_value(Value::Object(filled));
        Draft {
            scenario,
            ..filled.expect("the keys of two drafts make one")
        }
    }
}
