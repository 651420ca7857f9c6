//! The page that lists one directory of a run.

use super::{encode_path, wrap_page};
use crate::report::table::{TableRow, cells, figure, table};
use crate::store::size;
use maud::html;
use std::collections::BTreeMap;

/// A directory of a run.
pub(crate) struct Listing {
    /// The run's directory, relative to the results directory.
    pub(crate) run: String,
    /// The listed directory, relative to the run's.
    pub(crate) path: String,
    /// The length of each file, or `None` for a directory, by name.
    pub(crate) entries: BTreeMap<String, Option<u64>>,
}

/// Renders `listing`, with links to its entries and to its parents within the run.
pub(crate) fn listing_page(listing: &Listing) -> String {
    let parts = Vec::from_iter(listing.path.split('/').filter(|part| !part.is_empty()));
    let link = |parts: &[&str]| {
        let all = [&["/results", &listing.run], parts].concat();
        encode_path(&all.join("/"))
    };
    let rows = listing.entries.iter().map(|(name, bytes)| {
        let target = link(&[&parts[..], &[name]].concat());
        let name = html! { a href=(target) { (name) @if bytes.is_none() { "/" } } };
        cells![name, figure(bytes.map(size).unwrap_or_default())]
    });
    let body = html! {
        header {
            p.run { strong { "ordeal" } " · " a href="/" { "all runs" } }
            p.lead {
                a href=(link(&[])) { (listing.run) }
                @for (index, part) in parts.iter().enumerate() {
                    " / " a href=(link(&parts[..=index])) { (part) }
                }
            }
        }
        main { (table(&["name", "size"], rows)) }
    };
    wrap_page("Files", &body)
}
