package transport_test

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// echo stands for a member, which registers itself with the transport of its node.Options.
type echo struct{}

func (echo) Receive([]raft.Message) {}

func (echo) Serve(_ context.Context, r *transport.Request) ([]byte, func(), error) {
	return fmt.Appendf(nil, "hello, %s", r.From), nil, nil
}

// Two processes in memory. A call fails while they are partitioned, and succeeds afterwards.
func ExampleNetwork() {
	network := transport.NewNetwork(1)
	t1, t2 := network.Transport("n1:7000"), network.Transport("n2:7000")
	defer t1.Close()
	defer t2.Close()
	if err := t2.Register(transport.Member{Group: "default", ID: "n2"}, echo{}); err != nil {
		panic(err)
	}
	request := &transport.Request{Group: "default", From: "n1", To: "n2"}

	network.Partition([]string{"n1:7000"})
	short, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_, err := t1.Call(short, "n2:7000", request)
	fmt.Println("partitioned:", err != nil)

	network.Heal()
	reply, err := t1.Call(context.Background(), "n2:7000", request)
	fmt.Println(string(reply), err)
	// Output:
	// partitioned: true
	// hello, n1 <nil>
}
