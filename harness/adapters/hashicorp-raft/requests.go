//go:build !noordeal

package ordeal

import "github.com/hashicorp/raft"

func (t ordealTransport) Consumer() <-chan raft.RPC { return t.requests }

// SetHeartbeatHandler also marks the end of recovery: it is NewRaft's last call before its threads begin.
func (t ordealTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	m := t.m
	m.recovered.set(1)

	t.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		<-m.started
		exchange := m.intercept(&rpc)
		handle(rpc)
		if len(exchange.response) > 0 { // A node that has shut down does not respond.
			m.respond(exchange)
		}
	})
}

// relayRequests passes requests to the library. It waits for no response, except to a snapshot.
func (m *ordealMember) relayRequests(library chan<- raft.RPC) {
	incoming := m.transport.Consumer()
	for {
		var rpc raft.RPC
		select {
		case rpc = <-incoming:
		case <-m.stopped:
			return
		}

		exchange := m.intercept(&rpc)
		select {
		case library <- rpc:
		case <-m.stopped:
			return
		}

		// No other request may change the log while it is compared with the snapshot.
		if _, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
			result := <-exchange.response
			m.reportStaleEntries()
			exchange.response <- result
		}
		go m.respond(exchange)
	}
}

// ordealExchange is a request whose response must be reported before it leaves.
type ordealExchange struct {
	request   any
	savedTerm uint64 // when the request arrived
	response  chan raft.RPCResponse
	sender    chan<- raft.RPCResponse
}

// intercept redirects the response to `rpc`.
func (m *ordealMember) intercept(rpc *raft.RPC) ordealExchange {
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		m.toldCommitted.raise(request.LeaderCommitIndex)
	case *raft.InstallSnapshotRequest:
		m.installs.add(1)
	}

	exchange := ordealExchange{rpc.Command, m.currentSavedTerm(), make(chan raft.RPCResponse, 1), rpc.RespChan}
	rpc.RespChan = exchange.response
	return exchange
}

// respond waits for the library's response, reports the promise in it, and passes it to the sender.
func (m *ordealMember) respond(exchange ordealExchange) {
	result := <-exchange.response

	switch request := exchange.request.(type) {
	case *raft.AppendEntriesRequest:
		if response, ok := result.Response.(*raft.AppendEntriesResponse); ok && response.Success {
			m.reportAck(ordealAck{request.Term, ordealLastIndex(request)}, exchange.savedTerm)
		}
	case *raft.InstallSnapshotRequest:
		m.installs.add(-1)
		if response, ok := result.Response.(*raft.InstallSnapshotResponse); ok && response.Success {
			m.reportAck(ordealAck{request.Term, request.LastLogIndex}, exchange.savedTerm)
		}
	case *raft.RequestVoteRequest:
		if response, ok := result.Response.(*raft.RequestVoteResponse); ok && response.Granted {
			m.reportVote(request, exchange.savedTerm)
		}
	}

	exchange.sender <- result
}

func (m *ordealMember) reportVote(request *raft.RequestVoteRequest, savedTerm uint64) {
	m.mutex.Lock()
	inDoubt := m.ballot.inDoubt
	m.mutex.Unlock()
	if inDoubt {
		m.reportSave(m.numberSave(func(*ordealBallot) {}))
	}

	line := m.event("vote").number("term", request.Term).text("to", m.candidateName(request.Candidate))
	m.report(line.position(request.LastLogIndex, request.LastLogTerm).number("saved_term", savedTerm))
}
