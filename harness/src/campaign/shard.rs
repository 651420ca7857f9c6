//! Selects this machine's shard of a campaign, from `--shard` or from the CI environment.

use std::fmt;
use std::str::FromStr;

/// One of several disjoint parts of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// The shard's number, starting at 1.
    number: u32,
    /// The number of shards.
    of: u32,
}

/// An invalid shard specification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ShardError {
    /// The value of `--shard` is not `N/M`.
    #[error("invalid shard {0:?}; expected N/M with N from 1 to M, such as 2/8")]
    Malformed(String),
    /// The environment has a job index, but it is invalid or the job count is missing.
    #[error(
        "cannot derive a shard from {0} (job {1}); pass --shard N/M, or --shard 1/1 for all runs"
    )]
    Environment(&'static str, String),
    /// The job belongs to a GitLab matrix, whose jobs may each have a campaign of their own.
    #[error(
        "job {0:?} is part of a `parallel:matrix`, whose jobs need not share a campaign; pass \
         --shard 1/1 for all runs, or --shard \"$CI_NODE_INDEX/$CI_NODE_TOTAL\" to divide them"
    )]
    Matrix(String),
    /// The Slurm array is a list or a single task, so it may be part of an earlier array.
    #[error(
        "cannot derive a shard for Slurm task {0}, because its array is a list or a single task; \
         pass --shard N/M, where M is the number of shards of the whole campaign"
    )]
    SlurmArray(String),
}

/// For each CI system: the variable with the job's index, the variable with the number of jobs, and
/// the first index.
const CI_VARIABLES: [(&str, &str, u32); 3] = [
    // GitHub Actions sets no variables; the workflow passes `strategy.job-index` and `job-total`.
    ("ORDEAL_JOB_INDEX", "ORDEAL_JOB_TOTAL", 0),
    // GitLab's `parallel: 8`, and other systems that use the same names.
    ("CI_NODE_INDEX", "CI_NODE_TOTAL", 1),
    // Kubernetes does not set the count for an indexed Job; the manifest must.
    ("JOB_COMPLETION_INDEX", "JOB_COMPLETIONS", 0),
];

impl Shard {
    /// The whole campaign.
    pub(crate) const ALL: Shard = Shard { number: 1, of: 1 };

    fn new(number: u32, of: u32) -> Option<Self> {
        (1..=of).contains(&number).then_some(Shard { number, of })
    }

    /// Returns the part `number` of `count`, counted from 1.
    pub(crate) fn of(number: u16, count: u16) -> Self {
        Shard::new(number.into(), count.into()).expect("the number is from 1 to the count")
    }

    /// Returns the zero-based index of the shard, and the number of shards up to 65,535.
    pub(crate) fn position(self) -> (usize, u16) {
        let count = u16::try_from(self.of).unwrap_or(u16::MAX);
        (self.number as usize - 1, count)
    }

    /// Reads the shard from environment variables. Returns `None` outside a parallel CI job.
    ///
    /// # Errors
    /// If the variables are incomplete or inconsistent. Guessing could skip or duplicate runs.
    pub(crate) fn from_environment(
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ShardError> {
        for (index_variable, total_variable, first_index) in CI_VARIABLES {
            let Some(index) = variable(index_variable) else {
                continue;
            };
            let total =
                variable(total_variable).unwrap_or_else(|| format!("an unset {total_variable}"));
            let invalid = || ShardError::Environment(index_variable, format!("{index} of {total}"));

            // GitLab names the jobs of a matrix `NAME: [VALUES]`, and others `NAME N/M`.
            let is_matrix =
                |job: &String| job.contains(": [") && !job.ends_with(&format!(" {index}/{total}"));
            if index_variable == "CI_NODE_INDEX"
                && let Some(job) = variable("CI_JOB_NAME").filter(is_matrix)
            {
                return Err(ShardError::Matrix(job));
            }

            // The closure only lets `?` turn any invalid number into `None`.
            let shard = || Self::at(parse(&index)?.checked_sub(first_index)?, parse(&total)?);
            return shard().map(Some).ok_or_else(invalid);
        }

        let task = variable("SLURM_ARRAY_TASK_ID");
        let shard =
            task.map(|task| Self::of_slurm_task(variable).ok_or(ShardError::SlurmArray(task)));
        shard.transpose()
    }

    /// Returns the shard at the zero-based `position`.
    fn at(position: u32, of: u32) -> Option<Self> {
        Self::new(position.checked_add(1)?, of)
    }

    /// Returns the shard of a Slurm task whose array is a range with several tasks, such as `0-7`
    /// or `10-40:10`. Returns `None` for a list such as `1,5,6`, because Slurm does not pass its
    /// members to the tasks, so the position of this task is unknown.
    fn of_slurm_task(variable: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let text = |name: &str| variable(&format!("SLURM_ARRAY_TASK_{name}"));
        let number_or = |name: &str, default| text(name).map_or(default, |text| parse(&text));
        let task = number_or("ID", None)?;
        let count = number_or("COUNT", None).filter(|count| *count > 1)?;
        let first = number_or("MIN", Some(0))?;
        let step = number_or("STEP", Some(1))?;

        // The array is a range if it ends where such a range would, and this task is on its grid.
        let last = first.checked_add(step.checked_mul(count - 1)?)?;
        let offset = task.checked_sub(first)?;
        let is_range = number_or("MAX", Some(last))? == last && offset.checked_rem(step)? == 0;
        if !is_range {
            return None;
        }
        Self::at(offset / step.max(1), count)
    }

    /// Returns true if the run at the zero-based `position` belongs to this shard. Runs are dealt
    /// round-robin with a rotating start, so that every shard gets every combination of target,
    /// workload and nemesis.
    pub(crate) fn has(self, position: usize) -> bool {
        let of = self.of as usize;
        (position + position / of) % of == (self.number - 1) as usize
    }
}

fn parse(text: &str) -> Option<u32> {
    text.trim().parse().ok()
}

impl FromStr for Shard {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.split_once('/');
        let numbers = parts.and_then(|(number, of)| number.parse().ok().zip(of.parse().ok()));
        let shard = numbers.and_then(|(number, of)| Self::new(number, of));
        shard.ok_or_else(|| ShardError::Malformed(text.to_owned()))
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the shard from `variables`, which are `NAME=VALUE` separated by commas.
    fn shard_of(variables: &str) -> Result<Option<Shard>, ShardError> {
        Shard::from_environment(|name| {
            let mut all = variables.split(',').filter_map(|pair| pair.split_once('='));
            all.find(|pair| pair.0 == name)
                .map(|pair| pair.1.to_owned())
        })
    }

    #[test]
    fn every_run_belongs_to_exactly_one_shard() {
        let shards: Vec<Shard> = (1..=8).map(|n| format!("{n}/8").parse().unwrap()).collect();
        for position in 0..50 {
            assert_eq!(shards.iter().filter(|shard| shard.has(position)).count(), 1);
        }
        assert!((0..9).all(|position| Shard::ALL.has(position)));
        // With two defects and two shards, each shard gets both defects.
        let first: Shard = "1/2".parse().unwrap();
        let own: Vec<usize> = (0..8).filter(|position| first.has(*position)).collect();
        assert_eq!(own, [0, 3, 4, 7]);
        for wrong in ["", "0/8", "9/8", "2", "2/0", "-1/3", "a/b", "1/2/3"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn shard_is_read_from_ci_variables() {
        for (variables, shard) in [
            ("", ""),
            ("ORDEAL_JOB_INDEX=2,ORDEAL_JOB_TOTAL=4", "3/4"),
            ("CI_NODE_INDEX=1,CI_NODE_TOTAL=8", "1/8"),
            ("JOB_COMPLETION_INDEX=0,JOB_COMPLETIONS=8", "1/8"),
            // A GitLab job that is not parallel has no index.
            ("CI_NODE_TOTAL=1", ""),
        ] {
            assert_eq!(shard_of(variables), Ok(shard.parse().ok()), "{variables}");
        }
        insta::assert_snapshot!(shard_of("JOB_COMPLETION_INDEX=0").unwrap_err());
        assert!(shard_of("CI_NODE_INDEX=x,CI_NODE_TOTAL=8").is_err());
    }

    #[test]
    fn gitlab_matrix_is_not_taken_for_shards() {
        let variables = "CI_NODE_INDEX=2,CI_NODE_TOTAL=3,CI_JOB_NAME=";
        let job = |name| shard_of(&format!("{variables}{name}"));
        assert_eq!(job("test 2/3"), Ok(Shard::new(2, 3)));
        assert_eq!(job("test: [slow] 2/3"), Ok(Shard::new(2, 3)));
        assert_eq!(job("a: [b]"), Err(ShardError::Matrix("a: [b]".into())));
    }

    #[test]
    fn slurm_ranges_work_and_other_arrays_are_rejected() {
        let task = |values: &str| {
            let names = ["ID", "COUNT", "MIN", "MAX", "STEP"].into_iter();
            let variable = |(name, value)| format!("SLURM_ARRAY_TASK_{name}={value},");
            shard_of(&String::from_iter(
                names.zip(values.split(' ')).map(variable),
            ))
        };
        assert_eq!(task("12 8 10"), Ok(Shard::new(3, 8)));
        assert!(task("12 8 1").is_err(), "job 12 of 8");
        assert_eq!(task("7 8 0 7 1"), Ok(Shard::new(8, 8)));
        assert_eq!(task("5 4 1 7 2"), Ok(Shard::new(3, 4)));
        let single = "3 1 3 3 1";
        let list = "3 3 3 9 1";
        for array in [single, list, "3 2 3 3 0"] {
            assert_eq!(task(array), Err(ShardError::SlurmArray("3".into())));
        }
    }
}
