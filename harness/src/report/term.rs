//! The standard names of anomaly kinds.

/// The anomaly kinds of transactions, with their descriptions in Adya's and Elle's terms.
const PHENOMENA: [(&str, &str); 7] = [
    ("G0", "write cycle"),
    ("G1a", "aborted read"),
    ("G1b", "intermediate read"),
    ("G1c", "circular information flow"),
    ("G-single", "cycle with one anti-dependency"),
    ("G-nonadjacent", "cycle with nonadjacent anti-dependencies"),
    ("G2-item", "anti-dependency cycle"),
];

/// Returns the name under which an anomaly of `kind` on `axis` is reported.
pub(super) fn term(axis: &str, kind: &str) -> String {
    if let Some((_, description)) = phenomenon(kind) {
        return format!("{kind} ({description})");
    }
    let spaced = kind.replace(['_', '-'], " ");
    if axis == "trace" {
        return format!("Invariant violated ({spaced})");
    }
    let name = match spaced.as_str() {
        "nonlinearizable" => "Not linearizable",
        "nonsequential" => "Not sequentially consistent",
        "invented value" | "garbage read" => "Read of an unwritten value",
        "internal" => "Internal inconsistency",
        "duplicate id" => "Duplicate ID",
        "forgotten id" => "Reissued ID",
        "denied lock" => "Denied release",
        "two orders" => "Conflicting watch orders",
        "invented change" => "Unexpected watch event",
        "failed change" => "Watch event for a failed write",
        "repeated change" => "Duplicate watch event",
        "reordered change" => "Reordered watch event",
        "missed change" => "Missing watch event",
        "unplanned death" => "Unplanned exit",
        _ => {
            let mut chars = spaced.chars();
            let first = chars.next().into_iter().flat_map(char::to_uppercase);
            return first.chain(chars).collect();
        }
    };
    name.to_owned()
}

/// Returns the entry of [`PHENOMENA`] for `kind`, ignoring a `-process` or `-realtime` suffix.
pub(super) fn phenomenon(kind: &str) -> Option<(&'static str, &'static str)> {
    let mut suffixes = ["-process", "-realtime"].into_iter();
    let base = suffixes
        .find_map(|suffix| kind.strip_suffix(suffix))
        .unwrap_or(kind);
    PHENOMENA.into_iter().find(|(name, _)| *name == base)
}
