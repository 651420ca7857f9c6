//! Describes how the build that a replay tests differs from earlier ones.
//!
//! A build has a *source*, which is its commit and uncommitted changes, and *code*, which is the
//! version and the files that the nodes run. A compiled target can have a new source but old code.

use crate::target::build::Build;

/// Reports whether `tested` is the run's `original` build, and names the changes.
pub(super) fn compare(original: &Build, tested: &Build) -> String {
    if tested.is_same_as(original) {
        return format!("the build is the same as the run's: {original}\n");
    }

    let is_comparable = !original.files.is_empty() || original.version != tested.version;
    let relation = if tested.has_code_of(original) {
        "the source differs from the run's, but the nodes run the same files"
    } else if is_comparable {
        "the build differs from the run's"
    } else {
        "the build may differ from the run's, whose files an earlier release did not record"
    };
    let changes = tested.describe_changes(original);
    let changes = changes.map_or_else(String::new, |files| format!("  changed {files}\n"));
    format!("{relation}\n  run     {original}\n  replay  {tested}\n{changes}")
}

/// Returns a warning if one of the `earlier` builds has the code of `tested` but another source,
/// which suggests that the target was not compiled again.
///
/// This is only a warning, because a commit may change only documents, or code that no process was
/// seen to load.
pub(super) fn warn_if_not_rebuilt(tested: &Build, earlier: &[Build]) -> Option<String> {
    let is_twin = |other: &&Build| tested.has_code_of(other) && tested.has_other_source(other);
    let twin = earlier.iter().find(is_twin)?;
    Some(format!(
        "warning: this result may belong to another commit, because the nodes ran the same files \
         as for {twin}; if the target is compiled, build it before each replay: \
         git bisect run sh -c 'make || exit 125; ordeal replay …'\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::json;

    #[test]
    fn digest_of_an_earlier_release_proves_no_difference() {
        let tested = parse(json!({ "digest": "ab", "files": { "server": "1" } }));
        let compared = |digest: &str| compare(&parse(json!({ "digest": digest })), &tested);

        assert!(compared("ab").starts_with("the build is the same"));
        assert!(compared("cd").starts_with("the build may differ"));
    }
}
