//! Which part of a campaign is done here: said with `--shard 2/8`, or by what runs many machines.

use std::fmt;
use std::str::FromStr;

/// One part of several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// Which, counted from 1.
    number: u32,
    /// Of how many.
    of: u32,
}

/// Not a part of anything.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ShardError {
    /// It is not written as one.
    #[error("{0:?} is no shard: write its number, counted from 1, and how many there are, as 2/8")]
    Malformed(String),
    /// The surroundings say one half.
    #[error("{0}={1:?} says no shard; say --shard NUMBER/COUNT, or --shard 1/1 for all of it")]
    Surroundings(&'static str, String),
}

/// Who runs one job many times, and how each is told which it is: the variable with its number,
/// that with how many there are, and where the first one begins.
const ENGINES: [(&str, &str, u32); 4] = [
    // `strategy.job-index` and `strategy.job-total` of GitHub Actions, which sets no variables of
    // its own: the workflow hands them over.
    ("ORDEAL_JOB_INDEX", "ORDEAL_JOB_TOTAL", 0),
    // `parallel: 8` of GitLab; also set by others that follow it.
    ("CI_NODE_INDEX", "CI_NODE_TOTAL", 1),
    // An indexed Job of Kubernetes does not tell how many there are: its manifest does.
    ("JOB_COMPLETION_INDEX", "JOB_COMPLETIONS", 0),
    // `sbatch --array=0-7`: the number counts from where the array begins.
    ("SLURM_ARRAY_TASK_ID", "SLURM_ARRAY_TASK_COUNT", u32::MAX),
];

impl Shard {
    /// All of it.
    pub(crate) const ALL: Shard = Shard { number: 1, of: 1 };

    fn new(number: u32, of: u32) -> Option<Self> {
        (1..=of).contains(&number).then_some(Shard { number, of })
    }

    /// What the surroundings say; nothing where they do not run many jobs.
    ///
    /// # Errors
    /// If they say one half only, or what cannot be: a part that is done twice, or by nobody, is
    /// worse than none.
    pub(crate) fn of_surroundings(
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ShardError> {
        for (number, count, first) in ENGINES {
            let Some(index) = variable(number) else {
                continue;
            };
            let of = variable(count).unwrap_or_else(|| format!("an unknown {count}"));
            let wrong = || ShardError::Surroundings(number, format!("{index} of {of}"));
            let parse = |text: &str| text.trim().parse::<u32>().ok();
            let first = match first {
                u32::MAX => variable("SLURM_ARRAY_TASK_MIN").map_or(Some(0), |min| parse(&min)),
                first => Some(first),
            };
            let place = parse(&index).zip(first);
            let place = place.and_then(|(index, first)| index.checked_sub(first));
            let shard = place
                .zip(parse(&of))
                .and_then(|(place, of)| Self::new(place + 1, of));
            return shard.map(Some).ok_or_else(wrong);
        }
        Ok(None)
    }

    /// Whether the run at that place of the campaign, counted from 0, is done here. The shards take
    /// turns, and another one begins each time, so that each gets some of everything.
    pub(crate) fn has(self, place: usize) -> bool {
        let of = self.of as usize;
        (place + place / of) % of == (self.number - 1) as usize
    }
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

    fn shard_of(variables: &[(&str, &str)]) -> Result<Option<Shard>, ShardError> {
        Shard::of_surroundings(|name| {
            let mut found = variables.iter().filter(|(known, _)| *known == name);
            found.next().map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn every_run_is_done_by_one_shard() {
        let shards: Vec<Shard> = (1..=8).map(|n| format!("{n}/8").parse().unwrap()).collect();
        for place in 0..50 {
            assert_eq!(shards.iter().filter(|shard| shard.has(place)).count(), 1);
        }
        assert!((0..9).all(|place| Shard::ALL.has(place)));
        // Two defects and two shards: each has both.
        let first: Shard = "1/2".parse().unwrap();
        let own: Vec<usize> = (0..8).filter(|place| first.has(*place)).collect();
        assert_eq!(own, [0, 3, 4, 7]);
        for wrong in ["", "0/8", "9/8", "2", "2/0", "-1/3", "a/b", "1/2/3"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn engines_that_run_many_jobs_tell_each_which_it_is() {
        let shard = |text: &str| Ok(Some(text.parse().unwrap()));
        assert_eq!(shard_of(&[]), Ok(None));
        assert_eq!(
            shard_of(&[("ORDEAL_JOB_INDEX", "2"), ("ORDEAL_JOB_TOTAL", "4")]),
            shard("3/4")
        );
        assert_eq!(
            shard_of(&[("CI_NODE_INDEX", "1"), ("CI_NODE_TOTAL", "8")]),
            shard("1/8")
        );
        let kubernetes = [("JOB_COMPLETION_INDEX", "0"), ("JOB_COMPLETIONS", "8")];
        assert_eq!(shard_of(&kubernetes), shard("1/8"));
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", "12"),
            ("SLURM_ARRAY_TASK_COUNT", "8"),
        ];
        let from = |first| [slurm[0], slurm[1], ("SLURM_ARRAY_TASK_MIN", first)];
        assert_eq!(shard_of(&from("10")), shard("3/8"));
        assert!(shard_of(&from("1")).is_err(), "the twelfth of eight");
        // A job of GitLab that is not parallel has no number.
        assert_eq!(shard_of(&[("CI_NODE_TOTAL", "1")]), Ok(None));
        let half = shard_of(&[("JOB_COMPLETION_INDEX", "0")]).unwrap_err();
        assert!(
            half.to_string().contains("an unknown JOB_COMPLETIONS"),
            "{half}"
        );
        assert!(shard_of(&[("CI_NODE_INDEX", "x"), ("CI_NODE_TOTAL", "8")]).is_err());
    }
}
