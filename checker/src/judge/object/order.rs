//! In which order operations on objects are judged, as far as their file says one.

use super::ObjectSink;
use crate::budget::Budget;
use crate::judge::case::judge;
use crate::judge::clock::EventOrder;
use crate::judge::models::FileModel;
use crate::judge::object_record::KeyOperations;
use crate::judge::packed::OrderBy;
use crate::judge::{Judged, dispute, sequential};
use crate::verdict::{Anomaly, Validity};

impl<M: FileModel> ObjectSink<M> {
    /// What puts events in order; and, where that says more than is known, what says less.
    fn order(&self) -> (OrderBy, Option<OrderBy>) {
        let has_clock = self.order == EventOrder::Times && self.record.clients.set_back().is_none();
        match (has_clock, self.record.clients.is_coarse()) {
            (false, _) => (OrderBy::Position, None),
            (true, true) => (OrderBy::TimeThenPosition, Some(OrderBy::Time)),
            (true, false) => (OrderBy::Time, None),
        }
    }

    /// The verdict on all keys at the level that was asked for; `flaws` are what no object answers.
    pub(super) fn judged(
        &self,
        keys: &[KeyOperations<M>],
        flaws: Vec<Anomaly>,
        budget: &Budget,
    ) -> Judged {
        let is_right = flaws.is_empty();
        let (judged, firsts) = judge(&self.record, keys, flaws, self.order(), budget);
        if !is_right {
            return judged;
        }
        let relaxed =
            |judged| sequential::relaxed(&self.record, keys, judged, firsts.as_deref(), budget);
        match (self.order, self.record.clients.set_back()) {
            _ if self.is_sequential => relaxed(judged),
            (EventOrder::Disputed, None) => {
                let times = (OrderBy::TimeThenPosition, None);
                let by_times = judge(&self.record, keys, Vec::new(), times, budget);
                dispute::agreed(judged, by_times.0)
            }
            (EventOrder::Times, Some(_)) => {
                let is_in_order = self.record.clients.are_lines_in_order();
                dispute::by_lines(judged, is_in_order, |judged| {
                    let relaxed = relaxed(judged.clone());
                    Some(relaxed).filter(|one| one.finding.validity == Validity::Invalid)
                })
            }
            _ => judged,
        }
    }
}
