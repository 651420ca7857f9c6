//! Finds each node's client port, given that of one node.

/// Returns the port of each node that corresponds to `known`, or `None` if no node listens on
/// `known` or some node has no port. `listening` has the ports of each node in ascending order.
///
/// Authors number the ports of their nodes alike, as in 8081 and 9081, then 8082 and 9082. The
/// corresponding port therefore has the same rank, or else the most digits in common.
pub(crate) fn client_ports(known: u16, listening: &[Vec<u16>]) -> Option<Vec<u16>> {
    let model = listening.iter().find(|ports| ports.contains(&known))?;
    let rank = model.iter().position(|port| *port == known)?;

    let likeness = |port: &u16| {
        let [one, other] = [*port, known].map(|port| format!("{port:05}"));
        let pairs = one.bytes().zip(other.bytes());
        let common = pairs.filter(|(one, other)| one == other).count();
        (common, std::cmp::Reverse(port.abs_diff(known)))
    };
    let corresponding = |ports: &Vec<u16>| {
        if ports.len() == model.len() && !ports.contains(&known) {
            Some(ports[rank])
        } else {
            ports.iter().copied().max_by_key(likeness)
        }
    };
    listening.iter().map(corresponding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corresponding_port_has_the_same_rank_or_similar_digits() {
        let ranked = [vec![7001, 7002], vec![7003, 7004]];
        assert_eq!(client_ports(7004, &ranked).unwrap(), [7002, 7004]);
        let uneven = [vec![6060, 12379, 12380], vec![22379, 22380]];
        assert_eq!(client_ports(12380, &uneven).unwrap(), [12380, 22380]);
        let shared = [vec![80, 90], vec![70, 80]];
        assert_eq!(client_ports(80, &shared).unwrap(), [80, 80]);
    }

    #[test]
    fn every_node_needs_a_port_and_one_the_known_port() {
        assert_eq!(client_ports(80, &[vec![81], vec![82]]), None);
        assert_eq!(client_ports(80, &[vec![80], vec![]]), None);
    }
}
