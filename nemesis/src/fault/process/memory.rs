//! `memory`: proven by a process that met its limit.

use std::collections::BTreeSet;

use super::{notation, small, some, some_or_leader};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, LATE_EXIT, STARTS_MAX, at_least_one, each},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe, cannot},
    process::{Lifecycle, State},
    proof::{Effect, Proof, Starved},
    text::spaced,
};

/// How much room at most a node is taken to need when it starts, beyond what it has when it runs.
const NARROW: u64 = 64 << 20;

/// A node that gets little more memory than it has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemoryLimit {
    /// Who.
    pub targets: Targets,
    /// How much more than it has when the fault begins, in MiB.
    pub room_mb: u32,
}

notation! {
    MemoryLimit "memory", room_mb: 0..=1 << 20, "mb",
    "memory n1: 4mb` (0mb to 1048576mb) or `memory leader: 0mb"
}

pub(crate) const SOME: Generator = some(FaultClass::Memory, |draw| {
    Fault::Memory(MemoryLimit {
        targets: some_or_leader(draw),
        room_mb: small(draw.strength(StrengthStream(4), &[0, 0, 1])).into(),
    })
});

impl Injection<'_> {
    pub(crate) fn limit_memory(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &MemoryLimit,
    ) -> FaultResult {
        let room = u64::from(fault.room_mb) << 20;
        let processes = self.processes("whose memory can be limited")?;
        let what = format!("no more than {} MiB more for {}", room >> 20, spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut limited, mut failures) =
            at_least_one(each(nodes, |node| processes.limit_memory(node, room)))?;
        self.mark_in_force();
        for one in &limited {
            self.has_met(one.node, one.pid);
        }
        while !self.is_over() {
            for one in &mut limited {
                self.sample(processes, one);
            }
            if !self.is_installed && limited.iter().any(Starved::met) {
                self.installed(&Proof::Starved {
                    processes: limited.clone(),
                });
            }
            if !self.is_installed && self.next_trigger().is_some_and(|round| round < 2) {
                self.restart_within(processes, &mut limited);
            }
            self.wait_to_poll();
        }
        self.healing();
        for one in &mut limited {
            if let Some(error) = self.allow(processes, one) {
                failures.push_unhealed(error);
            }
        }
        let down = limited.iter_mut().filter(|one| one.ended.is_some());
        self.bring_up(processes, down, &mut failures);
        let met = limited.iter().any(Starved::met);
        let proof = Proof::Starved { processes: limited };
        if met {
            self.installed(&proof);
        } else if !failures.is_empty() {
            return Ok(failures.conclude(Effect::Indeterminate(failures.to_string())));
        }
        let otherwise = "it asked for no more memory than it was allowed";
        Ok(failures.proven_if(met, proof, otherwise))
    }

    /// Lifts the limit, after a last look at it; tells what is wrong where it stays.
    fn allow(&self, processes: &dyn Lifecycle, one: &mut Starved) -> Option<String> {
        self.sample(processes, one);
        let lifted = processes.allow_memory(one.node);
        // One that ended has taken its limit along.
        let is_up = matches!(processes.state(one.node), State::Running { .. });
        // What it did not get may end it only now.
        if one.most > one.had {
            self.ends_within(processes, one.node, LATE_EXIT);
        }
        // What it has now is no matter of its limit any more.
        self.sample_exit(processes, one);
        lifted
            .err()
            .filter(|_| is_up)
            .map(|error| error.to_string())
    }

    /// Takes down how much it has now, or how it or one of its processes ended for want of more.
    fn sample(&self, processes: &dyn Lifecycle, one: &mut Starved) {
        self.sample_exit(processes, one);
        // Whoever runs now may be a successor, of which nothing was limited.
        if processes.state(one.node) == (State::Running { pid: one.pid }) {
            if let Ok(bytes) = processes.memory(one.node) {
                one.most = one.most.max(bytes);
            }
            if one.ended.is_none() {
                one.ended = processes.refused_memory(one.node);
            }
        }
    }

    fn sample_exit(&self, processes: &dyn Lifecycle, one: &mut Starved) {
        if let State::Died(death) = processes.state(one.node)
            && self.explains(&death)
        {
            one.ended = Some(death.status);
        }
    }

    /// Kills those that live within a narrow limit to their memory, and starts them again within
    /// the same: who starts may need more than who runs.
    fn restart_within(&mut self, processes: &dyn Lifecycle, limited: &mut [Starved]) {
        let narrow = |one: &&mut Starved| one.limit.saturating_sub(one.had) <= NARROW;
        for one in limited.iter_mut().filter(narrow) {
            // Whoever has got more by the time that the limit comes starts once more.
            for _ in 0..STARTS_MAX {
                if self.trigger_restart(&BTreeSet::from([one.node])).is_empty() {
                    break;
                }
                let had = processes.memory(one.node).unwrap_or(0);
                let room = one.limit.saturating_sub(had);
                let Ok(again) = processes.limit_memory(one.node, room) else {
                    break;
                };
                self.has_met(one.node, again.pid);
                if again.limit <= one.limit {
                    *one = again;
                    break;
                }
            }
        }
    }
}

/// A mebibyte more every few milliseconds: not much by the time that it is limited, however late
/// that is.
const GROWS: &str = "a=x; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do a=$a$a; \
                     done; b=; while :; do b=$b$a; sleep 0.01; done";

pub(crate) const PROBE: Probe = Probe {
    mechanism: "RLIMIT_DATA, set from outside",
    description: "limit a process that takes more and more, see it refused",
    attempt: |rig| {
        let processes = rig.start("sh", &["-c", GROWS])?;
        let _ = processes.pause(N1)?;
        let limited = processes.limit_memory(N1, 8 << 20)?;
        processes.resume(N1)?;
        let most = || processes.memory(N1).unwrap_or_default();
        let died = || matches!(processes.state(N1), State::Died(_)) || most() > limited.limit;
        rig.budget
            .until("it did not ask for more memory than it was allowed", died)?;
        let kib = limited.limit >> 10;
        match processes.state(N1) {
            State::Died(_) => Ok(format!("refused above {kib} KiB of data, and ended by it")),
            _ => cannot(format!(
                "it got more than the {kib} KiB of data that it was allowed"
            )),
        }
    },
};
