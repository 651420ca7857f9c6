//! Chooses the order of events to check in, from what the file says about its clock.

use super::case::check_keys;
use super::levels::Levels;
use super::packed::OrderBy;
use super::record::ObjectRecord;
use super::sequential;
use crate::budget::Budget;
use crate::check::clock::EventOrder;
use crate::check::level::Level;
use crate::check::{CheckResult, dispute};
use crate::finding::{Anomaly, Validity};

impl ObjectRecord<'_> {
    /// Returns the order to check in first. If that order breaks ties that the file does not, also
    /// returns the weaker order that a violation must be confirmed in.
    pub(super) fn order(&self) -> (OrderBy, Option<OrderBy>) {
        let has_clock =
            self.file.order == EventOrder::Times && self.file.clients.set_back().is_none();
        match (has_clock, self.file.clients.is_coarse()) {
            (false, _) => (OrderBy::Position, None),
            (true, true) => (OrderBy::TimeThenPosition, Some(OrderBy::Time)),
            (true, false) => (OrderBy::Time, None),
        }
    }

    /// Returns an order whose times can be compared between keys.
    pub(super) fn global_order(&self) -> OrderBy {
        let has_times = self.file.source.has_clock() && self.file.order != EventOrder::Disputed;
        match self.order().0 {
            OrderBy::Position if !has_times => OrderBy::Position,
            _ => OrderBy::Time,
        }
    }

    /// Checks all keys at `level`, or else for linearizability. `finals` are the sorted event
    /// numbers of the final reads, and `duplicates` are violations in any order.
    pub(super) fn check(
        &self,
        level: Option<Level>,
        finals: &[u64],
        duplicates: Vec<Anomaly>,
        budget: &Budget,
    ) -> CheckResult {
        let levels = Levels::new(self, finals, level, budget);
        let has_duplicates = !duplicates.is_empty();
        match level {
            None | Some(Level::Linearizable | Level::Isolation(_)) => {
                let mut result = self.linearizability(duplicates, budget);
                levels.extend(&mut result.finding, has_duplicates);
                result
            }
            Some(level) => levels.check(level, duplicates),
        }
    }

    fn linearizability(&self, duplicates: Vec<Anomaly>, budget: &Budget) -> CheckResult {
        let (result, totals) = check_keys(self, duplicates, self.order(), budget);
        if totals.duplicate_reads > 0 {
            return result;
        }
        let sequential = || sequential::check(self, &totals, budget);
        match (self.file.order, self.file.clients.set_back()) {
            (EventOrder::Disputed, None) => {
                let by_time = (OrderBy::TimeThenPosition, None);
                dispute::agreed(result, check_keys(self, Vec::new(), by_time, budget).0)
            }
            (EventOrder::Times, Some(_)) => {
                let is_in_order = self.file.clients.are_lines_in_order();
                dispute::by_lines(result, is_in_order, |_| {
                    Some(sequential()).filter(|result| result.finding.validity == Validity::Invalid)
                })
            }
            _ => result,
        }
    }
}
