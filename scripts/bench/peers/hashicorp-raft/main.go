// This program is one node of a replicated map on hashicorp/raft. It has the same arguments, state
// and dialogue as ../../machines/map-node.ts.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

const (
	keys         = 10_000
	keyBytes     = 8
	commandBytes = 100
	cachedLogs   = 4096
	timeout      = 10 * time.Second
)

type member struct {
	ID        int
	Directory string
	Peer      string
}

type load struct {
	Call     string
	InFlight int
	Count    int
	Seconds  float64
}

type timing struct {
	Operations int     `json:"operations"`
	PerSecond  float64 `json:"perSecond"`
	P50Ms      float64 `json:"p50Ms"`
	P99Ms      float64 `json:"p99Ms"`
}

// A state is the state machine, and a copy of it is a snapshot.
type state map[string]string

func (s state) Apply(entry *raft.Log) any {
	s[string(entry.Data[:keyBytes])] = string(entry.Data[keyBytes:])
	return len(s)
}

func (s state) Snapshot() (raft.FSMSnapshot, error) { return maps.Clone(s), nil }

func (s state) Restore(saved io.ReadCloser) error {
	clear(s)
	return json.NewDecoder(saved).Decode(&s)
}

func (s state) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		return err
	}
	return sink.Close()
}

func (s state) Release() {}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func start(own member, all []member) *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(fmt.Sprint(own.ID))
	config.BatchApplyCh = true
	config.LogLevel = "off"
	check(os.MkdirAll(own.Directory, 0o700))
	store := must(wal.Open(own.Directory))
	snapshots := must(raft.NewFileSnapshotStore(own.Directory, 1, io.Discard))
	transport := must(raft.NewTCPTransport(own.Peer, nil, 3, timeout, io.Discard))
	var voters raft.Configuration
	for _, one := range all {
		voter := raft.Server{ID: raft.ServerID(fmt.Sprint(one.ID)), Address: raft.ServerAddress(one.Peer)}
		voters.Servers = append(voters.Servers, voter)
	}
	check(raft.BootstrapCluster(config, store, store, snapshots, transport, voters))
	cache := must(raft.NewLogCache(cachedLogs, store))
	return must(raft.NewRaft(config, state{}, cache, store, snapshots, transport))
}

func measure(wanted load, call func() raft.Future) *timing {
	begin := time.Now()
	times := make([][]time.Duration, wanted.InFlight)
	var callers sync.WaitGroup
	for at := range times {
		callers.Go(func() {
			for len(times[at]) < wanted.Count || time.Since(begin).Seconds() < wanted.Seconds {
				sent := time.Now()
				check(call().Error())
				times[at] = append(times[at], time.Since(sent))
			}
		})
	}
	callers.Wait()
	seconds := time.Since(begin).Seconds()
	all := slices.Concat(times...)
	slices.Sort(all)
	percentileMs := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1000 }
	return &timing{len(all), float64(len(all)) / seconds, percentileMs(50), percentileMs(99)}
}

func main() {
	var own member
	var all []member
	check(json.Unmarshal([]byte(os.Args[1]), &own))
	check(json.Unmarshal([]byte(os.Args[2]), &all))
	node := start(own, all)
	commands := make([][]byte, keys)
	for key := range commands {
		commands[key] = fmt.Appendf(nil, "%-*d", commandBytes, key)
	}
	var sent atomic.Int64
	calls := map[string]func() raft.Future{
		"command": func() raft.Future { return node.Apply(commands[sent.Add(1)%keys], 0) },
		"read":    node.VerifyLeader,
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var wanted load
		if input.Decode(&wanted) != nil {
			return
		}
		var measured *timing
		if node.State() == raft.Leader {
			measured = measure(wanted, calls[wanted.Call])
		}
		check(output.Encode(measured))
	}
}
