//! Selects the network backend from the user's preference and the probe results.

use super::{Row, iptables::NETEM};
use crate::network::{Backend, BackendPreference, Choice};

/// Selects the backend. `kernel` holds the iptables and tc probe results for the planned faults,
/// and is empty if the plan has no network faults.
pub(super) fn decide(preference: BackendPreference, kernel: &[Row]) -> Choice {
    let missing = kernel.iter().find(|row| !row.is_available());
    let effect;
    // The run header prints the reason. `ordeal doctor` prints the details and the remedy.
    let (backend, why) = match (preference, missing) {
        (BackendPreference::Switch, _) => (Backend::Switch, "as requested"),
        (BackendPreference::Iptables, _) => (Backend::Iptables, "as requested"),
        _ if kernel.is_empty() => (Backend::Switch, "no network faults are planned"),
        (_, None) => (Backend::Iptables, "supports all planned faults"),
        (_, Some(row)) if row.effects.is_empty() => (Backend::Switch, "iptables is unavailable"),
        (_, Some(row)) if row.mechanism == NETEM => (Backend::Switch, "netem is unavailable"),
        (_, Some(row)) => {
            effect = format!("iptables cannot inject {}", row.subject());
            (Backend::Switch, effect.as_str())
        }
    };
    let why = why.to_owned();
    Choice { backend, why }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{FaultClass, PacketEffect};

    fn row(effects: &[PacketEffect], result: Result<&str, &str>) -> Row {
        Row {
            fault: match effects {
                [] => FaultClass::Partition,
                _ => FaultClass::Packet,
            },
            backend: Some(Backend::Iptables),
            effects: effects.to_vec(),
            mechanism: "some",
            probe: "try it".to_owned(),
            result: result.map(str::to_owned).map_err(str::to_owned),
        }
    }

    #[test]
    fn auto_selects_iptables_only_if_all_probes_pass() {
        let partition = row(&[], Ok("dropped"));
        let loss = row(&[PacketEffect::Loss], Ok("lost"));
        let effects = [PacketEffect::Delay, PacketEffect::Corrupt];
        let no_netem = Row {
            mechanism: NETEM,
            ..row(&effects, Err("no netem\nload the module"))
        };
        let no_tee = row(&[PacketEffect::Duplicate], Err("no TEE"));
        let no_iptables = row(&[], Err("no iptables-restore"));
        assert_eq!(no_netem.reason(), Some("no netem"));
        assert_eq!(no_netem.remedy(), Some("load the module"));
        assert_eq!((loss.reason(), no_iptables.remedy()), (None, None));

        use BackendPreference::{Auto, Iptables, Switch};
        let both = vec![partition.clone(), no_netem];
        let cases = [
            (Auto, vec![partition, loss], Backend::Iptables),
            (Auto, both.clone(), Backend::Switch),
            (Auto, vec![no_iptables], Backend::Switch),
            (Auto, vec![no_tee], Backend::Switch),
            (Auto, vec![], Backend::Switch),
            // An explicit preference is honored. The unavailable row then rejects the plan.
            (Iptables, both, Backend::Iptables),
            (Iptables, vec![], Backend::Iptables),
            (Switch, vec![], Backend::Switch),
        ];
        let lines = cases.map(|(preference, rows, backend)| {
            let choice = decide(preference, &rows);
            assert_eq!(choice.backend, backend, "{preference}: {rows:?}");
            let available: Vec<bool> = rows.iter().map(Row::is_available).collect();
            format!("{preference} {available:?} => {choice}")
        });
        insta::assert_snapshot!(lines.join("\n"));
    }
}
