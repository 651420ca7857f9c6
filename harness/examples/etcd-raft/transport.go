package main

import (
	"bufio"
	"context"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

const (
	networkTimeout = time.Second
	queueLength    = 256
	tcpUserTimeout = 18 // Linux's TCP_USER_TIMEOUT
)

// transport carries messages over one TCP connection per direction. It may drop them, but never repeats one.
type transport struct {
	node    raft.Node
	isVoter func(id uint64) bool
	queues  map[uint64]chan raftpb.Message

	stepping      sync.RWMutex
	leaderHeardAt atomic.Int64 // nanoseconds after `startedAt`
	startedAt     time.Time
}

func startTransport(node raft.Node, listener net.Listener, addrs map[uint64]string, isVoter func(uint64) bool) *transport {
	t := &transport{node: node, isVoter: isVoter, queues: map[uint64]chan raftpb.Message{}, startedAt: time.Now()}
	for id, addr := range addrs {
		t.queues[id] = make(chan raftpb.Message, queueLength)
		go t.deliver(addr, t.queues[id])
	}

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				log.Fatal(err)
			}
			go t.receive(conn)
		}
	}()
	return t
}

func (t *transport) send(messages []raftpb.Message) {
	for _, m := range messages {
		t.noteLeader(m)
		select {
		case t.queues[m.To] <- m:
		default:
			t.reportLost(m)
		}
	}
}

func (t *transport) deliver(addr string, queue chan raftpb.Message) {
	dialer := net.Dialer{Timeout: electionTimeout, Control: limitRetransmission}
	var conn net.Conn

	for m := range queue {
		payload, err := m.Marshal()
		if err == nil && conn == nil {
			conn, err = dialer.Dial("tcp", addr)
		}
		if err == nil {
			conn.SetWriteDeadline(time.Now().Add(networkTimeout))
			_, err = conn.Write(appendFrame(nil, payload))
		}

		if err == nil {
			if m.Type == raftpb.MsgSnap {
				t.node.ReportSnapshot(m.To, raft.SnapshotFinish)
			}
			continue
		}

		if conn != nil {
			conn.Close()
			conn = nil
		}
		t.reportLost(m)
		for len(queue) > 0 {
			t.reportLost(<-queue)
		}
	}
}

// limitRetransmission makes a connection fail during a partition. TCP's backoff would otherwise outlast it.
func limitRetransmission(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(networkTimeout.Milliseconds()))
	})
}

func (t *transport) reportLost(m raftpb.Message) {
	t.node.ReportUnreachable(m.To)
	if m.Type == raftpb.MsgSnap {
		t.node.ReportSnapshot(m.To, raft.SnapshotFailure)
	}
}

func (t *transport) receive(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)

	for {
		var m raftpb.Message
		if payload, err := readFrame(in); err != nil || m.Unmarshal(payload) != nil {
			return
		}

		t.noteLeader(m)
		if !t.isDisruptive(m) {
			t.step(m)
		}
	}
}

func (t *transport) noteLeader(m raftpb.Message) {
	if m.Type == raftpb.MsgHeartbeat {
		t.leaderHeardAt.Store(int64(time.Since(t.startedAt)))
	}
}

// isDisruptive tests for a vote request from a removed node, which would depose a working leader again and again.
func (t *transport) isDisruptive(m raftpb.Message) bool {
	silence := time.Since(t.startedAt) - time.Duration(t.leaderHeardAt.Load())
	return m.Type == raftpb.MsgVote && silence < 2*electionTimeout && !t.isVoter(m.From)
}

func (t *transport) step(m raftpb.Message) {
	switch m.Type {
	case raftpb.MsgProp: // Step blocks while there is no leader.
		ctx, cancel := context.WithTimeout(context.Background(), tickInterval)
		defer cancel()
		t.node.Step(ctx, m)
	case raftpb.MsgSnap, raftpb.MsgTimeoutNow:
		t.stepWhenApplied(m)
	default:
		t.stepping.RLock()
		defer t.stepping.RUnlock()
		t.node.Step(context.Background(), m)
	}
}

// stepWhenApplied waits until no committed configuration change can be pending, or drops the message.
// The library would apply such a change on top of a newer snapshot, or campaign without it.
func (t *transport) stepWhenApplied(m raftpb.Message) {
	t.stepping.Lock()
	defer t.stepping.Unlock()

	for deadline := time.Now().Add(electionTimeout); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if status := t.node.Status(); status.Applied >= status.Commit {
			t.node.Step(context.Background(), m)
			return
		}
	}
}
