//! The former names of renamed items of [`crate::format`].

use crate::format::{EdnLines, EventReader};
use crate::history::Event;

/// The former name of [`EventReader`].
#[deprecated(note = "use `EventReader`")]
pub type Reading = EventReader;

impl EdnLines {
    /// The former name of [`Self::with_lookahead`].
    #[deprecated(note = "use `with_lookahead`")]
    pub fn ahead_of<'e>(first: impl IntoIterator<Item = &'e Event>) -> Self {
        Self::with_lookahead(first)
    }

    /// The former name of [`Self::line_with_client`].
    #[deprecated(note = "use `line_with_client`")]
    pub fn line_by(&mut self, event: &Event, client: Option<&str>) -> String {
        self.line_with_client(event, client)
    }
}
