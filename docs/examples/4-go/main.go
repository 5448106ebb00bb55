// Append each record exactly once, and read as a group, with nothing but gRPC. It needs Go 1.27 and
// protoc (on Debian: protobuf-compiler):
//
//	cd docs/examples/4-go && go generate && go run . 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
package main

//go:generate go build -o bin/ tool
//go:generate protoc --proto_path=../../../proto --plugin=bin/protoc-gen-go --plugin=bin/protoc-gen-go-grpc --go_out=. --go-grpc_out=. --go_opt=Mbalsa/log/v1/log.proto=./balsa --go-grpc_opt=Mbalsa/log/v1/log.proto=./balsa balsa/log/v1/log.proto

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"balsa.example/balsa"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The nodes of the cluster, with a connection to each that was called.
type cluster struct {
	addresses []string
	clients   map[string]*grpc.ClientConn
	next      int
}

func (c *cluster) client(address string) *grpc.ClientConn {
	if c.clients[address] == nil {
		connection, err := grpc.NewClient(address,
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			// Finds nodes that vanished without a word.
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second}))
		if err != nil {
			log.Fatal(err)
		}
		c.clients[address] = connection
	}
	return c.clients[address]
}

// Tries a call of the default log.
func (c *cluster) call(attempt func(balsa.LogClient) error) error {
	return c.try(func(node *grpc.ClientConn) error { return attempt(balsa.NewLogClient(node)) })
}

// Tries a call that may be repeated, until a node serves it.
func (c *cluster) try(attempt func(*grpc.ClientConn) error) error {
	address := ""
	for {
		if address == "" {
			address = c.addresses[c.next%len(c.addresses)]
			c.next++
		}
		err := attempt(c.client(address))
		switch status.Code(err) {
		case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
			address = leaderIn(err)
			time.Sleep(100 * time.Millisecond)
		default:
			return err
		}
	}
}

// The address of the leader, if the node that answered knows it.
func leaderIn(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.Metadata["leader"]
		}
	}
	return ""
}

// Appends each value once, also if the program crashes and starts again with them. The name keeps
// the number of the next value in the log, and a value that comes twice is not written again.
func (c *cluster) append(name string, values []string) error {
	holder := rand.Uint64N(1 << 48)
	var opened *balsa.OpenNameResponse
	err := c.call(func(node balsa.LogClient) (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		opened, err = node.OpenName(ctx, &balsa.OpenNameRequest{Name: name, Holder: holder})
		return err
	})
	for next := opened.GetNextSequence(); err == nil && next < uint64(len(values)); next++ {
		record := &balsa.Record{Value: []byte(values[next])}
		request := &balsa.AppendRequest{
			Batch:            &balsa.RecordBatch{Records: []*balsa.Record{record}},
			ProducerId:       opened.ProducerId,
			ProducerEpoch:    opened.ProducerEpoch,
			ProducerSequence: next,
		}
		err = c.call(func(node balsa.LogClient) error {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			_, err := node.Append(ctx, request)
			return err
		})
	}
	return err
}

// Prints the records from the group's position on, until the leader or the lease is lost. One
// member of a group is active; the others wait here for their first answer.
func read(node balsa.LogClient, group string) error {
	ctx, leave := context.WithCancel(context.Background())
	defer leave()
	member, err := node.JoinGroup(ctx)
	if err != nil {
		return err
	}
	commits := make(chan uint64)
	go func() {
		message := &balsa.JoinGroupRequest{Join: &balsa.JoinGroup{Group: group}}
		for ctx.Err() == nil {
			// If it fails, the next answer is the error.
			_ = member.Send(message)
			// An empty message says that the member is alive.
			message = &balsa.JoinGroupRequest{}
			select {
			case next := <-commits:
				message.Commit = &next
			case <-time.After(300 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}()
	joined, err := member.Recv()
	if err != nil {
		return err
	}
	tail, err := node.Tail(ctx, &balsa.TailRequest{FromOffset: joined.Active.NextOffset})
	for err == nil {
		var message *balsa.TailResponse
		if message, err = tail.Recv(); err != nil || len(message.Records) == 0 {
			continue
		}
		for _, record := range message.Records {
			fmt.Println(record.Offset, string(record.Value))
		}
		// If the program ends before this, the next member prints these records again.
		commits <- message.NextOffset
		_, err = member.Recv()
	}
	return err
}

// Another log than the default one: the same calls at NamedLog, with the id of the log.
func (c *cluster) endOf(name string) (end uint64, err error) {
	err = c.try(func(node *grpc.ClientConn) error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		found, err := balsa.NewLogClient(node).ResolveLog(ctx, &balsa.ResolveLogRequest{Name: name})
		if err != nil {
			return err
		}
		ctx = metadata.AppendToOutgoingContext(ctx, "balsa-log-id", found.Id)
		ends, err := balsa.NewNamedLogClient(node).Offsets(ctx, &balsa.OffsetsRequest{})
		end = ends.GetHighWatermark()
		return err
	})
	return end, err
}

func main() {
	nodes := &cluster{addresses: os.Args[1:], clients: map[string]*grpc.ClientConn{}}
	if len(nodes.addresses) == 0 {
		nodes.addresses = []string{"127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"}
	}
	if name := os.Getenv("OTHER_LOG"); name != "" {
		end, err := nodes.endOf(name)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Fprintln(os.Stderr, name, "ends at", end)
	}
	if err := nodes.append("go", []string{"hello from Go"}); err != nil {
		log.Fatal(err)
	}
	for {
		err := nodes.call(func(node balsa.LogClient) error { return read(node, "go") })
		// This program was paused, and another member took over.
		if status.Code(err) != codes.Aborted {
			log.Fatal(err)
		}
	}
}
