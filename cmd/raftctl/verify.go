package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// verification is the response to POST /verify, which compares the members' states.
type verification adminjson.Verification

// String returns one line for each kind of result.
func (v verification) String() string {
	text := fmt.Sprintf("compared the states after entry %d", v.Index)
	add := func(what string, ids []raft.PeerID) {
		if len(ids) > 0 {
			text += "\n" + what + ": " + remote.Join(ids, ", ")
		}
	}
	add("equal", v.Agreed)
	add("diverged", v.Diverged)
	add("different, without a majority", v.Disputed)
	add("not compared", v.Unchecked)
	return text
}

// check returns an error unless all members have the same state.
func (v verification) check() error {
	differ := func(next string) error {
		return &cli.Failure{Text: "the states differ", Changed: "no", Next: next, Code: cli.ExitDamage}
	}
	switch {
	case len(v.Diverged) > 0:
		return differ("stop a member that has diverged, move its data away, and start it empty")
	case len(v.Disputed) > 0:
		return differ("repeat this while all voters run; check that Apply and Digest are deterministic")
	case len(v.Unchecked) > 0:
		return cli.Failed(errors.New("not all members were compared"),
			"see that they run the same version and have caught up, then repeat the command")
	}
	return nil
}

func compareStates(ctx context.Context, group *remote.Client) (verification, json.RawMessage, error) {
	return remote.Call(ctx, group, remote.Request{Path: "/verify", Harmless: true}, func(v verification) bool { return v.Index > 0 })
}

func (t *tool) verifyCommand() *cobra.Command {
	return cli.Limited(&t.Client, &cobra.Command{Use: "verify", Args: cobra.NoArgs,
		Short: "Compare the states of all members",
		Long: `Every member hashes its state at the same index, while commands go on. The state machine must
implement fsm.Digester. The exit code is 4 if states differ, and 1 if a member was not compared.

For processes that run many groups, it compares the members of every group, or only those of --group.`,
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			v, raw, err := compareStates(ctx, &t.Client)
			if errors.Is(err, remote.ErrHost) {
				return t.verifyAll(ctx)
			}
			if err != nil {
				return err
			}
			return errors.Join(t.Print(raw, v.String()), v.check())
		})})
}
