package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// memberChangeTimeout ends the wait for a change that the library has dropped, as it does while another is pending.
const memberChangeTimeout = 3 * time.Second

// replaceVoters makes exactly `voters` the voters, in one change.
func (s *server) replaceVoters(ctx context.Context, voters []member) error {
	current := s.currentView().members.Voters
	var wanted []uint64
	var steps []raftpb.ConfChangeSingle

	for _, voter := range voters {
		wanted = append(wanted, voter.ID)
		if !contains(current, voter.ID) {
			steps = append(steps, raftpb.ConfChangeSingle{Type: raftpb.ConfChangeAddNode, NodeID: voter.ID})
		}
	}
	for _, id := range current {
		if !contains(wanted, id) {
			steps = append(steps, raftpb.ConfChangeSingle{Type: raftpb.ConfChangeRemoveNode, NodeID: id})
		}
	}

	if len(steps) == 0 {
		return rejected{fmt.Errorf("the voters are already %v; name others", current)}
	}
	return s.changeMembers(ctx, steps...)
}

// changeMembers proposes a change, and waits until it is complete.
func (s *server) changeMembers(ctx context.Context, steps ...raftpb.ConfChangeSingle) error {
	if current := s.currentView(); current.leader != s.id || isJoint(current.members) {
		return rejected{errors.New("this node is not the leader, or is changing members; try again at the leader")}
	}
	ctx, cancel := context.WithTimeout(ctx, memberChangeTimeout)
	defer cancel()

	wasCancelled, err := s.submit(ctx, func(id []byte) error {
		var change raftpb.ConfChangeI = raftpb.ConfChange{Type: steps[0].Type, NodeID: steps[0].NodeID, Context: id}
		if len(steps) > 1 || s.prefersJoint && steps[0].Type != raftpb.ConfChangeAddLearnerNode {
			// The automatic transition of version 3.4 can leave twice, which panics.
			change = raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointExplicit, Changes: steps, Context: id}
		}
		return s.node.ProposeConfChange(ctx, change)
	})
	if err != nil {
		return err
	}

	if wasCancelled.(bool) {
		return rejected{fmt.Errorf("%v would demote a voter or leave none; check the members", steps)}
	}
	return s.await(ctx, func(v view) bool { return !isJoint(v.members) })
}

// applyMemberChange applies a committed change, or cancels it on all nodes alike. The caller holds the lock.
func (s *server) applyMemberChange(change raftpb.ConfChangeV2) {
	isCancelled := !isValidChange(s.view.members.Voters, change.Changes)
	if isCancelled {
		for i := range change.Changes {
			change.Changes[i].NodeID = raft.None
		}
	}

	s.view.members = *s.node.ApplyConfChange(change)
	s.answer(decodeRequestID(change.Context), isCancelled)
}

// isValidChange tests that the steps demote no voter, and leave at least one.
func isValidChange(voters []uint64, steps []raftpb.ConfChangeSingle) bool {
	count := len(voters)
	for _, step := range steps {
		isVoter := contains(voters, step.NodeID)
		switch {
		case step.Type == raftpb.ConfChangeAddLearnerNode && isVoter:
			return false
		case step.Type == raftpb.ConfChangeAddNode && !isVoter:
			count++
		case step.Type == raftpb.ConfChangeRemoveNode && isVoter:
			count--
		}
	}
	return count > 0
}

// finishMemberChange makes the leader leave a joint configuration, and hand over once it is removed.
func (s *server) finishMemberChange() {
	members := s.view.members
	if s.view.leader != s.id || len(members.Voters) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), tickInterval)
	defer cancel()

	if isJoint(members) {
		s.node.ProposeConfChange(ctx, raftpb.ConfChangeV2{})
	} else if !contains(members.Voters, s.id) {
		s.node.TransferLeadership(ctx, s.id, s.mostCurrentOf(members.Voters))
	}
}

func (s *server) mostCurrentOf(voters []uint64) uint64 {
	progress := s.node.Status().Progress
	best := voters[0]
	for _, id := range voters {
		if progress[id].Match > progress[best].Match {
			best = id
		}
	}
	return best
}

func (s *server) isVoter(id uint64) bool {
	members := s.currentView().members
	return contains(members.Voters, id) || contains(members.VotersOutgoing, id)
}

func isJoint(members raftpb.ConfState) bool { return len(members.VotersOutgoing) > 0 }

func contains(ids []uint64, id uint64) bool {
	for _, other := range ids {
		if other == id {
			return true
		}
	}
	return false
}
