//! Predicts the length of a run, and limits the time that one slow episode may take.
//!
//! Each episode has an estimate from the target's timeouts. Those are upper bounds, which show
//! little about the system's pace. The forecast therefore uses the time that the finished episodes
//! took for each step, as soon as there are any.

use std::time::Duration;

use super::{record::EpisodeRecord, round::Episode, work::Work};

/// The ratio of the time of all other episodes to the time after which an episode begins no further
/// round. With its last round and its recovery, it then stays within a quarter of the run.
const OTHERS_PER_EPISODE: f64 = 3.5;

/// The planned and the finished work of a run.
#[derive(Debug, Clone, Default)]
pub struct Forecast {
    episodes: Vec<PlannedEpisode>,
    /// The work of the phases that follow the episodes.
    ending: Work,
    /// Whether each episode is limited to a share of the run, and skips its rounds beyond that.
    has_shares: bool,
    /// The run's episodes that other clusters play.
    elsewhere: Vec<PlannedEpisode>,
    /// The work of the rounds that have been played.
    done: Work,
    /// The time that they took.
    measured: Duration,
}

#[derive(Debug, Clone, Copy)]
struct PlannedEpisode {
    work: Work,
    estimate: Duration,
}

impl PlannedEpisode {
    fn new((episode, estimate): (&Episode, Duration)) -> Self {
        Self {
            work: Work::of(episode),
            estimate,
        }
    }
}

impl Forecast {
    /// Starts from the `episodes` with their estimates, and the steps to which the run's ending is
    /// comparable. With `has_shares`, no episode may take more than a quarter of the run.
    pub fn new<'a>(
        episodes: impl Iterator<Item = (&'a Episode, Duration)>,
        ending_steps: u32,
        has_shares: bool,
    ) -> Self {
        Self {
            episodes: episodes.map(PlannedEpisode::new).collect(),
            ending: Work::of_steps(ending_steps),
            has_shares,
            ..Self::default()
        }
    }

    /// Adds the run's `episodes` that other clusters play, with their estimates.
    #[must_use]
    pub fn with_others<'a>(self, episodes: impl Iterator<Item = (&'a Episode, Duration)>) -> Self {
        Self {
            elsewhere: episodes.map(PlannedEpisode::new).collect(),
            ..self
        }
    }

    /// Takes the `record` of an `episode` that has been played.
    pub fn note(&mut self, episode: &Episode, record: &EpisodeRecord) {
        let played = Work::of_beginning(episode, record.rounds.len().max(1));
        self.done = [self.done, played].into_iter().sum();
        self.measured += Duration::from_nanos(record.end_ns.saturating_sub(record.start_ns));
    }

    /// Returns the expected length of all episodes.
    pub fn all_episodes(&self) -> Duration {
        self.episodes.iter().map(|it| self.expected(it)).sum()
    }

    /// Returns the expected time from the end of the episode at `index` to the end of the run.
    pub(super) fn time_after(&self, index: usize) -> Duration {
        let later = self.episodes.iter().skip(index + 1);
        let ending = self.ending.length(self.step_time().unwrap_or_default());
        later.map(|it| self.expected(it)).sum::<Duration>() + ending
    }

    /// Returns the time that the rounds of the episode at `index` may take, or `None` if there is
    /// no limit. An episode always gets its own estimate, and more if the system has proved slow.
    pub(super) fn allowance(&self, index: usize) -> Option<Duration> {
        let episode = self.episodes.get(index)?;
        let own = episode.estimate.max(self.expected(episode));
        let others_here = self.measured + self.time_after(index);
        let elsewhere: Duration = self.elsewhere.iter().map(|it| self.expected(it)).sum();
        let share = (others_here + elsewhere).div_f64(OTHERS_PER_EPISODE);
        self.has_shares.then(|| share.max(own))
    }

    fn expected(&self, episode: &PlannedEpisode) -> Duration {
        let measured = self.step_time().map(|time| episode.work.length(time));
        measured.unwrap_or(episode.estimate)
    }

    /// Returns the mean time of a step so far, if there was one.
    fn step_time(&self) -> Option<Duration> {
        let paced = self.measured.saturating_sub(self.done.sleep);
        paced.checked_div(self.done.steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::episode::round::Round;

    #[test]
    fn measured_pace_replaces_that_of_the_timeouts_but_scales_no_fixed_wait() {
        let seconds = Duration::from_secs;
        let steps = ["inject pause n1", "wait 1s", "heal all"].map(|it| it.parse().unwrap());
        let episode = Episode {
            rounds: vec![Round::of(steps.into())],
            ..Episode::default()
        };

        for (length, left, allowance) in [(3, 26, 10), (51, 482, 137)] {
            let episodes = [(&episode, seconds(10)); 8].into_iter();
            let mut forecast = Forecast::new(episodes, 5, true);
            assert_eq!(forecast.all_episodes(), seconds(80));

            let record = EpisodeRecord {
                number: 1,
                end_ns: length * 1_000_000_000,
                ..EpisodeRecord::default()
            };
            forecast.note(&episode, &record);
            assert_eq!(forecast.time_after(0), seconds(left));
            assert_eq!(forecast.allowance(1).unwrap().as_secs(), allowance);
        }
    }

    #[test]
    fn episode_has_the_same_share_on_several_clusters() {
        let episode = Episode::default();
        let allowance = |own: usize| {
            let episodes = |count| vec![(&episode, Duration::from_secs(10)); count].into_iter();
            let forecast = Forecast::new(episodes(own), 0, true).with_others(episodes(12 - own));
            forecast.allowance(0).unwrap()
        };
        assert_eq!([12, 6, 1].map(|it| allowance(it).as_secs()), [31; 3]);
    }
}
