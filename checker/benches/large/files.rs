//! Writes large histories as JSON Lines files.

use std::io::{self, Write};

use ordeal_checker::history::{Event, EventKind, Process, Time};
use ordeal_checker::transaction::{Name, Step};
use serde_json::{Value, json};

use super::transactions::Transactions;

/// Writes reads and writes by ten clients until there are at least `bytes` bytes. Written values
/// are unique, and each operation takes effect when it returns.
pub(crate) fn registers(out: &mut impl Write, bytes: u64, keys: u64) -> io::Result<()> {
    let mut registers = vec![Value::Null; usize::try_from(keys).expect("few keys")];
    let (mut written, mut index) = (0, 0_u64);
    // In each round, all clients invoke an operation, and then all complete it.
    while written < bytes || !index.is_multiple_of(20) {
        let (round, client, is_ok) = (index / 20, index % 10, index % 20 >= 10);
        let number = 10 * round + client;
        let key = (number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) % keys;
        let register = &mut registers[usize::try_from(key).expect("few keys")];
        let (f, value) = match (number >> 3).is_multiple_of(2) {
            true if is_ok => ("read", register.clone()),
            true => ("read", Value::Null),
            false => ("write", json!(number)),
        };
        if is_ok {
            register.clone_from(&value);
        }
        let event = Event {
            key: Some(json!(format!("k{key}"))),
            term: is_ok.then_some(3),
            log_index: is_ok.then_some(index),
            ..event([index, client, 10 * index], is_ok, f, value)
        };
        written += write_line(out, &event)?;
        index += 1;
    }
    Ok(())
}

/// Writes the events of `history` in time order. Transactions are assigned to 16 processes
/// round-robin, so each must complete before the one 16 positions later begins.
pub(crate) fn transactions(out: &mut impl Write, history: &Transactions) -> io::Result<()> {
    let mut events = Vec::with_capacity(2 * history.len());
    for (number, transaction) in (0_u64..).zip(history.operations()) {
        let result = transaction.returned().zip(transaction.outcome().ok());
        let (returned, steps) = result.expect("every transaction commits");
        events.push((transaction.invoked(), number % 16, false, transaction.op()));
        events.push((returned, number % 16, true, steps));
    }
    events.sort_by_key(|(time, ..)| *time);
    for (index, (time, process, is_ok, steps)) in (0..).zip(events) {
        let value = steps.iter().map(step).collect();
        write_line(out, &event([index, process, time.0], is_ok, "txn", value))?;
    }
    Ok(())
}

/// Returns an invocation or a successful completion. `time` is in units of 5 µs.
fn event([index, process, time]: [u64; 3], is_ok: bool, f: &str, value: Value) -> Event {
    Event {
        index,
        process: Process(process),
        kind: [EventKind::Invoke, EventKind::Ok][usize::from(is_ok)],
        f: f.into(),
        key: None,
        value,
        time: Time(1_000_000_000 + 5_000 * time),
        node: Some(format!("n{}", process % 5 + 1)),
        term: None,
        log_index: None,
        error: None,
        phase: None,
    }
}

/// Writes `event` as one line and returns the number of bytes written.
fn write_line(out: &mut impl Write, event: &Event) -> io::Result<u64> {
    let mut line = serde_json::to_vec(event)?;
    line.push(b'\n');
    out.write_all(&line)?;
    Ok(line.len() as u64)
}

fn step(step: &Step) -> Value {
    let name = |name: &Name| match name {
        Name::Number(number) => json!(number),
        Name::Word(word) => json!(word),
    };
    match step {
        Step::Append(list, value) => json!(["append", name(list), value]),
        Step::Write(register, value) => json!(["w", name(register), value]),
        Step::Read(list, seen) => {
            let seen = seen.as_ref().map(|seen| seen.iter().collect::<Vec<_>>());
            json!(["r", name(list), seen])
        }
    }
}
