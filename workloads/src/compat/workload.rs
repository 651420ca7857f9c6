//! The first workload interface, which covers only `register` and `set`.

use super::check::{Check, Watch};
use super::intent::{Generator, Intent};
use super::op::Op;
use crate::catalogue::WorkloadName;
use crate::operation::Key;
use crate::register::{Step, steps};
use crate::window::Windows;
use crate::worker::unique_values;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::iter::repeat_with;
use std::str::FromStr;

/// A set of client operations, together with the checks that apply to the resulting history.
#[deprecated(note = "use `workload::Workload`")]
pub trait Workload: Send + Sync {
    /// Returns the name of the workload.
    fn name(&self) -> Name;

    /// Returns the endless operation stream of one worker, which is determined by `seed` and
    /// `worker`.
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator>;

    /// Returns the reads to send to every node after the cluster has recovered. `used` contains the
    /// keys that the run accessed.
    fn final_reads(&self, used: &BTreeSet<Key>) -> Vec<Op>;

    /// Returns a write and a read that test whether a node is serving. `count` numbers the probes
    /// of a run.
    fn probe(&self, count: u64) -> [Op; 2];

    /// Returns an online check, if the workload has one.
    fn watch(&self) -> Option<Box<dyn Watch>> {
        None
    }

    /// Returns the checks to run on the complete history.
    fn checks(&self) -> Vec<Box<dyn Check>>;
}

/// The name of a workload that implements [`Workload`].
#[deprecated(note = "use `WorkloadName`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Name {
    /// Compare-and-set registers under independent keys.
    Register,
    /// A grow-only set.
    Set,
}

impl Name {
    /// Both names, in the order in which the documentation lists them.
    pub const ALL: [Name; 2] = [Name::Register, Name::Set];

    /// Returns the name as it is written on the command line and in plans.
    pub fn as_str(self) -> &'static str {
        WorkloadName::from(self).as_str()
    }

    /// Returns a one-line description of the workload and its checks.
    pub fn summary(self) -> &'static str {
        WorkloadName::from(self).spec().summary
    }
}

impl From<Name> for WorkloadName {
    fn from(name: Name) -> Self {
        match name {
            Name::Register => WorkloadName::REGISTER,
            Name::Set => WorkloadName::SET,
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The error for parsing a string that is not a [`Name`].
#[deprecated(note = "use `catalogue::ParseWorkloadError`")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown workload {0:?}; expected one of: {names}", names = names())]
pub struct UnknownWorkload(String);

fn names() -> String {
    Name::ALL.map(Name::as_str).join(", ")
}

impl FromStr for Name {
    type Err = UnknownWorkload;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Name::ALL
            .into_iter()
            .find(|known| known.as_str() == name)
            .ok_or_else(|| UnknownWorkload(name.to_owned()))
    }
}

/// Creates the workload `name` for `workers` concurrent workers.
#[deprecated(note = "use `WorkloadName::build`")]
pub fn workload(name: Name, workers: u32) -> Box<dyn Workload> {
    match name {
        Name::Register => Box::new(Register::for_workers(workers)),
        Name::Set => Box::new(Set),
    }
}

fn probe(name: WorkloadName, count: u64) -> [Op; 2] {
    let probes = name.build(1).probes(count);
    probes.map(|request| request.op().expect("a register or set request"))
}

/// Reads, unique writes and compare-and-sets on independent keys.
#[deprecated(note = "use `WorkloadName::REGISTER`, or a `Mix` to choose the keys")]
#[derive(Clone, Copy, Debug)]
pub struct Register {
    /// The number of keys in use at a time.
    pub keys: u64,
    /// The number of operations after which a worker moves to the next keys.
    pub operations_per_window: u64,
}

impl Register {
    /// Returns the default settings: one key for every two workers, and at least five keys.
    pub fn for_workers(workers: u32) -> Self {
        let windows = Windows::for_workers(workers);
        Register {
            keys: windows.keys,
            operations_per_window: windows.length,
        }
    }
}

impl Workload for Register {
    fn name(&self) -> Name {
        Name::Register
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let windows = Windows {
            keys: self.keys,
            length: self.operations_per_window,
            skew: Some(0),
            ..Windows::for_workers(0)
        };
        let mut next_step = steps(windows, seed, worker);
        Box::new(repeat_with(move || match next_step() {
            (key, Step::Read) => Intent::Op(Op::Read { key }),
            (key, Step::Write(value)) => Intent::Op(Op::Write { key, value }),
            (key, Step::CasLastSeen(new)) => Intent::CasSeen { key, new },
        }))
    }

    fn final_reads(&self, used: &BTreeSet<Key>) -> Vec<Op> {
        used.iter().map(|key| Op::Read { key: *key }).collect()
    }

    fn probe(&self, count: u64) -> [Op; 2] {
        probe(WorkloadName::REGISTER, count)
    }

    fn watch(&self) -> Option<Box<dyn Watch>> {
        WorkloadName::REGISTER.load(1).watch()
    }

    fn checks(&self) -> Vec<Box<dyn Check>> {
        WorkloadName::REGISTER.load(1).checks()
    }
}

/// Additions of unique elements to a set, which every node returns in the final phase.
#[deprecated(note = "use `WorkloadName::SET`")]
#[derive(Clone, Copy, Debug)]
pub struct Set;

impl Workload for Set {
    fn name(&self) -> Name {
        Name::Set
    }

    fn generator(&self, _seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut values = unique_values(worker);
        Box::new(repeat_with(move || {
            Intent::Op(Op::Add { element: values() })
        }))
    }

    fn final_reads(&self, _used: &BTreeSet<Key>) -> Vec<Op> {
        vec![Op::ReadSet]
    }

    fn probe(&self, count: u64) -> [Op; 2] {
        probe(WorkloadName::SET, count)
    }

    fn checks(&self) -> Vec<Box<dyn Check>> {
        WorkloadName::SET.load(1).checks()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LastValues, Request, Ret};
    use ordeal_checker::history::Outcome;
    use serde_json::Value;

    #[test]
    fn only_register_and_set_are_names() {
        for name in Name::ALL {
            assert_eq!(name.as_str().parse(), Ok(name));
            assert_eq!(workload(name, 10).name(), name);
        }
        assert_eq!("bank".parse::<Name>(), Err(UnknownWorkload("bank".into())));
    }

    #[test]
    fn intents_yield_the_same_operations_as_requests() {
        let mix = serde_json::json!({"shares": {"register": 1}, "skew": 0});
        let current = serde_json::from_value::<crate::Mix>(mix).unwrap().build(10);
        let mut requests = current.generator(1, 2);
        let mut intents = workload(Name::Register, 10).generator(1, 2);
        let (mut seen, mut state) = (LastValues::default(), Value::Null);
        for count in 0..2_000 {
            let (request, op) = (requests.next_request(), intents.next_intent().with(&seen));
            assert_eq!(request.op().as_ref(), Some(&op));
            // Another client interferes, so that some compare-and-sets fail.
            if count % 7 == 0 {
                current.apply(&mut state, &Request::of("write", op.key().unwrap(), count));
            }
            let result = current.apply(&mut state, &request).unwrap();
            seen.learn(&op, &Ret::from_value(&op, &result).unwrap());
            requests.learn(&request, &Outcome::Ok(result));
        }
    }
}
