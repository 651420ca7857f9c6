//! What a person sees while a run goes on.
//!
//! On a terminal one line that is drawn again and again, with the steps of each fault above it;
//! elsewhere a plain line every few seconds, so that a log stays readable.

use super::observer::ClusterView;
use super::recorder::Counters;
use crate::clock::RunClock;
use crate::console::say;
use crate::printable;
use indicatif::{ProgressBar, ProgressStyle};
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::injector::{FaultEvent, FaultPhase};
use ordeal_nemesis::process::Death;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{IsTerminal, stderr};
use std::sync::Arc;
use std::time::{Duration, Instant};

const REDRAW: Duration = Duration::from_millis(200);
const PLAIN_LINE_EVERY: Duration = Duration::from_secs(5);

/// The live view of a run.
pub(super) struct Live {
    /// That of histories: one time stands for one moment, wherever it is told.
    clock: RunClock,
    counters: Arc<Counters>,
    cluster: Arc<ClusterView>,
    bar: ProgressBar,
    terminal: bool,
    state: Mutex<LiveState>,
}

struct LiveState {
    /// The faults in force, in words, by their id.
    faults: BTreeMap<u32, String>,
    begun: Instant,
    planned: Duration,
    phase: &'static str,
    ended: bool,
    last: (Instant, [u64; 3]),
}

impl Live {
    pub(super) fn new(clock: RunClock, counters: Arc<Counters>, cluster: Arc<ClusterView>) -> Self {
        // It hides itself where stderr is no terminal.
        let bar = ProgressBar::no_length();
        let style = ProgressStyle::with_template("{spinner} {wide_msg}");
        bar.set_style(style.expect("the template is well formed"));
        let now = Instant::now();
        let state = LiveState {
            faults: BTreeMap::new(),
            begun: now,
            planned: Duration::ZERO,
            phase: "starting",
            ended: false,
            last: (now, [0; 3]),
        };
        Live {
            clock,
            counters,
            cluster,
            bar,
            terminal: stderr().is_terminal(),
            state: Mutex::new(state),
        }
    }

    /// Begins to show progress; clients will work so long.
    pub(super) fn begin(self: &Arc<Self>, planned: Duration) {
        {
            let mut state = self.state.lock();
            state.begun = Instant::now();
            state.planned = planned;
            state.phase = "";
        }
        let every = if self.terminal {
            REDRAW
        } else {
            PLAIN_LINE_EVERY
        };
        let live = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(every).await;
                let Some(line) = live.line() else { return };
                if live.terminal {
                    live.bar.set_message(line);
                    live.bar.tick();
                } else {
                    say(&line);
                }
            }
        });
    }

    /// Says which phase the run is in.
    pub(super) fn phase(&self, phase: &'static str) {
        self.state.lock().phase = phase;
        if self.terminal {
            self.bar.set_message(self.line().unwrap_or_default());
        }
    }

    /// Tells of a step of a fault.
    pub(super) fn announce(&self, event: &FaultEvent, fault: &str) {
        match event.what {
            FaultPhase::Injecting | FaultPhase::Installed | FaultPhase::Healing => self
                .state
                .lock()
                .faults
                .insert(event.fault, fault.to_owned()),
            _ => self.state.lock().faults.remove(&event.fault),
        };
        let step = match event.what {
            FaultPhase::Injecting | FaultPhase::Healing => return,
            FaultPhase::Installed => "installed",
            FaultPhase::Healed => "healed",
            FaultPhase::Skipped => "skipped",
            FaultPhase::NoEffect => "no effect",
            FaultPhase::Indeterminate => "indeterminate",
        };
        // What proved a pause says the opposite of what is true once it is healed.
        let paused = event.class == FaultClass::Pause && event.what == FaultPhase::Healed;
        let message = if paused { "" } else { event.message.as_str() };
        self.print_timed(&format!("{step:<9} {fault:<26} {message}"));
    }

    /// Tells of a step of a scenario.
    pub(super) fn announce_step(&self, event: &StepEvent) {
        let what = match event.what {
            StepStatus::Begun => return,
            StepStatus::Met => "met",
            StepStatus::Missed => "MISSED",
            StepStatus::Failed => "FAILED",
        };
        let (step, text, message) = (event.step, &event.text, &event.message);
        self.print_timed(&format!("step {step:<3} {what:<6} {text:<40} {message}"));
    }

    /// Tells of a node that ended without having been told to.
    pub(super) fn print_death(&self, death: &Death) {
        let Death { node, status, .. } = death;
        let words = death.last_words().unwrap_or("it said nothing");
        let what = "ended on its own";
        self.print_timed(&format!("DEATH     {node} {what} ({status}): {words}"));
    }

    /// Tells something that stays to be seen.
    pub(super) fn print(&self, line: &str) {
        if self.terminal {
            self.bar.println(printable::block(line));
        } else {
            say(line);
        }
    }

    /// No more lines.
    pub(super) fn end(&self) {
        self.state.lock().ended = true;
        self.bar.finish_and_clear();
    }

    /// A line that stays, after the time of the run.
    fn print_timed(&self, line: &str) {
        let at = self.clock.elapsed().as_secs_f64();
        self.print(&format!("{at:6.1}s  {line}"));
    }

    fn line(&self) -> Option<String> {
        let mut state = self.state.lock();
        if state.ended {
            return None;
        }
        let (now, counts) = (Instant::now(), self.counters.read());
        let (before, last) = state.last;
        let seconds = (now - before).as_secs_f64().max(0.001);
        state.last = (now, counts);
        let rate = |place: usize| {
            #[allow(clippy::cast_precision_loss, reason = "for the eye")]
            let count = (counts[place] - last[place]) as f64;
            count / seconds
        };
        let leader = match self.cluster.leader() {
            Some((node, term)) => format!(" │ n{} leads term {term}", node + 1),
            None if self.cluster.names_leaders() => " │ no leader".to_owned(),
            None => String::new(),
        };
        let faults: Vec<&str> = state.faults.values().map(String::as_str).collect();
        let doing = match (state.phase, faults.is_empty()) {
            ("", true) => "no fault".to_owned(),
            ("", false) => faults.join(" · "),
            (phase, _) => phase.to_owned(),
        };
        let (begun, planned) = (state.begun.elapsed(), state.planned);
        let of = if begun <= planned {
            format!(" │ {} of {} s", begun.as_secs(), planned.as_secs())
        } else {
            String::new()
        };
        Some(format!(
            "{:6.1}s{of} │ ok {:.0} fail {:.0} info {:.0} /s{leader} │ {doing}",
            self.clock.elapsed().as_secs_f64(),
            rate(0),
            rate(1),
            rate(2),
        ))
    }
}
