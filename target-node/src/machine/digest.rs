//! Incremental hashes of the state machine's contents.
//!
//! The hash of a collection is the wrapping sum of its members' hashes. An update subtracts the old
//! member and adds the new one, so its cost does not depend on the size of the collection. A sum is
//! sufficient because XXH3 mixes all bits well and the input is not adversarial. A list is hashed
//! as a chain, so an append hashes only the new element.

use std::num::Wrapping;

use serde_json::Value;
use twox_hash::XxHash3_64;

/// The hash of an empty list. Any value that is unlikely to be another hash would do.
const LIST: u64 = 0x6c69_7374;

/// A wrapping sum of hashes. An empty collection hashes to zero.
pub(super) type Sum = Wrapping<u64>;

/// Extends the hash `before` with `bytes`.
pub(super) fn chain(before: u64, bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot_with_seed(before, bytes)
}

/// Extends the hash `before` with `numbers`.
pub(super) fn chain_numbers<const N: usize>(before: u64, numbers: [u64; N]) -> u64 {
    chain(before, numbers.map(u64::to_le_bytes).as_flattened())
}

/// Returns the hash of a JSON value. Equal values have equal hashes, however they were built.
pub(super) fn value(value: &Value) -> u64 {
    match value {
        Value::Array(elements) => elements.iter().fold(LIST, element),
        Value::String(text) => chain(1, text.as_bytes()),
        other => chain(0, other.to_string().as_bytes()),
    }
}

/// Returns the hash of the list with hash `list` after `element` is appended.
pub(super) fn element(list: u64, element: &Value) -> u64 {
    chain_numbers(list, [value(element)])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn incremental_list_hash_equals_full_hash() {
        let whole = value(&json!([1, "two", [3]]));
        let grown = element(value(&json!([1, "two"])), &json!([3]));
        assert_eq!(whole, grown);
        assert_ne!(whole, value(&json!(["two", 1, [3]])));
    }

    #[test]
    fn similar_values_have_different_hashes() {
        let values = [json!(1), json!("1"), json!([1]), json!([]), json!("")];
        for (index, one) in values.iter().enumerate() {
            for other in &values[..index] {
                assert_ne!(value(one), value(other), "{one} {other}");
            }
        }
    }

    #[test]
    fn hashes_are_stable_across_versions() {
        // Different versions of the node compare these hashes, and snapshots store them.
        assert_eq!(value(&json!({"b": 1, "a": [true]})), 12395624815791477021);
        assert_eq!(value(&json!("x")), 12345335563672366964);
    }
}
