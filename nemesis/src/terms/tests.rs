//! Tests of the generated steps, with invented results for the elections.

use super::{Move, TermSettings, TermSource, belief::Member, script::Script};
use crate::{
    engine::{Break, StepSource},
    fault::ClusterModel,
    step::{BoundNames, Step},
    topology::Topology,
};

fn settings(seed: u32, moves: Vec<Move>) -> TermSettings {
    TermSettings {
        seed,
        moves,
        extends: false,
    }
}

/// Moves with which no round leaves its last election to the cluster.
const STEERED: [Move; 4] = [Move::Kill, Move::PowerLoss, Move::SlowFsync, Move::Transfer];

/// Returns the lines of a round whose first `defeats` elections are lost.
fn round(seed: u32, size: u16, moves: &[Move], mut defeats: usize) -> Vec<String> {
    let moves = moves.to_vec();
    let mut source = TermSource::new(&settings(seed, moves), size, 1);
    let mut last = None;
    while let Some(next) = source.next_step(last.as_ref()) {
        let is_lost = defeats > 0 && next.step.to_string().starts_with("elect");
        defeats -= usize::from(is_lost);
        last = Some(if is_lost {
            Err(Break::Failed(String::new()))
        } else {
            Ok(String::new())
        });
    }
    source.into_steps().iter().map(Step::to_string).collect()
}

#[test]
fn steps_are_valid_whatever_the_elections_give() {
    for size in 3..=6 {
        let model = ClusterModel::new(Topology::uniform(size));
        let mut names = BoundNames::new(&model);
        for (seed, defeats) in (0..40).zip([0, 1, usize::MAX].into_iter().cycle()) {
            for line in round(seed, size, &Move::ALL, defeats) {
                let checked = match line.parse().unwrap() {
                    Step::Let { name, nodes } => names.bind(&name, &nodes),
                    Step::Control(control) => names.control(&control).map(drop),
                    other => other
                        .fault()
                        .map_or(Ok(()), |fault| names.fault(fault).map(drop)),
                };
                assert_eq!(checked, Ok(()), "{line}");
            }
        }
    }
}

#[test]
fn unsupported_moves_never_occur() {
    for line in (0..50).flat_map(|seed| round(seed, 3, &[], 0)) {
        assert!(
            !line.starts_with("inject") && !line.starts_with("admin"),
            "{line}"
        );
    }
}

#[test]
fn lost_election_is_followed_by_another_and_the_round_still_serves() {
    for seed in 0..50 {
        let lines = round(seed, 3, &STEERED, 1);
        let lost = lines
            .iter()
            .position(|line| line.starts_with("elect"))
            .unwrap();
        assert!(
            lines[lost + 1..]
                .iter()
                .any(|line| line.starts_with("elect")),
            "{lines:?}"
        );
        assert!(
            lines[lost + 1..]
                .iter()
                .any(|line| line.starts_with("write")),
            "{lines:?}"
        );
    }
}

#[test]
fn lost_election_is_not_simply_repeated() {
    for seed in 0..200 {
        let lines = round(seed, 3, &STEERED, 1);
        let lost = lines
            .iter()
            .position(|line| line.starts_with("elect"))
            .unwrap();
        assert_ne!(lines[lost], lines[lost + 1]);
    }
}

#[test]
fn round_that_is_cut_short_still_ends_healed() {
    let moves = Vec::new();
    let mut source = TermSource::new(&settings(1, moves), 3, 1);
    source.next_step(None).unwrap();
    assert!(
        source
            .next_step(Some(&Err(Break::Missed(String::new()))))
            .is_none()
    );
    assert!(source.into_steps().contains(&"heal all".parse().unwrap()));
}

#[test]
fn round_with_only_removals_removes_at_most_one_member() {
    let mut has_proposal = false;
    for seed in 0..100 {
        let lines = round(seed, 3, &[Move::Remove], 0);
        let proposals = lines.iter().filter(|line| line.contains("propose"));
        let commands = Vec::from_iter(proposals.map(|line| line.split_once(": ").unwrap().1));
        for command in &commands {
            assert!(command.starts_with("remove"), "{command}");
            assert_eq!(*command, commands[0]);
            has_proposal = true;
        }
    }
    assert!(has_proposal);
}

#[test]
fn overlapping_removals_are_followed_by_a_split_along_their_border() {
    let moves = [Move::Remove, Move::RemoveSeveral];
    let rounds = (0..100).map(|seed| round(seed, 3, &moves, 0).join("; "));
    let leaves_leader_alone = |steps: &String| {
        steps.matches("propose").count() == 2
            && steps.contains("propose $a: remove $b; inject propose $a: remove $c")
    };
    let rounds = Vec::from_iter(rounds.filter(leaves_leader_alone));
    assert!(!rounds.is_empty());
    for steps in rounds {
        assert!(
            steps.contains("gate $a -> $b $c, $b $c -> $a; wait"),
            "{steps}"
        );
    }
}

#[test]
fn leader_is_read_and_first_elected_again_if_the_ending_may_depose_it() {
    for (changes_members, ends_partitioned) in [(false, false), (true, false), (false, true)] {
        let moves = Vec::new();
        let mut script = Script::new(&settings(1, moves), 3);
        script.changes_members = changes_members;
        script.ends_partitioned = ends_partitioned;
        script.belief.suspects.insert(Member(0));
        script.ending();
        let has = |line: &str| script.steps.contains(&line.parse().unwrap());
        assert!(has("read all at $a"));
        assert_eq!(
            has("elect $a with $followers"),
            changes_members || ends_partitioned
        );
    }
}

#[test]
fn leader_that_hands_over_is_cut_off_and_read() {
    let rounds = (0..50).map(|seed| round(seed, 3, &[Move::Transfer], 0));
    let is_deaf = |line: &String| line == "gate $b $c -> $a";
    let handovers = Vec::from_iter(rounds.filter(|lines| lines.iter().any(is_deaf)));
    assert!(!handovers.is_empty());
    for lines in handovers {
        let rest = &lines[lines.iter().position(is_deaf).unwrap() + 1..];
        assert!(rest[0].starts_with("inject transfer"), "{rest:?}");
        assert_eq!(rest[2], "gate $b $c -> $a, $a -> $b $c");
        assert!(rest.contains(&"read at $a".to_owned()), "{rest:?}");
    }
}

#[test]
fn leader_may_get_a_backlog_after_its_acknowledgments() {
    let has_late_backlog = |lines: &[String]| {
        lines[0] == "release $b -> $a" && lines[1] == "read at $a $b" && lines[2] == "write 8 at $a"
    };
    assert!((0..500).any(|seed| round(seed, 3, &[], 0).windows(3).any(has_late_backlog)));
}

#[test]
fn ignored_campaign_is_replaced_at_once() {
    let mut ignored = 0;
    for seed in 0..100 {
        let moves = STEERED.to_vec();
        let mut source = TermSource::new(&settings(seed, moves), 3, 1);
        let mut next = |last| Some(source.next_step(Some(&last))?.step.to_string());
        if std::iter::from_fn(|| next(Ok(String::new()))).any(|it| it.starts_with("campaign")) {
            ignored += 1;
            let mut rest = std::iter::from_fn(|| next(Err(Break::Failed(String::new()))));
            let line = rest.find(|line| !line.ends_with("stall")).unwrap();
            assert!(
                line.starts_with("elect") || line.starts_with("campaign"),
                "{line}"
            );
        }
    }
    assert!(ignored > 0);
}
