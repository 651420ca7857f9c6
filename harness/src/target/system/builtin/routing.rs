//! Chooses the node for a request that followers refuse, from what the nodes did most recently.
//!
//! A client stays with its own node for as long as that node serves it. A deposed leader thus keeps
//! some clients while the others move on, which is what reveals its stale reads.

/// What a node did with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    /// It acknowledged a write.
    TookWrite,
    /// It refused a write or a connection, or said that it does not lead.
    RefusedWrite,
    /// It did not answer a write in time.
    StalledWrite,
    /// It said that it leads.
    ClaimedLeadership,
    AnsweredRead,
    MissedRead,
}

/// What the clients of a run know about its leaders.
pub(super) struct Routing {
    nodes: Vec<NodeState>,
    /// The number of observations so far, which serves as their time.
    now: u64,
}

#[derive(Clone, Copy, Default)]
struct NodeState {
    /// The time since which the node seems to lead.
    leads_since: Option<u64>,
    /// The time of the last write that it acknowledged.
    last_write: u64,
    /// Whether its last write timed out. It may be cut off, or just slow.
    is_stalled: bool,
    answers_reads: bool,
}

impl Routing {
    pub(super) fn new(nodes: usize) -> Self {
        Routing {
            nodes: vec![NodeState::default(); nodes],
            now: 0,
        }
    }

    /// Records what the node with the zero-based index `node` did.
    pub(super) fn observe(&mut self, node: usize, observation: Observation) {
        self.now += 1;
        let state = &mut self.nodes[node];
        match observation {
            Observation::TookWrite => {
                state.leads_since.get_or_insert(self.now);
                state.last_write = self.now;
                state.is_stalled = false;
            }
            Observation::ClaimedLeadership => {
                state.leads_since.get_or_insert(self.now);
            }
            Observation::RefusedWrite => {
                state.leads_since = None;
                state.is_stalled = false;
            }
            Observation::StalledWrite => state.is_stalled = true,
            Observation::AnsweredRead => state.answers_reads = true,
            Observation::MissedRead => state.answers_reads = false,
        }
    }

    pub(super) fn leads(&self, node: usize) -> bool {
        self.nodes[node].leads_since.is_some()
    }

    /// Returns the node to which a client of the node `own` sends its next write.
    pub(super) fn for_write(&self, own: usize) -> usize {
        if self.leads(own) && !self.nodes[own].is_stalled {
            return own;
        }
        let leaders = (0..self.nodes.len()).filter(|node| self.leads(*node));
        let preference = |node: &usize| {
            let state = self.nodes[*node];
            (!state.is_stalled, state.leads_since)
        };
        leaders.max_by_key(preference).unwrap_or(own)
    }

    /// Returns the node to which a client of the node `own` sends its next read.
    pub(super) fn for_read(&self, own: usize) -> usize {
        if self.nodes[own].answers_reads {
            own
        } else {
            self.for_write(own)
        }
    }

    /// Returns true if only a write can show whether `node` leads: it may have been elected, or
    /// another node has taken over since its last write.
    pub(super) fn is_in_doubt(&self, node: usize) -> bool {
        let state = self.nodes[node];
        let is_newer = |other: &NodeState| other.leads_since > Some(state.last_write);
        !self.leads(node) || state.is_stalled || self.nodes.iter().any(is_newer)
    }
}

#[cfg(test)]
mod tests {
    use super::Observation::*;
    use super::*;

    fn writes(routing: &Routing) -> [usize; 3] {
        [0, 1, 2].map(|own| routing.for_write(own))
    }

    #[test]
    fn clients_use_their_own_nodes_until_one_leads() {
        let mut routing = Routing::new(3);
        assert_eq!(writes(&routing), [0, 1, 2]);
        routing.observe(1, TookWrite);
        assert_eq!(writes(&routing), [1, 1, 1]);
        assert!(routing.is_in_doubt(0) && !routing.is_in_doubt(1));

        // A slow leader keeps its clients.
        routing.observe(1, StalledWrite);
        assert_eq!(writes(&routing), [1, 1, 1]);
        routing.observe(1, RefusedWrite);
        assert_eq!(writes(&routing), [0, 1, 2]);
    }

    #[test]
    fn deposed_leader_keeps_its_clients_while_it_serves_them() {
        let mut routing = Routing::new(3);
        routing.observe(0, TookWrite);
        routing.observe(0, AnsweredRead);
        routing.observe(2, TookWrite);
        assert_eq!(writes(&routing), [0, 2, 2]);
        assert!(routing.is_in_doubt(0));

        routing.observe(0, StalledWrite);
        assert_eq!(writes(&routing), [2, 2, 2]);
        assert_eq!([0, 1].map(|own| routing.for_read(own)), [0, 2]);
        routing.observe(0, MissedRead);
        assert_eq!(routing.for_read(0), 2);
    }
}
