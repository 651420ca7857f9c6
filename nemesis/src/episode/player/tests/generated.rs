//! Tests of the number of generated rounds.

use super::*;
use crate::terms::TermSettings;

/// Returns a long episode of listed steps, and an episode of one generated round.
fn listed_and_generated(extends: bool) -> [Episode; 2] {
    let terms = TermSettings {
        seed: u32::MAX,
        moves: Vec::new(),
        extends,
    };
    let generated = Episode {
        rounds: vec![Round::generated(terms)],
        ..Episode::default()
    };
    [episode(&[&["wait 100s"]]), generated]
}

fn play_slowly(episodes: &[Episode]) -> Vec<EpisodeRecord> {
    // Each round waits in vain for a leader.
    let mut cluster = Fake {
        leader_at: Duration::MAX,
        closed_edge: Some(Edge::new(Node(1), Node(2))),
        ..Fake::default()
    };
    play_episodes(&mut cluster, episodes, None)
}

#[test]
fn extension_ends_with_the_round_that_reaches_half_of_the_time() {
    assert_eq!(play_slowly(&listed_and_generated(false))[1].rounds.len(), 1);
    let records = play_slowly(&listed_and_generated(true));
    let [.., previous, last] = &records[1].rounds[..] else {
        panic!("{records:?}");
    };
    let equal_shares_ns = 2 * records[1].start_ns;
    assert!((previous.end_ns..=last.end_ns).contains(&equal_shares_ns));
}

#[test]
fn generated_rounds_end_if_no_election_can_be_steered() {
    let [_, generated] = listed_and_generated(true);
    let rounds_after = |steps: &[&str]| {
        let episodes = [episode(&[steps, &["wait 1000s"]]), generated.clone()];
        play_slowly(&episodes)[1].rounds.len()
    };
    assert!(rounds_after(&["elect n2"; 3]) > 1);
    assert_eq!(rounds_after(&["elect n2"; 4]), 1);
}

#[test]
fn extension_leaves_time_before_either_limit() {
    let [_, episode] = listed_and_generated(true);
    let end = Some(Duration::from_nanos(100));
    for pace in [Pace::new(end, None, 0), Pace::new(None, end, 0)] {
        assert!(pace.admits(&episode, 2, 70));
        assert!(!pace.admits(&episode, 2, 80));
        assert!(pace.admits(&episode, 1, 80));
    }
}

#[test]
fn replay_has_the_rounds_of_the_extension_whatever_their_time() {
    let episodes = listed_and_generated(true);
    let played = play_slowly(&episodes).remove(1).rounds;
    let [_, mut stored] = episodes;
    stored.list_generated_steps(&played);
    assert_eq!(
        stored.rounds.last().unwrap().steps,
        played.last().unwrap().generated
    );
    let replayed = play_slowly(&[episode(&[&["wait 1s"]]), stored])
        .remove(1)
        .rounds;
    let missed_steps =
        |rounds: &[RoundRecord]| Vec::from_iter(rounds.iter().map(|round| round.steps[0].step));
    assert_eq!(missed_steps(&replayed), missed_steps(&played));
}
