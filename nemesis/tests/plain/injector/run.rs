//! The run as a whole: missing, slow and panicking backends, stops and events.

use super::*;

fn statuses(records: &[FaultRecord]) -> Vec<&str> {
    records.iter().map(|it| it.effect.status()).collect()
}

#[test]
fn fault_without_backend_is_skipped() {
    let faults = ["0+9 isolate n1", "1+9 kill n1", "2+9 pause n1"];
    let records = Fixture::default().run_with(&FaultBackends::default(), &faults);
    assert_eq!(statuses(&records), ["skipped"; 3]);
}

#[test]
fn slow_backend_does_not_delay_other_faults() {
    let (fixture, release) = Fixture::with_blocked_kill();
    let records = fixture.run_while(&["0+20 kill n1", "5+20 isolate n2"], || {
        // Release the kill only after the later partition has been injected and healed.
        eventually("the partition is healed", || {
            fixture.has_reached(2, FaultPhase::Healed)
        });
        release.send(()).unwrap();
    });
    assert_eq!(statuses(&records), ["installed"; 2], "{records:?}");
}

#[test]
fn stop_heals_active_faults_and_skips_the_rest() {
    let fixture = Fixture::default();
    let began = Instant::now();
    let faults = [
        "0+* isolate n1",
        "1+* kill n1",
        "2+* pause n2",
        "50000+9 kill n3",
    ];
    let records = fixture.run_while(&faults, || {
        let is_active = |fault| fixture.has_reached(fault, FaultPhase::Installed);
        eventually("three faults are active", || (1..=3).all(is_active));
        fixture.stop.request();
    });
    assert!(began.elapsed() < TIMEOUT, "the run waited for its schedule");
    let statuses = statuses(&records);
    assert_eq!(statuses, ["installed", "installed", "installed", "skipped"]);
    insta::assert_snapshot!(why(&records[3]));
    assert!(records.iter().all(|record| record.healed) && fixture.all_run());
}

#[test]
fn backend_panic_is_indeterminate_and_unhealed() {
    // The channel is closed, so `kill` panics.
    let (fixture, _) = Fixture::with_blocked_kill();
    let records = fixture.run(&["0+20 kill n1", "1+20 pause n2"]);
    assert!(matches!(records[0].effect, Effect::Indeterminate(_)));
    insta::assert_snapshot!(why(&records[0]));
    assert!(!records[0].healed);
    assert!(records[1].effect.is_installed());
}

#[test]
fn event_round_trips_as_one_json_line() {
    let fixture = Fixture::default();
    let _ = fixture.run(&["0+5 one-way n1 -> n2 n3", "10+5 kill n1"]);
    let _ = fixture.run(&["0+5 packets n1 -> n2: loss 5%"]);
    let last = serde_json::to_string(&fixture.events_of(1).pop()).unwrap();
    let proof =
        r#""proof":{"kind":"shaped","edges":{"n1 -> n2":{"packets":2,"effects":{"loss":1}}}}"#;
    assert!(last.contains(proof), "{last}");
    for event in fixture.events.lock().unwrap().iter() {
        let line = serde_json::to_string(event).unwrap();
        assert!(!line.contains('\n'));
        assert_eq!(serde_json::from_str::<FaultEvent>(&line).unwrap(), *event);
    }
    let mut first = fixture.events_of(1).remove(0);
    (first.time_ns, first.message) = (7, "text".to_owned());
    let line = serde_json::to_string(&first).unwrap();
    assert_eq!(
        line,
        concat!(
            r#"{"time_ns":7,"fault":1,"class":"partition","what":"injecting","#,
            r#""nodes":["n1","n2","n3"],"edges":["n1 -> n2","n1 -> n3"],"#,
            r#""message":"text"}"#
        )
    );
}
