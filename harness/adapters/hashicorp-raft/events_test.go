//go:build !noordeal

package ordeal

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

func TestBootstrapIsReportedBeforeAndAfterTheStart(t *testing.T) {
	newTestNode(t, "a").bootstrap("b", "a").start().expect(
		"start version:1,reconfigures:on_append,term:1,snapshot:{index:0,log_term:0},from:1,entries:[{log_term:1,voters:[a,b]}]",
		"members voters:[a,b]",
	)

	n := newTestNode(t, "a").start().skip()
	n.must(n.BootstrapCluster(votersNamed("a", "b")).Error())
	n.expect(
		"save term:1,seq:1",
		"log term:1,from:1,entries:[{log_term:1,voters:[a,b]}]",
		"synced index:1,log_term:1",
		"save term:1,seq:2",
	)
}

func TestFollowerReportsEachStepBeforeItsResponse(t *testing.T) {
	n := newTestNode(t, "a").bootstrap("a", "b", "c").start().skip()

	n.requestVote(2, "b:1")
	n.expect("save term:2,seq:1", "save term:2,vote:b:1,seq:2", "vote term:2,to:b:1,index:1,log_term:1,saved_term:1")
	n.requestVote(2, "c:1")
	n.expect()

	n.send(appendRequest(2, 1, 1, 1))
	n.expect("log term:2,from:2,entries:[{log_term:2}]", "synced index:2,log_term:2", "ack term:2,index:2,saved_term:2")

	request := appendRequest(2, 2, 2, 0)
	request.LeaderCommitIndex = 2
	n.send(request)
	n.waitFor("applied")
	n.expect("commit index:2", "applied index:2,log_term:2")

	n.restart().expectOrder("start version:1,reconfigures:on_append,term:2,vote:b:1,")
}

func TestRepeatedAcknowledgmentsAreReportedOncePerTerm(t *testing.T) {
	n := newFollower(t)

	for round := 0; round < 2; round++ {
		n.heartbeat(2)
		n.send(appendRequest(2, 3, 2, 0))
	}
	n.expect("ack term:2,index:0,saved_term:2")

	n.heartbeat(3)
	n.expect("save term:3,seq:2", "ack term:3,index:0,saved_term:2")
}

func TestConflictingEntriesAreReportedAsATruncation(t *testing.T) {
	n := newFollower(t)

	n.send(appendRequest(3, 2, 2, 1))
	n.expect(
		"save term:3,seq:2",
		"log term:3,from:3,entries:[]",
		"log term:3,from:3,entries:[{log_term:3}]",
		"synced index:3,log_term:3",
		"ack term:3,index:3,saved_term:2",
	)
}

func TestReceivedSnapshotReplacesEntriesThatTheStoreKeeps(t *testing.T) {
	n := newFollower(t)

	n.install(2, 9, "7")
	n.expect(
		"log term:2,snapshot:{index:9,log_term:2,voters:[a,b,c]}",
		"synced index:9,log_term:2",
		"snapshot index:9,log_term:2,voters:[a,b,c]",
		"commit index:9",
		"applied index:9,log_term:2,state:7,restored:true",
		"compact index:2",
		"ack term:2,index:9,saved_term:2",
	)

	n.send(appendRequest(2, 3, 2, 7))
	n.expect("log term:2,from:10,entries:[{log_term:2}]", "synced index:10,log_term:2", "ack term:2,index:10,saved_term:2")

	n.restart().expect(
		"start version:1,reconfigures:on_append,term:2,snapshot:{index:9,log_term:2,voters:[a,b,c]},from:10,entries:[{log_term:2}]",
		"commit index:9",
		"applied index:9,log_term:2,state:7,restored:true",
		"members voters:[a,b,c]",
	)
}

func TestEntriesThatSurviveAConflictingSnapshotAreReported(t *testing.T) {
	n := newFollower(t)

	n.install(3, 2, "7")
	n.expectOrder(
		"log term:3,snapshot:{index:2,log_term:3,",
		"log term:3,from:3,entries:[{log_term:2}]",
		"ack term:3,index:2,",
	)
}

func TestEntriesAfterAMatchingSnapshotAreNotReportedAgain(t *testing.T) {
	n := newFollower(t)

	n.install(2, 2, "7")
	n.waitFor("ack term:2,index:2,")
	if n.events.position("log term:2,from:3,") >= 0 {
		t.Error("an entry that stays in the log is reported again")
	}
}

func TestLeaderReportsItsEvidenceBeforeItsDecisions(t *testing.T) {
	leader, follower := newPair(t)

	for index := 3; index <= ordealStateInterval; index++ {
		leader.must(leader.Apply([]byte("x"), patience).Error())
	}
	leader.must(leader.Snapshot().Error())

	leader.expectOrder("save term:2,vote:a", "leader term:2")
	leader.expectOrder(
		"got_vote term:2,peer:b",
		"leader term:2",
		"log term:2,from:64,",
		"synced index:64,",
		"got_ack term:2,peer:b,index:64",
		"commit index:64,term:2",
		"applied index:64,log_term:2,state:62",
		"snapshot index:64,log_term:2,voters:[a,b],state:62",
		"compact index:63",
	)
	follower.waitFor("applied index:64,log_term:2,state:62")
}

func TestInheritedCommitIndexIsReportedBeforeLeadership(t *testing.T) {
	n := newTestNode(t, "a").bootstrap("a").start()
	request := appendRequest(2, 1, 1, 1)
	request.Entries[0].Type = raft.LogNoop
	request.LeaderCommitIndex = 2
	n.send(request)

	n.campaign()
	n.waitFor("leader")

	n.expectOrder("commit index:2", "leader term:3")
	if n.events.position("commit index:2,term") >= 0 {
		t.Error("the inherited commit index has a term")
	}
}

func TestLeadersMembershipChangeFollowsItsCommitAndEntry(t *testing.T) {
	added := newTestNode(t, "b").start()
	leader := newTestNode(t, "a").bootstrap("a").start()
	leader.transport.Connect("b:1", added.transport.InmemTransport)
	leader.campaign()

	leader.must(leader.AddVoter("b", "b:1", 0, patience).Error())
	leader.waitFor("members voters:[a,b]")

	leader.expectOrder(
		"commit index:2,term:2",
		"log term:2,from:3,entries:[{log_term:2,voters:[a,b]}]",
		"members voters:[a,b]",
	)
}

func TestSenderOfEntriesIsReportedAsTheirTermsLeader(t *testing.T) {
	n := newTestNode(t, "a")
	n.transport.Connect("b:1", newTestNode(t, "b").start().transport.InmemTransport)
	transport := newWrappers(n).wrapTransport(nil)

	for round := 0; round < 2; round++ {
		n.must(transport.AppendEntries("b", "b:1", appendRequest(5, 0, 0, 1), &raft.AppendEntriesResponse{}))
	}
	n.expect("leader term:5", "got_ack term:5,peer:b,index:1")
}

// extendingStore fills in the extensions of the entries that it stores, as a verifier of checksums does.
type extendingStore struct{ raft.LogStore }

func (s extendingStore) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		if entry.Extensions == nil {
			entry.Extensions = []byte("checksum")
		}
	}
	return s.LogStore.StoreLogs(entries)
}

func TestDigestIgnoresWhatTheLeadersStoreFillsIn(t *testing.T) {
	follower := newTestNode(t, "b").start()
	n := newTestNode(t, "a").bootstrap("a", "b")
	n.transport.Connect("b:1", follower.transport.InmemTransport)
	n.adopt(ordealStart(n.file(), "", n.config, n.fsm, extendingStore{n.store}, n.store, n.snapshots, n.transport))
	n.campaign()

	n.must(n.Apply([]byte("x"), patience).Error())
	follower.waitFor("applied index:3,")

	var stored raft.Log
	n.must(follower.store.GetLog(3, &stored))
	if len(stored.Extensions) == 0 {
		t.Fatal("the follower has not received the extensions")
	}

	digest := fmt.Sprintf(`"digest":%d}`, ordealDigest(&stored))
	for _, member := range []*testNode{n, follower} {
		member.events.mutex.Lock()
		count := bytes.Count(member.events.text, []byte(digest))
		member.events.mutex.Unlock()

		if count != 2 {
			t.Errorf("%s has %s in %d events, want `log` and `applied`", member.config.LocalID, digest, count)
		}
	}
}

func TestDigestDependsOnTypeAndData(t *testing.T) {
	digests := map[uint64]bool{}
	for _, entry := range []raft.Log{{}, {Data: []byte("a")}, {Data: []byte("b")}, {Type: raft.LogNoop}} {
		digests[ordealDigest(&entry)] = true
	}

	if len(digests) != 4 {
		t.Errorf("four different entries have the digests %v", digests)
	}
}

// grant plays a library that responds positively to a request, once `meanwhile` has returned.
func grant(m *ordealMember, request, response any, meanwhile func()) {
	rpc := raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}
	exchange := m.intercept(&rpc)
	meanwhile()
	rpc.Respond(response, nil)
	m.respond(exchange)
}

func TestPromiseHasTheTermThatWasSavedWhenItsRequestArrived(t *testing.T) {
	n := newTestNode(t, "a")
	m := newWrappers(n)
	stable := &ordealStable{StableStore: n.store, m: m}
	success := &raft.AppendEntriesResponse{Success: true}

	grant(m, appendRequest(3, 0, 0, 0), success, func() { n.must(stable.setTerm(5)) })
	n.expect("save term:5,seq:1", "ack term:3,index:0,saved_term:0")

	grant(m, appendRequest(3, 0, 0, 0), success, func() {})
	n.expect("ack term:3,index:0,saved_term:5")

	request := &raft.RequestVoteRequest{Term: 4, Candidate: []byte("b:1")}
	grant(m, request, &raft.RequestVoteResponse{Granted: true}, func() {})
	n.expect("vote term:4,to:b:1,index:0,log_term:0,saved_term:5")
}
