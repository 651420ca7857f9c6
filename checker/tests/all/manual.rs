//! What `docs/histories.md` shows is so.

use ordeal_checker::judge::{ModelName, Question, judge_file};
use ordeal_checker::verdict::Validity;

const PAGE: &str = include_str!("../../../docs/histories.md");

/// `write 3` and `read → 3` as events of one client.
fn events(operations: &str) -> String {
    let operations = operations.split('`').skip(1).step_by(2);
    let lines = operations.map(|operation| {
        let (asked, answer) = operation.split_once(" → ").unwrap_or((operation, ""));
        let (f, argument) = asked.split_once(' ').unwrap_or((asked, "nil"));
        let answer = Some(answer).filter(|answer| !answer.is_empty());
        let answer = answer.unwrap_or(argument);
        format!(
            "{{:process 1, :type :invoke, :f :{f}, :value {argument}}}\n\
             {{:process 1, :type :ok, :f :{f}, :value {answer}}}\n"
        )
    });
    lines.collect()
}

#[test]
fn every_model_has_a_good_and_a_bad_history_in_the_manual() {
    let untold = [
        ModelName::OwnerAwareMutex,
        ModelName::ReentrantLock,
        ModelName::Registers,
        ModelName::LongFork,
        ModelName::OverdraftBank,
    ];
    for (name, model) in ModelName::ALL {
        let beginning = format!("| `{name}` |");
        let mut lines = PAGE
            .lines()
            .skip_while(|line| !line.starts_with(&beginning));
        let first = lines.next().unwrap_or_else(|| panic!("{name} has no row"));
        let more = lines.take_while(|line| line.starts_with("| |"));
        let rows: Vec<&str> = std::iter::once(first).chain(more).collect();
        for (cell, validity) in [(1, Validity::Valid), (2, Validity::Invalid)] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let cells = rows.iter().map(|row| row.split(" | ").nth(cell).unwrap());
            std::fs::write(file.path(), cells.map(events).collect::<String>()).unwrap();
            for asked in [Some(*model), None] {
                if asked.is_none() && untold.contains(model) {
                    continue;
                }
                let mut question = Question::default();
                question.model = asked;
                let answer = judge_file(file.path(), &question).unwrap();
                let said = (answer.model, answer.finding.validity);
                assert_eq!(said, (*model, validity), "{}", answer.finding.summary);
            }
        }
    }
}
