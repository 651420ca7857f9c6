//! The participants of a steered election, and its state according to their statuses.

use std::collections::BTreeSet;

use crate::{
    engine::{
        cluster::Cluster,
        outcome::{Break, StepResult},
        resolver::Resolver,
        testbed::Testbed,
    },
    node::{Edge, Node},
    step::{Goal, Template},
    text::spaced,
};

/// The role that each node of a group has in a steered election.
pub(in crate::engine) struct Ballot {
    /// Whether the step ends when the votes are requested (`campaign`) or won (`elect`).
    pub(super) goal: Goal,
    pub(super) candidate: Node,
    pub(super) voters: Vec<Node>,
    /// The other nodes of the group, which receive no message of this election.
    pub(super) bystanders: Vec<Node>,
}

impl Ballot {
    /// Resolves the nodes of a `campaign` or `elect` step. Without `voters`, all other nodes of the
    /// candidate's group vote.
    pub(in crate::engine) fn resolve(
        goal: Goal,
        candidate: &Template,
        voters: Option<&Template>,
        testbed: &mut Testbed<'_>,
        resolver: &mut Resolver<'_>,
    ) -> StepResult<Self> {
        let candidates = resolver.nodes(testbed, candidate)?;
        let [candidate] = candidates[..] else {
            let nodes = spaced(candidates);
            return Err(Break::Missed(format!(
                "an election has one candidate, got {nodes}"
            )));
        };

        let topology = &testbed.model().topology;
        let mut others = topology.members(Some(&topology.role_of(candidate).group));
        others.retain(|node| *node != candidate);

        let named = match voters {
            Some(voters) => resolver.nodes(testbed, voters)?,
            None => others.clone(),
        };
        let (voters, bystanders): (Vec<_>, _) =
            others.iter().partition(|node| named.contains(node));
        if voters.is_empty() {
            return Err(Break::Missed(format!(
                "{candidate} needs another node of its group as a voter"
            )));
        }

        Ok(Self {
            goal,
            candidate,
            voters,
            bystanders,
        })
    }

    /// Returns all nodes of the replication group: the candidate, the voters and the bystanders.
    pub(super) fn group(&self) -> BTreeSet<Node> {
        let others = self.voters.iter().chain(&self.bystanders);
        others.copied().chain([self.candidate]).collect()
    }

    /// Returns all edges between the nodes of the group.
    pub(super) fn group_edges(&self) -> BTreeSet<Edge> {
        let group = self.group();
        let mut edges = BTreeSet::new();
        for from in &group {
            let others = group.iter().filter(|to| *to != from);
            edges.extend(others.map(|to| Edge::new(*from, *to)));
        }
        edges
    }

    /// Returns the edges from the candidate to its voters.
    pub(super) fn request_edges(&self) -> BTreeSet<Edge> {
        let voters = self.voters.iter();
        voters
            .map(|voter| Edge::new(self.candidate, *voter))
            .collect()
    }

    /// Returns the edges from the voters to the candidate.
    pub(super) fn reply_edges(&self) -> BTreeSet<Edge> {
        let requests = self.request_edges().into_iter();
        requests.map(Edge::reversed).collect()
    }

    /// Returns the edges between the candidate and its voters, in both directions.
    pub(super) fn exchange_edges(&self) -> BTreeSet<Edge> {
        &self.request_edges() | &self.reply_edges()
    }

    /// Returns the state of the election according to the latest statuses, which may be old.
    pub(super) fn last_state(&self, cluster: &dyn Cluster) -> ElectionState {
        let observed = cluster.observe_with_status();
        let term_of = |node: &Node| observed.of(*node).map_or(0, |state| state.term);
        let leads = |node: &Node| observed.leaders.contains(node);
        ElectionState {
            term: term_of(&self.candidate),
            voter_term: self.voters.iter().map(term_of).max().unwrap_or(0),
            claims_to_lead: leads(&self.candidate),
            has_leading_voter: self.voters.iter().any(leads),
        }
    }

    /// Returns the state of the election according to new statuses.
    pub(super) fn poll_state(&self, testbed: &mut Testbed<'_>) -> StepResult<ElectionState> {
        let limit = testbed.limits().election_timeout;
        testbed.poller.refresh_statuses(limit)?;
        Ok(self.last_state(testbed.cluster()))
    }

    /// Returns true if a voter reports a longer log than the candidate.
    pub(super) fn is_candidate_behind(&self, cluster: &dyn Cluster) -> bool {
        let voters = self.voters.iter();
        let longest = voters.filter_map(|voter| cluster.log_index(*voter)).max();
        let own = cluster.log_index(self.candidate);
        own.is_some() && own < longest
    }
}

/// The state of an election at one moment. A term is 0 if the nodes report none.
#[derive(Debug, Clone, Copy)]
pub(super) struct ElectionState {
    /// The candidate's term.
    pub(super) term: u64,
    /// The highest term of a voter.
    pub(super) voter_term: u64,
    /// Whether the candidate claims leadership.
    pub(super) claims_to_lead: bool,
    /// Whether a voter claims leadership.
    pub(super) has_leading_voter: bool,
}

impl ElectionState {
    /// Returns true if the candidate claims leadership, and no voter has moved to a later term.
    pub(super) fn has_won(self) -> bool {
        self.claims_to_lead && !self.has_stale_term()
    }

    pub(super) fn reports_terms(self) -> bool {
        self.term > 0
    }

    /// Returns true if the candidate has a higher term than all of its voters.
    pub(super) fn has_newer_term(self) -> bool {
        self.voter_term > 0 && self.term > self.voter_term
    }

    /// Returns true if a voter has a higher term than the candidate.
    pub(super) fn has_stale_term(self) -> bool {
        self.reports_terms() && self.voter_term > self.term
    }
}
