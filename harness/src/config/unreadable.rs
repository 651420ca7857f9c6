//! Advice for a file that the user named and that cannot be read.

use std::io::{self, ErrorKind};
use std::path::Path;

/// Returns the `error` from reading `path`, followed by its fix if there is a usual one.
pub(crate) fn with_fix(path: &Path, error: &io::Error) -> String {
    let fix = match error.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory if path.is_relative() => {
            "check the path, which starts at the working directory"
        }
        ErrorKind::NotFound | ErrorKind::NotADirectory => "check the path",
        ErrorKind::IsADirectory => "name a file in it",
        ErrorKind::PermissionDenied => "give this user access to the file and its directories",
        _ => return error.to_string(),
    };
    format!("{error}; {fix}")
}
