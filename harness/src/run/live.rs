//! The live log, which shows the progress of a run on stderr.
//!
//! Each episode and each crash gets a permanent line, and so does each fault of a detailed log. On
//! a terminal, a progress bar with a status line is redrawn below them. Elsewhere, a detailed log
//! prints the status every few seconds.

use super::cluster_view::ClusterView;
use super::progress::{Progress, Update, episode_line, event_line, status_bar, timestamped};
use super::recorder::Counters;
use super::revival::Reason;
use crate::finding::facts::NodeOutput;
use crate::output::console::{self, print_error_line};
use crate::output::node_names::NodeNames;
use crate::output::printable;
use crate::plan::{Measurement, Plan};
use crate::time::clock::{RunClock, millis};
use indicatif::ProgressBar;
use ordeal_checker::render::counted;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{EpisodeRecord, Halt};
use ordeal_nemesis::internal::{FaultKind, FaultUpdate};
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);
/// The remaining time from which a run suggests several clusters.
const LONG_RUN: Duration = Duration::from_secs(90);
/// The phase before the workers start.
const STARTING: &str = "starting";

/// The live log of one run.
pub(super) struct Live {
    /// The clock of the history, so that times in the log match those in the run's files.
    clock: RunClock,
    progress: Arc<Progress>,
    counters: Arc<Counters>,
    cluster: Arc<ClusterView>,
    bar: ProgressBar,
    terminal: bool,
    /// Whether each fault, and each exit that a fault explains, gets its own lines.
    pub(super) is_detailed: bool,
    /// Whether the faults get brief lines in any case, because there are no episodes.
    pub(super) lists_faults: bool,
    /// Whether the run could use several clusters, and has yet to mention that.
    pub(super) may_suggest_jobs: AtomicBool,
    /// The translation from `n1`, `n2` and so on to the names under which nodes are shown.
    pub(super) names: Mutex<NodeNames>,
    state: Mutex<LiveState>,
}

struct LiveState {
    /// The notation of each active fault, by id.
    faults: BTreeMap<u32, String>,
    start: Instant,
    /// The time for which the workers will run, or zero if progress is measured in episodes.
    planned: Duration,
    /// The name of the current phase. It is empty while the workers run.
    phase: &'static str,
    /// The theme of the episode in progress.
    episode: Option<String>,
    /// Whether the status line has been removed for good.
    ended: bool,
    has_shown_violation: bool,
    /// The time of the previous status line, and the `ok`, `fail` and `info` counts at that time.
    last: (Instant, [u64; 3]),
}

impl Live {
    pub(super) fn new(
        clock: RunClock,
        progress: Arc<Progress>,
        counters: Arc<Counters>,
        cluster: Arc<ClusterView>,
    ) -> Self {
        let now = Instant::now();
        let state = LiveState {
            faults: BTreeMap::new(),
            start: now,
            planned: Duration::ZERO,
            phase: STARTING,
            episode: None,
            ended: false,
            has_shown_violation: false,
            last: (now, [0; 3]),
        };
        Live {
            clock,
            progress,
            counters,
            cluster,
            bar: status_bar(),
            terminal: console::is_terminal(),
            is_detailed: true,
            lists_faults: true,
            may_suggest_jobs: AtomicBool::new(false),
            names: Mutex::default(),
            state: Mutex::new(state),
        }
    }

    /// Starts showing the status line. The workers will run for the `planned` time or, if that is
    /// zero, for a number of `episodes`.
    pub(super) fn begin(self: &Arc<Self>, planned: Duration, episodes: usize) {
        self.bar.set_length(match millis(planned) {
            // A bar of length 0 would be drawn as full.
            0 => episodes.max(1) as u64,
            planned_ms => planned_ms,
        });
        {
            let mut state = self.state.lock();
            state.start = Instant::now();
            state.planned = planned;
            state.phase = "";
        }
        self.progress.set_status_line(self.terminal);
        self.progress.set_activity("the end of the warm-up");

        let interval = if self.terminal {
            REDRAW_INTERVAL
        } else {
            PLAIN_INTERVAL
        };
        let live = self.clone();
        let start = Instant::now();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(interval).await;
                let Some(line) = live.line() else { return };
                if live.terminal {
                    live.bar.set_message(line);
                    if !planned.is_zero() {
                        live.bar.set_position(millis(start.elapsed()));
                    }
                } else if live.is_detailed {
                    print_error_line(&line);
                    live.progress.note_line();
                }
            }
        });
    }

    /// Sets the phase that the status line shows instead of the active faults.
    pub(super) fn phase(&self, phase: &'static str) {
        self.state.lock().phase = phase;
        self.progress.set_activity(phase);
        if self.terminal {
            self.bar.set_message(self.line().unwrap_or_default());
        }
    }

    /// Sets the step or the wait that is shown if the run is silent for long.
    pub(super) fn set_activity(&self, activity: impl Display) {
        let mut text = match &self.state.lock().episode {
            Some(theme) => format!("{activity}, in {theme}"),
            None => activity.to_string(),
        };
        let faults = self.active_faults();
        if !faults.is_empty() {
            text += &format!("; active: {}", faults.join(" · "));
        }
        self.progress.set_activity(self.names.lock().rename(&text));
    }

    pub(super) fn begin_episode(&self, theme: &str) {
        self.state.lock().episode = Some(theme.to_owned());
    }

    /// Logs a change in the state of a fault. `fault` is its notation.
    pub(super) fn announce(&self, event: &FaultUpdate, fault: &str) {
        use FaultPhase::{Healing, Injecting, Installed};

        let mut state = self.state.lock();
        if matches!(event.what, Injecting | Installed | Healing) {
            state.faults.insert(event.fault, fault.to_owned());
        } else {
            state.faults.remove(&event.fault);
        }
        drop(state);

        if (self.is_detailed || self.lists_faults)
            && let Some(line) = fault_line(event, fault, self.is_detailed)
        {
            self.print(line);
        }
    }

    /// Returns the notation of each active fault.
    pub(super) fn active_faults(&self) -> Vec<String> {
        self.state.lock().faults.values().cloned().collect()
    }

    /// Logs the run's first violation, unless that has been done.
    pub(super) fn announce_violation(&self, violation: &str) {
        let is_shown = std::mem::replace(&mut self.state.lock().has_shown_violation, true);
        if !is_shown {
            self.log("VIOLATION", violation);
        }
    }

    /// Logs the settings that `plan` has derived from `measurement`.
    pub(super) fn announce_pace(&self, measurement: Measurement, plan: &Plan) {
        let measured = format!(
            "measured {} operations/s at {} ms",
            measurement.throughput,
            millis(measurement.latency)
        );
        let clients = &plan.clients;
        let derived = format!(
            "{} workers, rate {}, timeout {}",
            plan.clients.worker_count(),
            clients.rate,
            clients.op_timeout
        );
        self.log("pace", format!("{measured}: {derived}"));
    }

    /// Logs the end of a scenario step.
    pub(super) fn announce_step(&self, event: &StepEvent) {
        if let Some(line) = step_line(event) {
            self.print(line);
        }
    }

    /// Logs the end of one of the plan's `count` episodes.
    pub(super) fn announce_episode(
        &self,
        record: &EpisodeRecord,
        count: usize,
        time_left: Duration,
    ) {
        let number = record.number;
        let theme = match &record.shard {
            Some(shard) => format!("{} in group {shard}", record.theme),
            None => record.theme.clone(),
        };
        let rounds = &record.rounds;
        let faults = counted(
            rounds.iter().map(|round| round.faults.len()).sum::<usize>(),
            "fault",
        );

        let result = match record.halt {
            Some(Halt::Stopped | Halt::Silent) => "stopped",
            Some(Halt::Abandoned) => "stopped at an outage",
            Some(Halt::Unhealed) => "a fault was not healed",
            Some(Halt::Unrecovered) => "the cluster did not recover",
            None if record.outage.is_some() => "ended by an outage",
            None => "recovered",
        };

        let mut state = self.state.lock();
        state.episode = None;
        let has_open_end = state.planned.is_zero();
        drop(state);
        if has_open_end {
            self.bar.inc(1);
        }

        let rounds = counted(rounds.len(), "round");
        let summary = format!("{theme}, {rounds}, {faults}: {result}");
        let seconds_left = Some(time_left.as_secs())
            .filter(|seconds| *seconds > 0 && has_open_end && record.halt.is_none());
        if self.progress.is_relayed() {
            return self.progress.relay(&Update::Episode {
                summary,
                seconds_left,
            });
        }
        self.print(episode_line(number, count, &summary, seconds_left));

        if time_left >= LONG_RUN && self.may_suggest_jobs.swap(false, Relaxed) {
            let hint = "`--jobs auto` finishes sooner, by sharing the episodes among clusters";
            self.log("hint", hint);
        }
    }

    /// Logs the exit of a node, which `is_crash` unless a fault may excuse it.
    pub(super) fn print_death(&self, death: &UnexpectedExit, is_crash: bool) {
        self.names
            .lock()
            .quote(death.exit_message().unwrap_or_default());
        if is_crash || self.is_detailed || self.lists_faults {
            // The error of a failed start quotes the output itself.
            let has_started = self.state.lock().phase != STARTING;
            self.print(death_line(death, is_crash, has_started));
        }
    }

    /// Shows that `node` is restarted after it exited.
    pub(super) fn announce_revival(&self, node: Node, reason: Reason) {
        let message = match reason {
            Reason::KnownCrash => format!("the crash of {node} is a known finding"),
            Reason::Requested => format!("{node} exited after a line that matches logs.restart"),
        };
        self.log("restart", message);
    }

    /// Shows a line of the output of `node`.
    pub(super) fn print_output(&self, node: Node, line: &str) {
        let name = self.names.lock().of(node);
        self.print_verbatim(&event_line(&name, line));
    }

    /// Logs any other event, such as a warning.
    pub(super) fn log(&self, label: &str, message: impl Display) {
        self.print(event_line(label, message));
    }

    /// Warns that `nodes` get a restart because a heal has stepped their clock back.
    pub(super) fn announce_stepped_back(&self, nodes: &[Node]) {
        for node in nodes {
            let reason = "the heal stepped its clock back, which delays its deadlines";
            self.log(
                "warning",
                format!("no recovery; restarting {node}: {reason}"),
            );
        }
    }

    /// Removes the status line and stops updating it.
    pub(super) fn end(&self) {
        self.state.lock().ended = true;
        self.bar.finish_and_clear();
        self.progress.set_status_line(false);
    }

    /// Prints a permanent line.
    fn print(&self, line: impl Display) {
        let line = self.names.lock().rename(&line.to_string());
        self.print_verbatim(&line);
    }

    fn print_verbatim(&self, line: &str) {
        if self.progress.is_relayed() {
            return self.progress.relay(&Update::Line(line.to_owned()));
        }

        self.progress.note_line();
        let line = timestamped(self.clock.elapsed(), line);
        if self.terminal && !self.bar.is_finished() {
            self.bar.println(printable::log(&line));
        } else {
            print_error_line(line);
        }
    }

    /// Returns the status line, or `None` after [`Live::end`]. Its rates cover the time since the
    /// previous call.
    fn line(&self) -> Option<String> {
        let mut state = self.state.lock();
        if state.ended {
            return None;
        }

        let now = Instant::now();
        let counts = self.counters.read();
        let (before, last) = std::mem::replace(&mut state.last, (now, counts));
        let seconds = (now - before).as_secs_f64().max(0.001);
        #[allow(clippy::cast_precision_loss, reason = "the rates are for display only")]
        let rates = [0, 1, 2].map(|index| (counts[index] - last[index]) as f64 / seconds);

        let status = Status {
            remaining: state.planned.checked_sub(state.start.elapsed()),
            rates,
            leader: self
                .cluster
                .leader()
                .filter(|_| self.cluster.reports_leader()),
            reports_leader: self.cluster.reports_leader(),
            phase: state.phase,
            faults: state.faults.values().map(String::as_str).collect(),
        };
        let line = timestamped(self.clock.elapsed(), event_line("status", status));
        Some(self.names.lock().rename(&line))
    }
}

/// The contents of the status line.
struct Status<'a> {
    /// The time until the workers stop, or `None` once it has passed.
    remaining: Option<Duration>,
    /// The `ok`, `fail` and `info` completions per second.
    rates: [f64; 3],
    /// The zero-based index and the term of the leader.
    leader: Option<(usize, u64)>,
    reports_leader: bool,
    /// The name of the current phase. It is empty while the workers run.
    phase: &'a str,
    faults: Vec<&'a str>,
}

impl Display for Status<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(remaining) = self.remaining {
            write!(f, "{:.0} s left │ ", remaining.as_secs_f64())?;
        }
        let [ok, fail, info] = self.rates;
        write!(f, "{ok:.0} ok/s, {fail:.0} fail/s, {info:.0} info/s │ ")?;
        match self.leader {
            // A target without terms reports 0.
            Some((index, 0)) => write!(f, "leader n{} │ ", index + 1)?,
            Some((index, term)) => write!(f, "leader n{} (term {term}) │ ", index + 1)?,
            None if self.reports_leader => f.write_str("no leader │ ")?,
            None => {}
        }
        match self.phase {
            "" if self.faults.is_empty() => f.write_str("no active faults"),
            "" => f.write_str(&self.faults.join(" · ")),
            phase => f.write_str(phase),
        }
    }
}

/// Returns the line for a fault event, or `None` if the event only starts an injection or a heal.
fn fault_line(event: &FaultUpdate, fault: &str, is_detailed: bool) -> Option<String> {
    let label = match event.what {
        FaultPhase::Injecting | FaultPhase::Healing => return None,
        FaultPhase::Installed => "injected",
        FaultPhase::Healed => "healed",
        FaultPhase::Skipped => "skipped",
        FaultPhase::NoEffect => "no effect",
        FaultPhase::Indeterminate => "unknown",
    };

    // The evidence for a pause states that the process is stopped, which is false after the heal.
    let is_resumed = event.class == FaultKind::Pause && event.what == FaultPhase::Healed;
    let is_routine = matches!(event.what, FaultPhase::Installed | FaultPhase::Healed);
    let evidence = if is_resumed || (is_routine && !is_detailed) {
        ""
    } else {
        &event.message
    };
    Some(event_line(label, format!("{fault:<26}  {evidence}")))
}

/// Returns the line for a step event, or `None` if the event starts a step.
fn step_line(event: &StepEvent) -> Option<String> {
    let status = match event.what {
        StepStatus::Begun => return None,
        StepStatus::Met => "ok",
        StepStatus::Missed => "MISSED",
        StepStatus::Failed => "FAILED",
    };
    let message = format!("{status:<6} {:<36}  {}", event.text, event.message);
    Some(event_line(&format!("step {}", event.step), message))
}

fn death_line(death: &UnexpectedExit, is_crash: bool, quotes_output: bool) -> String {
    let node = death.node;
    let status = &death.status;
    let output = if quotes_output {
        format!("; {}", NodeOutput::from(death))
    } else {
        String::new()
    };
    let (label, how) = if is_crash {
        ("CRASH", "unexpectedly")
    } else {
        ("exit", "under a fault")
    };
    event_line(label, format!("{node} exited {how} ({status}){output}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::json;

    #[test]
    fn event_lines() {
        let mut lines = Vec::new();
        for (class, fault, what) in [
            (FaultKind::Partition, "isolate n2", FaultPhase::Injecting),
            (FaultKind::Partition, "isolate n2", FaultPhase::Installed),
            (FaultKind::Partition, "isolate n2", FaultPhase::Healed),
            (FaultKind::Pause, "pause n1", FaultPhase::Healed),
            (FaultKind::Kill, "kill leader", FaultPhase::Skipped),
            (FaultKind::Admin, "campaign n3", FaultPhase::NoEffect),
            (FaultKind::Kill, "kill n1", FaultPhase::Indeterminate),
        ] {
            let event = parse(json!({
                "time_ns": 0, "fault": 1, "class": class, "what": what, "message": "EVIDENCE",
            }));
            lines.extend(fault_line(&event, fault, true));
        }
        for what in ["begun", "met", "missed", "failed"] {
            lines.extend(step_line(&parse(json!({
                "time_ns": 0, "step": 3, "what": what, "text": "expect leader",
                "message": "OBSERVATION",
            }))));
        }
        let death = UnexpectedExit {
            node: Node(2),
            pid: 7,
            status: "exit status: 2".into(),
            panic: Some("panic: the log is corrupt".into()),
            log_tail: vec!["\t/src/main.go:8 +0x1d".into()],
        };
        lines.extend([true, false].map(|is_crash| death_line(&death, is_crash, true)));
        assert!(!death_line(&death, true, false).contains("corrupt"));
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn status_lines() {
        let line = |remaining: Option<u64>, leader, reports_leader, phase, faults: &[&str]| {
            let status = Status {
                remaining: remaining.map(Duration::from_secs),
                rates: [212.4, 3.0, 0.6],
                leader,
                reports_leader,
                phase,
                faults: faults.to_vec(),
            };
            status.to_string()
        };
        let lines = [
            line(Some(25), Some((2, 4)), true, "", &[]),
            line(Some(20), None, true, "", &["isolate n2", "pause n1"]),
            line(None, Some((0, 0)), true, "recovery", &[]),
            line(None, None, false, "final reads", &[]),
        ];
        insta::assert_snapshot!(lines.join("\n"));
    }
}
