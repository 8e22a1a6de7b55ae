package canary

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// This file follows the recipe "Change a stored type" of docs/service/CHANGE_YOUR_PROGRAM.md to its end, with the default limits of the log.

// pricesVariable tells the test binary to be the given release of the price list: 1, 2 or 3.
const pricesVariable = "JRAFT_TEST_PRICES"

type (
	euroPrices  struct{ Euros typed.Map[string, float64] }
	centPrices  struct{ Cents typed.Map[string, int64] }
	mixedPrices struct {
		Euros typed.Map[string, float64]
		Cents typed.Map[string, int64]
	}

	euroPrice struct {
		Item  string
		Euros float64
	}
	centPrice struct {
		Item  string
		Cents int64
	}
)

func runPrices(release string, c *service.Config) error {
	switch release {
	case "1":
		app := typed.New[euroPrices](typed.Isolated())
		set := typed.Command(app, "set", func(s *euroPrices, _ raft.Entry, p euroPrice) (none, error) {
			s.Euros.Set(p.Item, p.Euros)
			return none{}, nil
		})
		return servePrices(c, app, set, func(*euroPrices) map[string]int64 { return nil })
	case "2":
		app := typed.New[mixedPrices](typed.Isolated())
		old := typed.Command(app, "set", func(s *mixedPrices, _ raft.Entry, p euroPrice) (none, error) {
			s.Euros.Set(p.Item, p.Euros)
			return none{}, nil
		})
		set := typed.Command(app, "set-cents", func(s *mixedPrices, _ raft.Entry, p centPrice) (none, error) {
			s.Euros.Delete(p.Item)
			s.Cents.Set(p.Item, p.Cents)
			return none{}, nil
		}, typed.Since(2), typed.Fallback(old,
			func(p centPrice) (euroPrice, bool) { return euroPrice{p.Item, float64(p.Cents) / 100}, true },
			func(none) none { return none{} }))
		typed.Alarm(app, "convert", (*mixedPrices).nextConversion, (*mixedPrices).convert, typed.Since(2))
		return servePrices(c, app, set, func(s *mixedPrices) map[string]int64 { return maps.Collect(s.Cents.All()) })
	}
	app := typed.New[centPrices](typed.Isolated())
	set := typed.Command(app, "set-cents", func(s *centPrices, _ raft.Entry, p centPrice) (none, error) {
		s.Cents.Set(p.Item, p.Cents)
		return none{}, nil
	}, typed.Since(2))
	return servePrices(c, app, set, func(s *centPrices) map[string]int64 { return maps.Collect(s.Cents.All()) })
}

func (s *mixedPrices) nextConversion() time.Time {
	if s.Euros.Len() > 0 {
		return time.Unix(0, 0)
	}
	return time.Time{}
}

func (s *mixedPrices) convert(raft.Entry) {
	for item, euros := range s.Euros.All() {
		s.Cents.Set(item, int64(math.Round(euros*100)))
		s.Euros.Delete(item)
	}
}

func servePrices[S, A any](c *service.Config, app *typed.App[S], set *typed.CommandOf[A, none], cents func(*S) map[string]int64) error {
	list := typed.Query(app, "list", func(s *S, _ none) (map[string]int64, error) { return cents(s), nil })
	methods := map[string]method{
		"set": withArgument(func(r *http.Request, to typed.Target, arg A) (none, error) {
			return set.Do(r.Context(), to, arg, service.Key(r, ""))
		}),
		"list": func(r *http.Request, to typed.Target) (any, error) { return list.Do(r.Context(), to, none{}) },
	}
	return service.Run(context.Background(), c, app, func(n *node.Node, mux *http.ServeMux) {
		routes(mux, methods, func(string) (typed.Target, *node.Node) { return n, n })
	})
}

// priceSite is up to five processes of the price list.
type priceSite struct {
	// site provides the addresses and the calls. Its processes stay nil.
	*site
	running [5]*launch.Process
	want    map[string]int64
}

func TestLongDroppedCommand(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs real processes: set JRAFT_LONG=1")
	}
	launch.NeedSignals(t)
	t.Parallel()
	s := &priceSite{site: &site{t: t, seeds: launch.Addrs(t, 5), ports: launch.Addrs(t, 5)}, want: map[string]int64{}}
	for range s.running {
		s.dirs = append(s.dirs, t.TempDir())
	}
	for p := range 3 {
		s.restart(p, "1", 3)
	}
	s.must(0, "/raft/bootstrap", "", nil)
	s.awaitVoters(3)
	s.set(0)

	s.rollOut("2", 3)
	for p := range 3 {
		s.awaitPrices(p)
		s.must(p, "/groups/prices/snapshot", "", nil)
	}
	s.rollOut("3", 3)

	s.running[2].Kill()
	s.running[2], s.dirs[2] = nil, t.TempDir()
	s.restart(2, "3", 3)
	s.awaitPrices(2)
	s.awaitVoters(3)

	s.rollOut("3", 5)
	s.restart(3, "3", 5)
	s.restart(4, "3", 5)
	s.awaitVoters(5)
	for p := range s.running {
		s.set(p)
		s.awaitPrices(p)
	}
	s.await("all states are equal", func() error {
		if v := s.comparison(&group{name: "prices"}); len(v.Agreed) < 5 {
			return fmt.Errorf("%+v", v)
		}
		return nil
	})
}

func (s *priceSite) restart(p int, release string, voters int) {
	if s.running[p] != nil {
		s.running[p].Stop()
	}
	s.running[p] = launch.Start(s.t, id(p)+" of release "+release, launch.Self([]string{pricesVariable + "=" + release},
		"--id", id(p), "--dir", s.dirs[p], "--addr", s.seeds[p], "--http", s.ports[p], "--seeds", strings.Join(s.seeds[:3], ","),
		"--election-timeout", "400ms", "--voters", fmt.Sprint(voters)))
}

// rollOut restarts the first three processes in turn, and sets a price through each.
func (s *priceSite) rollOut(release string, voters int) {
	for p := range 3 {
		s.restart(p, release, voters)
		s.set(p)
	}
}

// set sets the price of a new item, in a form that every release understands.
func (s *priceSite) set(p int) {
	item, euros := fmt.Sprint("item", len(s.want)), int64(len(s.want))
	arg := fmt.Sprintf(`{"Item":%q,"Euros":%d,"Cents":%d}`, item, euros, 100*euros)
	require.Equal(s.t, http.StatusOK, s.try(p, &group{name: "prices"}, call{"set", arg}, nil))
	s.want[item] = 100 * euros
}

// awaitPrices waits until a process has all prices in cents.
func (s *priceSite) awaitPrices(p int) {
	s.await(id(p)+" has all prices", func() error {
		require.NotContains(s.t, s.running[p].Log(), "this program can't")
		var got map[string]int64
		err := s.post(p, "/groups/prices/list", "", "", &got)
		if !maps.Equal(got, s.want) {
			return errors.Join(err, fmt.Errorf("it has %v", got))
		}
		return nil
	})
}

func (s *priceSite) awaitVoters(n int) {
	s.await(fmt.Sprint(n, " members vote"), func() error {
		var status memberStatus
		err := s.post(0, "/groups/prices/status", "", "", &status)
		if err == nil && status.Votes != n {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
}
