//! Executes `inject`, `admin` and `await`.
//!
//! A fault is *queued* until its injection begins, *installed* (or armed) once it is in place or
//! watches for its trigger, and *confirmed* once there is evidence of its effect. It has *finished*
//! when it is over, with or without that evidence. A confirmed or finished fault is *settled*.
//!
//! The [`Tempo`] decides how a step waits. Adaptive steps use `await_installation` and
//! `await_confirmation`, which move on when their time is up. Verified steps use `verify_injected`
//! and `verify_confirmed`, which then report the step as missed.

use std::time::Duration;

use super::{
    Engine, OpenFault,
    cluster::FaultRequest,
    outcome::{Break, Flow, Outcome},
    policy::Tempo,
};
use crate::{
    fault::{FaultKind, FaultSpec},
    step::{StepTime, Template},
};

/// How long a verified step waits for an injection, a command or a heal, including the injector's
/// own waits.
pub(crate) const ACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a verified `inject` waits for confirmation before it continues anyway. A partition can
/// be active before any packet hits it.
const CONFIRMATION: Duration = Duration::from_secs(1);
/// How long an adaptive `inject` waits for a fault that needs traffic or a trigger to be confirmed.
const INSTALLATION: Duration = Duration::from_millis(40);
/// The time that a verified admin command has to take effect.
const COMMAND_DURATION: Duration = Duration::from_secs(5);

impl Engine<'_> {
    /// Executes `inject`.
    pub(super) fn inject(
        &mut self,
        text: &Template,
        name: Option<String>,
        lasts: Option<StepTime>,
    ) -> Outcome {
        let fault = self.resolve_fault(text)?;
        let id = self.start_fault(&fault, name, lasts)?;
        match self.tempo {
            Tempo::Adaptive => self.await_installation(id, &fault)?,
            Tempo::Verified if fault.waits_for_event() => {}
            // An upgrade has nothing to heal, so its step waits for the result.
            Tempo::Verified if fault.class() == FaultKind::Upgrade => {
                return self.verify_confirmed(id, "command");
            }
            Tempo::Verified => {
                let outcome = self.verify_injected(id);
                // A fault that never began must not take the name of one that is active.
                if outcome.is_err() && self.cluster.fault(id).healed == Some(true) {
                    self.open.retain(|open| open.id != id);
                }
                return outcome;
            }
        }
        Ok(format!("fault {id} is armed"))
    }

    /// Executes `admin`, which sends an admin command such as `transfer`, or a membership change
    /// such as `grow`. An upgrade takes the path of a membership change.
    pub(super) fn send_command(&mut self, text: &Template) -> Outcome {
        let command = self.resolve_fault(text)?;
        let id = self.start_fault(&command, None, None)?;
        match self.tempo {
            Tempo::Verified if command.waits_for_event() => {}
            Tempo::Verified => return self.verify_confirmed(id, "command"),
            Tempo::Adaptive => {
                self.await_installation(id, &command)?;
                if command.class() == FaultKind::Admin {
                    self.await_confirmation(id, self.patience())?;
                    // The command leaves nothing to undo, so this only makes it finish.
                    self.cluster.heal(&[id]);
                } else {
                    // A membership change stays open: a heal would restore the original members.
                    self.await_confirmation(id, self.limits.bound)?;
                }
            }
        }
        Ok(format!("command {id} has begun"))
    }

    /// Executes `await`.
    pub(super) fn await_fault(&mut self, name: &str) -> Outcome {
        let Some(id) = self.fault_named(name) else {
            return Ok(format!("{name} has finished"));
        };
        if self.tempo == Tempo::Verified {
            // The fault takes effect during this step, so the next one must not see the old state.
            self.note_action();
            return self.verify_confirmed(id, "fault");
        }
        self.await_confirmation(id, self.limits.election)?;
        // The faults that follow would have nothing to interrupt.
        let is_operation =
            |open: &OpenFault| open.id == id && self.model.data_operation(&open.fault).is_some();
        if self.open.iter().any(is_operation) && !self.cluster.fault(id).is_confirmed {
            return Err(Break::Missed(format!("{name} did not begin")));
        }
        Ok(String::new())
    }

    /// Returns the id of the latest open fault with this `name`.
    pub(super) fn fault_named(&self, name: &str) -> Option<u32> {
        let latest = self
            .open
            .iter()
            .rfind(|open| open.name.as_deref() == Some(name));
        latest.map(|open| open.id)
    }

    pub(super) fn resolve_fault(&mut self, text: &Template) -> Flow<FaultSpec> {
        let timed = text.timed(self.election_time());
        let filled = self.resolve(|bindings| timed.fill(bindings))?;
        self.model.parse(&filled).map_err(Break::Missed)
    }

    /// Asks the cluster to inject `fault`, and returns its id.
    pub(super) fn start_fault(
        &mut self,
        fault: &FaultSpec,
        name: Option<String>,
        lasts: Option<StepTime>,
    ) -> Flow<u32> {
        let mut lasts = lasts.map(|time| self.length(time));
        match (self.tempo, fault.class()) {
            // Adaptive steps have no fixed times that could keep damage away from other faults.
            // Wait, up to a deadline, until all nodes have caught up, so that the damaged disk does
            // not hold the only copy of an acknowledged write.
            (Tempo::Adaptive, FaultKind::Damage) => self.await_catch_up()?,
            // An admin command leaves nothing active, so it need not last until a heal.
            (Tempo::Verified, FaultKind::Admin) => lasts = lasts.or(Some(COMMAND_DURATION)),
            _ => {}
        }
        self.last_fault_id += 1;
        let id = self.last_fault_id;
        if self.round_record.faults.is_empty() {
            self.round_record.start_ns = self.now_ns();
        }
        self.round_record.faults.push(id);
        self.open.push(OpenFault {
            id,
            fault: fault.clone(),
            name,
            round: self.round,
            is_timed: lasts.is_some(),
            is_being_undone: false,
        });
        self.note_action();
        self.cluster.inject(FaultRequest {
            id,
            fault: fault.clone(),
            lasts,
        });
        Ok(id)
    }

    /// Waits until `fault` is in place, or watches for its trigger.
    fn await_installation(&mut self, id: u32, fault: &FaultSpec) -> Flow {
        use FaultKind::{Kill, Partition, Pause, PowerLoss, Stop};
        match (fault.class(), &fault.trigger) {
            (Kill | Pause | PowerLoss | Stop, None) => {
                self.await_confirmation(id, self.limits.bound)
            }
            (Partition, None) => {
                // Even on a busy machine, no answer from before a cut may count as service under
                // it.
                self.until_deadline(INSTALLATION, |engine| engine.is_settled(id))?;
                self.mark();
                Ok(())
            }
            _ => self.await_confirmation(id, INSTALLATION),
        }
    }

    fn await_confirmation(&mut self, id: u32, limit: Duration) -> Flow {
        self.for_at_most(limit, |engine| engine.is_settled(id))?;
        self.mark();
        Ok(())
    }

    pub(super) fn is_settled(&self, id: u32) -> bool {
        self.cluster.fault(id).is_settled()
    }

    /// Verifies that the faults of the round so far, and all that are still open, have taken
    /// effect. Adaptive steps do not insist on that, but an expectation relies on it.
    pub(super) fn verify_faults_of_round(&mut self) -> Flow {
        let mut ids = self.open_ids(|open| open.round != self.round);
        ids.extend(&self.round_record.faults);
        for id in ids {
            if !self.is_settled(id) {
                self.until_deadline(self.limits.election, |engine| engine.is_settled(id))?;
                self.mark();
            }
            if !self.cluster.fault(id).is_confirmed {
                return Err(Break::Missed(format!("fault {id} was not confirmed")));
            }
        }
        Ok(())
    }

    /// Verifies that the fault `id` has begun, and gives it some time to be confirmed.
    fn verify_injected(&mut self, id: u32) -> Outcome {
        self.for_at_most(CONFIRMATION, |engine| engine.is_settled(id))?;
        if !self.until_deadline(ACTION_TIMEOUT, |engine| !engine.cluster.fault(id).is_queued)? {
            return Err(Break::Missed(format!("fault {id} was not injected")));
        }
        match self.final_outcome(id) {
            Some(outcome) => outcome,
            None if self.is_settled(id) => Ok(format!("fault {id} is active")),
            None => Ok(format!("fault {id} is not confirmed yet")),
        }
    }

    /// Verifies that the fault `id` is confirmed. Messages refer to it by `noun`.
    fn verify_confirmed(&mut self, id: u32, noun: &str) -> Outcome {
        if !self.until_deadline(ACTION_TIMEOUT, |engine| engine.is_settled(id))? {
            return Err(Break::Missed(format!(
                "{noun} {id} was not confirmed in time"
            )));
        }
        self.final_outcome(id)
            .unwrap_or_else(|| Ok(format!("{noun} {id} is confirmed")))
    }

    /// Returns the outcome of the step that injected the fault `id`, if that has finished.
    fn final_outcome(&self, id: u32) -> Option<Outcome> {
        let status = self.cluster.fault(id);
        if !status.has_finished() {
            None
        } else if status.is_confirmed {
            Some(Ok(status.outcome))
        } else {
            Some(Err(Break::Missed(status.outcome)))
        }
    }
}
