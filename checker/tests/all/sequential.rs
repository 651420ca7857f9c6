//! Tests the level `sequential` on files.

use crate::cases::assert_cases;

#[test]
fn stale_reads_are_allowed_only_in_order() {
    assert_cases(
        r#"given --level sequential; 0 write 1 → 1; 0 write 2 → 2
        # A history that is also linearizable has the type `linearizable`.
        1 read nil → 1; 1 read nil → 2 => valid; details/type = "consistent"
        1 read nil → 2; 1 read nil → 1 => invalid; anomalies/0/lines = [7]"#,
    );
}

/// Each key is sequentially consistent, but the history is not (Herlihy and Wing 1990, section
/// 3.3).
#[test]
fn keys_are_checked_together() {
    assert_cases(
        "--level sequential; 0 write [:x 1] → [:x 1]; 0 read [:y nil] → [:y nil];
            1 write [:y 1] → [:y 1]; 1 read [:x nil] → [:x nil] => invalid; anomalies/0/key = null",
    );
}

#[test]
fn suggests_initial_value_that_explains_violation() {
    assert_cases(
        "given --level sequential; 0 read nil → 0
        # With the initial value 0, the first is linearizable and the second only sequential.
        0 cas [0 3] → [0 3] => invalid; hint = 0
        0 cas [0 3] → [0 3]; 1 read nil → 0 => invalid; hint = 0",
    );
}
