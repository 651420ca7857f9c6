//! The layout that all rows of the timeline share.

use maud::{Markup, html};

/// Renders a timeline row: `name` in the margin, and a track that is `height` pixels high.
pub(super) fn row(class: &str, name: &str, height: usize, track: &Markup) -> Markup {
    html! {
        div class={ "row " (class) } {
            div.name title=(name) { (name) }
            div.track style={ "height:" (height) "px" } { (track) }
        }
    }
}
