//! Gates, which hold the messages on a link until they are released or dropped.
//!
//! A *message* is a datagram, or the data of one write to a TCP connection. An *edge* is one
//! direction of a link, and has one gate. Scenarios use gates to control the order in which nodes
//! receive messages.

use std::collections::BTreeSet;

use crate::node::Edge;

/// The gates of a network. An edge is closed while any fault closes it.
pub trait Gates: Send + Sync {
    /// Closes `edges` for the fault `id`.
    fn close(&self, id: u32, edges: &BTreeSet<Edge>);

    /// Ends the fault `id`, and delivers the messages of the edges that are then open.
    fn open(&self, id: u32);

    /// Returns true if `edge` holds its messages.
    fn is_closed(&self, edge: Edge) -> bool;

    /// Returns the number of messages that `edges` have ever held.
    fn arrived(&self, edges: &BTreeSet<Edge>) -> usize;

    /// Returns the number of messages that `edges` hold now.
    fn waiting(&self, edges: &BTreeSet<Edge>) -> usize;

    /// Delivers the oldest messages of each of `edges`, at most `limit` of each. Returns their
    /// total number.
    fn release(&self, edges: &BTreeSet<Edge>, limit: usize) -> usize;

    /// Loses the messages that `edges` hold, and returns their number. TCP cannot skip data, so a
    /// connection that loses any is reset.
    fn discard(&self, edges: &BTreeSet<Edge>) -> usize;
}
