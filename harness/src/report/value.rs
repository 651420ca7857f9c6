//! Shortens values for display, without hiding the elements that an anomaly is about.

use ordeal_checker::render::counted;
use serde_json::Value;

/// The maximum displayed length of a value, in characters.
pub(super) const VALUE_CHARS_MAX: usize = 60;
/// The number of elements that are shown of the end of a long list.
const TAIL_MAX: usize = 3;
/// The number of elements of a long list that are shown because an anomaly is about them.
const MARKED_MAX: usize = 4;

/// Formats `value` briefly. A long list is reduced to its length and its last elements.
pub(super) fn brief(value: &Value) -> String {
    brief_with(value, &[])
}

/// Formats `value` like [`brief`], but a long list also keeps its `marked` elements:
/// `[16 elements: … 2020 … 2020 … 3011 3021]`.
pub(super) fn brief_with(value: &Value, marked: &[Value]) -> String {
    let text = match value {
        Value::Null => "nil".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    match value {
        _ if text.chars().count() <= VALUE_CHARS_MAX => text,
        Value::Array(list) => shortened(list, marked),
        _ => text.chars().take(VALUE_CHARS_MAX).chain(['…']).collect(),
    }
}

/// Formats `list` as its length, its first `marked` elements and its end, with `…` for each gap.
/// The end is only one element if any is marked.
fn shortened(list: &[Value], marked: &[Value]) -> String {
    let positions = (0..list.len()).filter(|position| marked.contains(&list[*position]));
    let mut shown = Vec::from_iter(positions.take(MARKED_MAX));
    let tail = if shown.is_empty() { TAIL_MAX } else { 1 };
    shown.extend(list.len().saturating_sub(tail)..list.len());
    shown.dedup();
    let mut words = Vec::new();
    let mut next = 0;
    for position in shown {
        if position > next {
            words.push("…".to_owned());
        }
        words.push(brief(&list[position]));
        next = position + 1;
    }
    format!("[{}: {}]", counted(list.len(), "element"), words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn long_values_are_truncated() {
        let text = brief(&json!("é".repeat(100)));
        assert_eq!(text.chars().count(), VALUE_CHARS_MAX + 1);
    }

    #[test]
    fn long_list_keeps_both_copies_of_a_marked_element() {
        let list = json!(Vec::from_iter((0..50).chain(7..100)));
        assert_eq!(brief_with(&list, &[json!(7)]).matches(" 7 ").count(), 2);
    }
}
