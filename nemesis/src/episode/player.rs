//! Runs episodes: gives their steps to the engine, and records the results.
//!
//! An episode has a setup and several *rounds*, each of which is one attempt at a situation. A
//! round either lists its steps, or has them generated during the run. Optional rounds are skipped
//! if the run is short of time ([`Pace`]), or if the episode has used up its share ([`Forecast`]).

#[cfg(test)]
mod tests;

use std::time::Duration;

use super::{
    forecast::Forecast,
    pace::Pace,
    packer::ROUNDS_MIN,
    record::EpisodeRecord,
    round::{Episode, Round, ends_at_new_leader},
};
use crate::{
    engine::{Break, Engine, ListedSteps, RoundRecord},
    step::Step,
    terms::TermSource,
};

/// The part of a run that reacts to the beginning and the end of each episode.
pub trait EpisodeListener {
    /// Adapts the clients to `episode`. Returns the name of its shard, if it has one.
    fn begin(&self, episode: &Episode) -> Option<String>;

    /// Takes the record of a finished episode, and the time that the run is expected to go on.
    fn end(&self, record: EpisodeRecord, time_left: Duration);
}

/// The number of times that the episodes are played.
#[derive(Debug, Clone, Copy)]
pub enum Passes {
    /// Once, in a run that is cut off after this time.
    OnceWithin(Duration),
    /// Repeatedly, until the run ends.
    Endless,
}

/// The state of a run of episodes.
struct Player<'p, 'e> {
    engine: &'p mut Engine<'e>,
    pace: Pace,
    /// The time at which the current episode has used its share of the run.
    share_end: Option<Duration>,
    /// The number of the next step among all steps of the plan.
    step_number: usize,
}

/// Plays `episodes`. All faults have been asked to heal on return, unless the last record has a
/// [`Halt`](crate::engine::Halt). `cutoff` is the time that a limit on the whole run leaves.
pub fn play(
    engine: &mut Engine<'_>,
    episodes: &[Episode],
    passes: Passes,
    cutoff: Option<Duration>,
    mut forecast: Forecast,
    listener: &dyn EpisodeListener,
) {
    let (limit, count) = match passes {
        Passes::OnceWithin(limit) => (Some(limit), episodes.len()),
        Passes::Endless => (None, usize::MAX),
    };
    let mut player = Player {
        pace: Pace::new(limit, cutoff, engine.now_ns()),
        engine,
        step_number: 1,
        share_end: None,
    };

    let mut episodes = episodes.to_vec();
    for index in (0..episodes.len()).cycle().take(count) {
        let episode = &episodes[index];
        player.pace.reserve_for(&episodes[index + 1..]);
        if !player.pace.admits(episode, 1, player.engine.now_ns()) {
            continue;
        }

        player.step_number = 1 + episodes[..index].iter().flat_map(Episode::steps).count();
        // An episode that adds rounds during the run is limited by `Pace` instead.
        let allowance = forecast.allowance(index).filter(|_| !episode.extends());
        let now = Duration::from_nanos(player.engine.now_ns());
        player.share_end = allowance.map(|time| now + time);

        let shard = listener.begin(episode);
        let mut record = player.play_episode(index + 1, episode);
        record.shard = shard;

        forecast.note(episode, &record);

        // A later pass repeats the same steps, so that the stored plan describes every pass.
        episodes[index].list_generated_steps(&record.rounds);
        let has_halted = record.halt.is_some();
        listener.end(record, forecast.time_after(index));
        if has_halted {
            break;
        }
    }
}

impl Player<'_, '_> {
    /// Plays `episode`, and then waits until the cluster has recovered.
    fn play_episode(&mut self, number: usize, episode: &Episode) -> EpisodeRecord {
        let mut record = EpisodeRecord {
            number,
            theme: episode.theme.clone(),
            start_ns: self.engine.now_ns(),
            ..EpisodeRecord::default()
        };

        match self.play_rounds(episode, &mut record.rounds) {
            Err(Break::Halt(halt)) => record.halt = Some(halt),
            Err(Break::Outage(outage)) => record.outage = Some(outage),
            // After a missed setup, the lack of rounds shows that nothing was tested.
            Ok(()) | Err(Break::Missed(_) | Break::Failed(_)) => {}
        }

        if record.halt.is_none() {
            let finished = self.engine.finish_episode(record.outage.as_ref());
            if let Err(Break::Halt(halt)) = finished {
                record.halt = Some(halt);
            }
        }

        let recovery = self.engine.take_recovery();
        record.needed_clock_restart = recovery.needed_clock_restart;
        record.unserved_shards = recovery.unserved_shards;
        record.end_ns = self.engine.now_ns();
        record
    }

    /// Plays the setup and the rounds for which there is time, and adds their `records`.
    fn play_rounds(
        &mut self,
        episode: &Episode,
        records: &mut Vec<RoundRecord>,
    ) -> Result<(), Break> {
        // The setup is round 0.
        self.play_listed(0, &episode.setup)?;

        let mut rounds = (1..).zip(episode.playable_rounds()).peekable();
        while let Some((number, round)) = rounds.next() {
            let start_ns = self.engine.now_ns();
            let mut generated = Vec::new();
            let mut result = self.play_round(number, &round, &mut generated);
            let end_ns = self.engine.now_ns();
            self.pace
                .note_round(&round, Duration::from_nanos(end_ns - start_ns));

            // Generated rounds consist of steered elections, so they are useless if steering has
            // proved impossible. The next round is assumed to take as long as this one.
            let is_futile = |next: &Round| next.terms.is_some() && self.engine.is_steering_futile();
            let is_last = rounds.peek().is_none_or(|(_, next)| is_futile(next))
                || !self.pace.admits(episode, number + 1, end_ns)
                || !self.fits_share(episode, number + 1, end_ns - start_ns);
            // `play_listed` may have left the wait for a successful write to the next round. There
            // is no next round, so wait now.
            if is_last && result.is_ok() {
                result = self.engine.await_service_under_open_faults();
            }

            records.push(RoundRecord {
                generated,
                ..self.engine.round_record()
            });
            if is_last || result.is_err() {
                return result;
            }
        }
        Ok(())
    }

    /// Returns true if the round `number`, which would take `length_ns`, fits into its episode's
    /// share of the run, or must be played anyway.
    fn fits_share(&self, episode: &Episode, number: usize, length_ns: u64) -> bool {
        let is_required = episode.required && number <= ROUNDS_MIN;
        let end = Duration::from_nanos(self.engine.now_ns() + length_ns);
        is_required || self.share_end.is_none_or(|limit| end <= limit)
    }

    /// Plays `round`. If its steps are generated, stores them in `generated`.
    fn play_round(
        &mut self,
        number: usize,
        round: &Round,
        generated: &mut Vec<Step>,
    ) -> Result<(), Break> {
        let Some(terms) = &round.terms else {
            return self.play_listed(number, &round.steps);
        };
        let mut source = TermSource::new(terms, self.engine.node_count(), self.step_number);
        // A generated round can be longer than a whole episode, so it may be cut short.
        let result = self.engine.play_round(number, &mut source, self.share_end);

        *generated = source.into_steps();
        self.step_number += generated.len();
        result
    }

    /// Plays a round of `steps`, and then waits for a successful write if the cluster should
    /// tolerate the remaining faults. That wait is skipped if the steps end by waiting for a
    /// leader, so that the next round can remove this leader before its first write.
    fn play_listed(&mut self, number: usize, steps: &[Step]) -> Result<(), Break> {
        let mut source = ListedSteps::new(steps, self.step_number);
        self.step_number += steps.len();
        self.engine.play_round(number, &mut source, None)?;
        if ends_at_new_leader(steps) {
            return Ok(());
        }
        self.engine.await_service_under_open_faults()
    }
}
