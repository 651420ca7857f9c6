//! What the machine made of a run: whether the harness and the nodes got to run.

use ordeal_checker::history::Time;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A timer that is less late than this delays nothing that matters.
const LATE: Duration = Duration::from_millis(100);
/// Above this share of a time the harness was away for too long.
const LATE_SHARE_MAX: f64 = 0.2;
/// Who waits for a processor more than so many times as long as it runs does not get to run.
const WAITS_PER_RUN_MAX: u32 = 3;

/// How long threads ran, and were ready to and did not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CpuTime {
    /// On a processor.
    #[serde(rename = "ran_ns", with = "nanos")]
    pub(crate) ran: Duration,
    /// Waiting for one.
    #[serde(rename = "waited_ns", with = "nanos")]
    pub(crate) waited: Duration,
}

/// How long something took, in nanoseconds.
mod nanos {
    use super::{Deserialize as _, Duration};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_u64(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_nanos)
    }
}

/// What the machine made of a run, as time went by.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MachineLoad {
    /// Timers that were late.
    late: Vec<TimerDelay>,
    /// What the kernel told, each since the one before.
    accounts: Vec<CpuSample>,
}

/// A timer that was late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct TimerDelay {
    /// When it was begun.
    time: Time,
    #[serde(rename = "late_ns", with = "nanos")]
    by: Duration,
}

/// An account, and when it was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CpuSample {
    time: Time,
    #[serde(flatten)]
    account: CpuTime,
}

impl MachineLoad {
    /// A timer that was begun then was late by so much.
    pub(crate) fn late(&mut self, at: Time, by: Duration) {
        if by >= LATE {
            self.late.push(TimerDelay { time: at, by });
        }
    }

    /// The kernel gave this account then.
    pub(crate) fn account(&mut self, time: Time, account: CpuTime) {
        self.accounts.push(CpuSample { time, account });
    }

    /// Why nothing that was not done between these can be held against the target, if so.
    pub(crate) fn too_much(&self, from: Time, to: Time) -> Option<String> {
        let time = Duration::from_nanos(to.0.saturating_sub(from.0));
        let late = self.late_within(from, to);
        if late > time.mul_f64(LATE_SHARE_MAX) {
            let (late, time) = (late.as_secs_f64(), time.as_secs_f64());
            return Some(format!(
                "this machine was too busy: the harness did not get to run for {late:.1} of \
                 {time:.1} s"
            ));
        }
        let all = self.account_within(from, to);
        (all.waited > all.ran * WAITS_PER_RUN_MAX).then(|| {
            let (ran, waited) = (all.ran.as_secs_f64(), all.waited.as_secs_f64());
            format!(
                "this machine was too busy: the nodes and the harness ran for {ran:.1} s, and \
                 waited {waited:.1} s for a processor"
            )
        })
    }

    /// How near that came to being too much, which is 1.
    pub(crate) fn strain(&self, from: Time, to: Time) -> f64 {
        let share = |part: Duration, most: f64| {
            if most > 0.0 {
                part.as_secs_f64() / most
            } else {
                0.0
            }
        };
        let time = Duration::from_nanos(to.0.saturating_sub(from.0));
        let late = share(
            self.late_within(from, to),
            time.as_secs_f64() * LATE_SHARE_MAX,
        );
        let all = self.account_within(from, to);
        let most = all.ran.as_secs_f64() * f64::from(WAITS_PER_RUN_MAX);
        late.max(share(all.waited, most))
    }

    fn late_within(&self, from: Time, to: Time) -> Duration {
        let late = self.late.iter();
        let late = late.filter(|late| (from..=to).contains(&late.time));
        late.map(|late| late.by).sum()
    }

    fn account_within(&self, from: Time, to: Time) -> CpuTime {
        let accounts = self.accounts.iter();
        let accounts = accounts.filter(|one| (from..=to).contains(&one.time));
        accounts.fold(CpuTime::default(), |all, one| CpuTime {
            ran: all.ran + one.account.ran,
            waited: all.waited + one.account.waited,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn what_was_late_in_a_time_counts_for_that_time_only() {
        let mut load = MachineLoad::default();
        load.late(Time(SECOND), Duration::from_millis(5));
        assert!(load.late.is_empty(), "a timer is never quite exact");
        for ms in [300, 900] {
            load.late(Time(2 * SECOND), Duration::from_millis(ms));
        }
        let why = load.too_much(Time(SECOND), Time(4 * SECOND)).unwrap();
        assert!(why.ends_with("for 1.2 of 3.0 s"), "{why}");
        assert_eq!(load.too_much(Time(0), Time(9 * SECOND)), None);
        assert_eq!(load.too_much(Time(3 * SECOND), Time(4 * SECOND)), None);
    }

    #[test]
    fn who_waits_much_longer_than_it_runs_is_not_blamed() {
        let account = |time, ran, waited| CpuSample {
            time: Time(time),
            account: CpuTime {
                ran: Duration::from_secs(ran),
                waited: Duration::from_secs(waited),
            },
        };
        let load = |waited| MachineLoad {
            accounts: vec![account(1, 1, 0), account(5, 1, waited)],
            ..MachineLoad::default()
        };
        assert_eq!(load(6).too_much(Time(0), Time(SECOND)), None);
        let strain = |waited| load(waited).strain(Time(0), Time(SECOND));
        assert!((strain(3) - 0.5).abs() < 1e-9 && strain(7) > 1.0);
        let why = load(7).too_much(Time(0), Time(SECOND)).unwrap();
        assert!(why.contains("ran for 2.0 s, and waited 7.0 s"), "{why}");
    }
}
