package typed_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log"
	"os"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// Tokens has the owner of each API token, by the token's hash.
type Tokens struct {
	Owners typed.Map[string, string]
}

// readme:begin
type NewToken struct {
	Owner  string
	Secret string `codec:",random"` // a retry may have another one
}

func (t *Tokens) Issue(_ raft.Entry, n NewToken) (secret string, err error) {
	t.Owners.Set(fmt.Sprintf("%x", sha256.Sum256([]byte(n.Secret))), n.Owner)
	return n.Secret, nil
}

// readme:end

// A request that issues an API token can be retried, although each attempt draws a new secret.
func ExampleKey_randomField() {
	app := typed.New[Tokens](typed.Isolated())
	issue := typed.Command(app, "issue", (*Tokens).Issue)
	count := typed.Query(app, "count", func(t *Tokens, _ struct{}) (int, error) { return t.Owners.Len(), nil })

	ctx := context.Background()
	dir, err := os.MkdirTemp("", "tokens")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	n, err := node.Start(node.Options{ID: "n1", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		StateMachine: app.NewMachine(), Transport: transport.NewNetwork(1).Transport("n1:1")})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Stop(ctx)

	attempt := func() string {
		// Use the secret of the result. The secret of a retry's argument is never stored.
		secret, err := issue.Do(ctx, n, NewToken{Owner: "ann", Secret: rand.Text()}, typed.Key("ann/request-1"))
		if err != nil {
			log.Fatal(err)
		}
		return secret
	}
	first, retry := attempt(), attempt()
	fmt.Println("same secret:", first == retry)
	fmt.Println(count.Do(ctx, n, struct{}{}))
	// Output:
	// same secret: true
	// 1 <nil>
}
