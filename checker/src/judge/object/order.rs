//! In which order operations on objects are judged, as far as their file says one.

use super::case::judge;
use super::packed::OrderBy;
use super::record::ObjectRecord;
use super::sequential;
use crate::budget::Budget;
use crate::judge::clock::EventOrder;
use crate::judge::level::Level;
use crate::judge::models::FileModel;
use crate::judge::{CheckResult, dispute};
use crate::verdict::{Anomaly, Validity};

impl<M: FileModel> ObjectRecord<'_, M> {
    /// What puts events in order; and, where that says more than is known, what says less.
    fn order(&self) -> (OrderBy, Option<OrderBy>) {
        let has_clock =
            self.file.order == EventOrder::Times && self.file.clients.set_back().is_none();
        match (has_clock, self.file.clients.is_coarse()) {
            (false, _) => (OrderBy::Position, None),
            (true, true) => (OrderBy::TimeThenPosition, Some(OrderBy::Time)),
            (true, false) => (OrderBy::Time, None),
        }
    }

    /// The verdict on all keys at the level that was asked for; `flaws` are what no object answers.
    pub(super) fn judged(&self, flaws: Vec<Anomaly>, budget: &Budget) -> CheckResult {
        let is_right = flaws.is_empty();
        let (judged, firsts) = judge(self, flaws, self.order(), budget);
        if !is_right {
            return judged;
        }
        let relaxed = |judged| sequential::relaxed(self, judged, firsts.as_deref(), budget);
        match (self.file.order, self.file.clients.set_back()) {
            _ if self.file.level == Some(Level::Sequential) => relaxed(judged),
            (EventOrder::Disputed, None) => {
                let times = (OrderBy::TimeThenPosition, None);
                let by_times = judge(self, Vec::new(), times, budget);
                dispute::agreed(judged, by_times.0)
            }
            (EventOrder::Times, Some(_)) => {
                let is_in_order = self.file.clients.are_lines_in_order();
                dispute::by_lines(judged, is_in_order, |judged| {
                    let relaxed = relaxed(judged.clone());
                    Some(relaxed).filter(|one| one.finding.validity == Validity::Invalid)
                })
            }
            _ => judged,
        }
    }
}
