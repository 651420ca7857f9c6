//! The one-line summaries of findings.

use super::{join, optional};
use crate::facts::{Inconclusive, LossGroup, Object, RegisterLosses, Summary};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display, Formatter};

fn noun(object: Object) -> &'static str {
    match object {
        Object::Register => "register",
        Object::List => "list",
        Object::Counter => "counter",
        Object::Account => "account",
    }
}

/// Formats `2 of 1,200 things lost`.
fn lost_of(lost: usize, total: usize, noun: &str) -> String {
    format!("{} of {} lost", grouped(lost), counted(total, noun))
}

impl Display for Inconclusive {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NothingRead { object } => {
                write!(
                    f,
                    "no {} was both written and read in the final phase",
                    noun(object)
                )
            }
            Self::Unread { object, count } => write!(
                f,
                "{} written but not read in the final phase; no losses found in the others",
                counted(count, noun(object))
            ),
            Self::RepeatedValue { registers } => write!(
                f,
                "cannot check {} with a value that was written twice; no losses found in the \
                 others",
                counted(registers, "register")
            ),
            Self::NoLockReleased => f.write_str("no lock was both acquired and released"),
            Self::LocksUntested { count } => {
                write!(
                    f,
                    "{} still held but not tested in the final phase",
                    counted(count, "lock")
                )
            }
            Self::NoIds => f.write_str("no id was issued"),
            Self::NoWatches => f.write_str("no watch succeeded"),
            Self::TooFewRequests { requests } => {
                write!(f, "only {}, too few to check", counted(requests, "request"))
            }
        }
    }
}

impl Display for Summary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Lists {
                acknowledged,
                lost,
                lists,
            } => {
                let lost = lost_of(lost, acknowledged, "acknowledged element");
                write!(f, "{lost} in {}", counted(lists, "list"))
            }
            Self::Registers(ref losses) => losses.fmt(f),
            Self::Sums {
                object,
                acknowledged,
                final_reads,
                wrong_reads,
            } => {
                let reads = counted(final_reads, &format!("final {} read", noun(object)));
                let writes = counted(acknowledged, "acknowledged write");
                match wrong_reads {
                    0 => write!(f, "{reads} consistent with {writes}"),
                    wrong => write!(
                        f,
                        "{} of {reads} inconsistent with {writes}",
                        grouped(wrong)
                    ),
                }
            }
            Self::Locks {
                acquisitions,
                lost_locks,
                releases,
                lost_releases,
            } => {
                let locks = lost_of(lost_locks, acquisitions, "acquired lock");
                write!(
                    f,
                    "{locks}, {}",
                    lost_of(lost_releases, releases, "retested release")
                )
            }
            Self::DeniedReleases { denied, other } => {
                let other = (other > 0).then(|| counted(other, "other lock violation"));
                let denied = counted(denied, "release");
                write!(
                    f,
                    "{denied} refused to the lock's holder{}",
                    optional("; ", other)
                )
            }
            Self::Removals {
                is_resurrected,
                present,
                other,
            } => removals(f, is_resurrected, present, other),
            Self::Ids { issued, reissued } => {
                let (reissued, issued) = (grouped(reissued), counted(issued, "id"));
                write!(f, "{reissued} of {issued} reissued later")
            }
            Self::Watches { watches, anomalies } => {
                let violations = counted(anomalies, "violation");
                write!(f, "{violations} in {}", counted(watches, "watch"))
            }
        }
    }
}

fn removals(
    f: &mut Formatter<'_>,
    is_resurrected: bool,
    present: usize,
    other: usize,
) -> fmt::Result {
    let (state, others) = if is_resurrected {
        ("resurrected", "lost element")
    } else {
        ("still in some reads", "other violation")
    };
    let other = optional("; ", (other > 0).then(|| counted(other, others)));
    write!(f, "{} {state}{other}", counted(present, "removed element"))
}

/// The number of groups of lost writes that a summary names.
const GROUPS_MAX: usize = 3;

impl Display for RegisterLosses {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let lost = lost_of(self.lost, self.acknowledged, "acknowledged write");
        // This comes first, because it can be the only reason for a failure.
        if self.registers_with_unexpected_values > 0 {
            let registers = counted(self.registers_with_unexpected_values, "register");
            write!(f, "unexpected final value in {registers}; ")?;
        }

        if self.lost == 0 {
            write!(f, "{lost} in {}", counted(self.registers, "register"))?;
        } else {
            let (named, rest) = self.groups.split_at(self.groups.len().min(GROUPS_MAX));
            let rest: usize = rest.iter().map(|group| group.lost).sum();
            let rest = optional(
                ", ",
                (rest > 0).then(|| format!("{} by others", grouped(rest))),
            );
            let registers = counted(self.registers_with_losses, "register");
            write!(f, "{lost} in {registers} ({}{rest})", join(named, ", "))?;
        }
        if self.lost_deletes > 0 {
            write!(f, ", including {}", counted(self.lost_deletes, "delete"))?;
        }
        Ok(())
    }
}

impl Display for LossGroup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let node = self.node.as_deref().unwrap_or("an unknown node");
        let term = optional(" in term ", self.term);
        write!(f, "{} sent to {node}{term}", grouped(self.lost))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summaries_are_rendered() {
        let group = |node: Option<&str>, term, lost| LossGroup {
            node: node.map(Into::into),
            term,
            lost,
        };
        let registers = Summary::Registers(RegisterLosses {
            registers: 40,
            acknowledged: 1_200,
            lost: 11,
            lost_deletes: 3,
            registers_with_losses: 5,
            registers_with_unexpected_values: 2,
            groups: vec![
                group(Some("n2"), Some(4), 7),
                group(Some("n3"), Some(2), 2),
                group(None, None, 1),
                group(Some("n1"), Some(3), 1),
            ],
        });
        let summaries: [&dyn Display; 10] = [
            &registers,
            &Summary::DeniedReleases {
                denied: 2,
                other: 1,
            },
            &Inconclusive::NothingRead {
                object: Object::List,
            },
            &Inconclusive::Unread {
                object: Object::Counter,
                count: 2,
            },
            &Inconclusive::RepeatedValue { registers: 1 },
            &Inconclusive::NoLockReleased,
            &Inconclusive::LocksUntested { count: 2 },
            &Inconclusive::NoIds,
            &Inconclusive::NoWatches,
            &Inconclusive::TooFewRequests { requests: 5 },
        ];
        insta::assert_snapshot!(join(summaries, "\n"));
    }
}
