//! Distinguishes the refusal of a working node from other failures.

use crate::Request;
use ordeal_checker::history::{Event, EventKind};

/// The error code of a failure that is due to the state of the object, such as a held lock.
pub const DECLINED: &str = "DECLINED";
/// The more specific codes that the bundled node's client uses for such failures.
const BUNDLED_CODES: [&str; 3] = ["HELD", "TOO_LITTLE", "CONTENDED"];

/// Returns true if the error `code` says that the state of the object forbade the operation.
pub fn is_declined_code(code: &str) -> bool {
    code == DECLINED || BUNDLED_CODES.contains(&code)
}

/// Returns true if `completion` is a failure whose code says that a working node declined the
/// operation. Any other failure may mean that no node was reached.
pub fn is_declined(completion: &Event) -> bool {
    let code = completion.error.as_ref().map(|error| error.code.as_str());
    completion.kind == EventKind::Fail
        && code.is_some_and(is_declined_code)
        && Request::may_be_declined(&completion.f)
}
