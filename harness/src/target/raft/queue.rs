//! A queue of the bundled node: a list, of which an element is taken by writing the rest of it, if
//! nobody has changed it since. A long text stands under a key of its own, and has its name in the
//! list.
//!
//! ```text
//!   queue  [16, "17:25000", 18]        queue/17:25000  "17:25000:kgepbd…"
//! ```

use super::requests::{equal, ok, read};
use super::{RaftClient, get, register};
use crate::target::system::integer;
use crate::target::{Completion, Reply};
use ordeal_checker::history::Outcome;
use serde_json::{Value, json};
use target_node::protocol::{AppendRequest, AppendResponse, GetResponse, GuardTarget, MicroOp};

/// The key that holds the queue.
const QUEUE: &str = "queue";
/// How often it is tried to be the first.
const TRIES: usize = 5;

/// The key of a long text, by its name in the list.
fn key_of_text(name: &str) -> String {
    format!("{QUEUE}/{name}")
}

/// The number that a long text begins with.
fn number_of(name: &str) -> Value {
    let (number, _) = name.split_once(':').unwrap_or((name, ""));
    number
        .parse::<i64>()
        .map_or_else(|_| json!(name), Value::from)
}

impl RaftClient {
    /// Puts in a number, or the text that stands for one.
    pub(super) async fn enqueue(&self, element: Value) -> Result<Reply, Completion> {
        let name = element.as_str().and_then(|text| text.rsplit_once(':'));
        if let Some((name, _)) = name {
            let append = MicroOp::Append {
                key: QUEUE.to_owned(),
                element: json!(name),
            };
            let key = key_of_text(name);
            let write = MicroOp::Write {
                key,
                value: element,
            };
            let answer = self.transact(Vec::new(), vec![append, write]).await?;
            return Ok(ok(Value::Null, &answer.meta));
        }
        let request = AppendRequest {
            key: QUEUE.to_owned(),
            element,
            ..AppendRequest::default()
        };
        let answer: AppendResponse = self.post("kv/append", &request).await?;
        Ok(ok(Value::Null, &answer.meta))
    }

    /// The first elements of the queue, so many at most: in several steps where many long texts are
    /// among them. Where somebody was faster nothing has changed, and it is tried again.
    pub(super) async fn take(&self, most: usize) -> Reply {
        let in_answer = |elements| in_answer(elements, most);
        let (mut taken, mut tries) = (Vec::new(), 0);
        while tries < TRIES {
            let seen: Result<GetResponse, Completion> = self.post("kv/get", &get(QUEUE)).await;
            let seen = match seen {
                Ok(seen) => seen,
                Err(completion) => {
                    return interrupted(completion.harmless_if(true).into(), taken, most);
                }
            };
            let mut list = match seen.value {
                Some(Value::Array(list)) => list,
                _ => Vec::new(),
            };
            let rest = list.split_off(at_once(&list, most));
            if seen.mod_index == 0 || list.is_empty() {
                return ok(in_answer(taken), &seen.meta);
            }
            let same = equal(QUEUE.to_owned(), GuardTarget::ModIndex(seen.mod_index));
            let is_all = most == 1 || rest.is_empty();
            let write = MicroOp::Write {
                key: QUEUE.to_owned(),
                value: Value::Array(rest),
            };
            let keys = list.iter().filter_map(Value::as_str).map(key_of_text);
            let texts = keys.flat_map(|key| [read(key.clone()), MicroOp::Delete { key }]);
            let steps = [write].into_iter().chain(texts).collect();
            match self.transact(vec![same], steps).await {
                Ok(answer) if answer.succeeded => {
                    taken.extend(whole(list, &answer.ops));
                    if is_all {
                        return ok(in_answer(taken), &answer.meta);
                    }
                    tries = 0;
                }
                Ok(_) => tries += 1,
                Err(completion) => {
                    let reply = Reply::from(completion);
                    if reply.outcome.is_info() {
                        taken.extend(list.into_iter().map(|element| match element {
                            Value::String(name) => number_of(&name),
                            number => number,
                        }));
                    }
                    return interrupted(reply, taken, most);
                }
            }
        }
        let reply = Reply::fail("CONTENDED", "others were faster each time");
        interrupted(reply, taken, most)
    }
}

/// One element, or the list of all.
fn in_answer(mut elements: Vec<Value>, most: usize) -> Value {
    match most {
        1 => elements.pop().unwrap_or_default(),
        _ => Value::Array(elements),
    }
}

/// So many long texts are taken in one step: each needs two operations of a transaction, which has
/// 128 at the most.
const TEXTS_MAX: usize = 60;

/// How many of the first elements are taken at once.
fn at_once(list: &[Value], most: usize) -> usize {
    let texts = list.iter().enumerate().filter(|(_, one)| one.is_string());
    let end = texts.map(|(place, _)| place).nth(TEXTS_MAX);
    end.unwrap_or(list.len()).min(most)
}

/// The reply that ends it where these were taken, or may have been: not all of it has failed then.
fn interrupted(reply: Reply, taken: Vec<Value>, most: usize) -> Reply {
    if taken.is_empty() {
        return reply;
    }
    let outcome = match reply.outcome {
        Outcome::Fail(reason) => Outcome::Info(reason),
        other => other,
    };
    Reply {
        outcome,
        taken: Some(in_answer(taken, most)),
        ..reply
    }
}

/// The elements, with what was read of each that is a long text: a number that nobody has put in
/// where that is not whole.
fn whole(elements: Vec<Value>, done: &[MicroOp]) -> Vec<Value> {
    let mut texts = done.iter().filter_map(|op| match op {
        MicroOp::Read { value, .. } => Some(value.clone().unwrap_or_default()),
        _ => None,
    });
    let elements = elements.into_iter().map(|element| match element {
        Value::String(_) => {
            let text = texts.next().unwrap_or_default();
            json!(register::number(&text).unwrap_or_else(|| integer(&text)))
        }
        number => number,
    });
    elements.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::text;

    #[test]
    fn no_step_takes_more_long_texts_than_a_transaction_has_room_for() {
        let mut list = vec![json!(1); 1000];
        assert_eq!((at_once(&list, usize::MAX), at_once(&list, 1)), (1000, 1));
        for text in list.iter_mut().skip(1).step_by(2) {
            *text = json!("17:500");
        }
        let first = at_once(&list, usize::MAX);
        let texts = list[..first].iter().filter(|one| one.is_string()).count();
        assert_eq!(texts, TEXTS_MAX);
        assert_eq!(at_once(&list[first..], usize::MAX), 2 * TEXTS_MAX);
    }

    #[test]
    fn who_was_interrupted_has_not_failed_where_something_was_taken() {
        let failed = || Reply::fail("REFUSED", "nobody there");
        assert!(!interrupted(failed(), Vec::new(), 9).outcome.is_info());
        let partly = interrupted(failed(), vec![json!(4)], 9);
        assert!(partly.outcome.is_info());
        assert_eq!(partly.taken, Some(json!([4])));
    }

    #[test]
    fn an_element_whose_text_is_damaged_is_one_that_nobody_has_put_in() {
        let texts = (1..).filter_map(|number| Some((number, text::of(number, 500)?)));
        let [(one, whole_text), (other, cut)] =
            texts.take(2).collect::<Vec<_>>().try_into().unwrap();
        let name = |text: &str| json!(text.rsplit_once(':').unwrap().0);
        let elements = vec![json!(5), name(&whole_text), name(&cut)];
        assert_eq!(number_of(elements[2].as_str().unwrap()), json!(other));
        let seen = |text: &str| MicroOp::Read {
            key: String::new(),
            value: Some(json!(text)),
        };
        let done = [seen(&whole_text), seen(&cut[..cut.len() - 1])];
        let taken = whole(elements, &done);
        assert_eq!(taken[..2], [json!(5), json!(one)]);
        assert!(taken[2].as_i64().unwrap() < 0, "{taken:?}");
    }
}
