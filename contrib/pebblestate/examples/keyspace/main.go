// Keyspace spreads one key space over a fixed number of groups, whose states are on disk. README.md explains it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

const pageSize = 100

var (
	groups    = flag.Uint("groups", 64, "`number` of groups, which can never change")
	errNoKey  = service.Error(http.StatusNotFound, "there is no such key")
	errBadKey = service.Error(http.StatusBadRequest, "a key must have 1 to 1024 bytes of UTF-8")
	app       = typed.New[shard](typed.Isolated(), typed.Errors(errNoKey, errBadKey))
)

type shard struct {
	Values typed.Map[string, string]
	Import progress // see import.go
}
type record struct{ Key, Value string }
type span struct{ Prefix, After string }

func checkKey(key string) error {
	if key == "" || len(key) > 1024 || !utf8.ValidString(key) {
		return fmt.Errorf("%w: %.40q", errBadKey, key)
	}
	return nil
}

var put = typed.Command(app, "put", func(s *shard, _ raft.Entry, records []record) (string, error) {
	for _, r := range records {
		if err := checkKey(r.Key); err != nil {
			return "", err
		}
		s.Values.Set(r.Key, r.Value)
	}
	return "stored", nil
})

var remove = typed.Command(app, "delete", func(s *shard, _ raft.Entry, key string) (string, error) {
	s.Values.Delete(key)
	return "deleted", nil
})

var get = typed.Query(app, "get", func(s *shard, key string) (string, error) {
	if value, ok := s.Values.Get(key); ok {
		return value, nil
	}
	return "", errNoKey
})

var list = typed.Query(app, "list", func(s *shard, in span) ([]string, error) {
	page, err := s.Values.List(typed.Prefix(in.Prefix).From(in.After+"\x00"), "", pageSize)
	return page.Keys, err
})

// readme:begin

// These two functions say where each key is stored, so they must never change.
func groupName(i uint) string   { return fmt.Sprintf("%d-of-%d", i, *groups) }
func groupOf(key string) string { return groupName(uint(crc32.ChecksumIEEE([]byte(key))) % *groups) }

// readme:end

func routes(c *cluster.Cluster, mux *http.ServeMux) {
	handle(mux, "PUT /keys/{key}", func(r *http.Request, key string) (string, error) {
		var value string
		if err := service.Decode(r, &value); err != nil {
			return "", err
		}
		return put.Do(r.Context(), c.Group(groupOf(key)), []record{{key, value}})
	})
	handle(mux, "DELETE /keys/{key}", func(r *http.Request, key string) (string, error) {
		return remove.Do(r.Context(), c.Group(groupOf(key)), key)
	})
	handle(mux, "GET /keys/{key}", func(r *http.Request, key string) (string, error) {
		return get.Do(r.Context(), c.Group(groupOf(key)), key)
	})
	handle(mux, "GET /keys", func(r *http.Request, _ string) ([]string, error) {
		in := span{r.FormValue("prefix"), r.FormValue("after")}
		return mergePages(r.Context(), func(ctx context.Context, group string) ([]string, error) {
			return list.Do(ctx, c.Group(group), in)
		})
	})
	importRoute(c, mux)
	undeleteRoute(c, mux)
}

func handle[T any](mux *http.ServeMux, pattern string, f func(r *http.Request, key string) (T, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		result, err := f(r, r.PathValue("key"))
		if errors.Is(err, cluster.ErrNoGroup) { // a client would take the usual 404 for a missing key
			err = service.Error(http.StatusServiceUnavailable, err.Error()+"; create or restore the group")
		}
		service.Reply(w, result, err)
	})
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "keys"})
	flag.Parse()
	// The library refuses directories, processes and backups with another cluster id, and so with another number.
	fits := *groups > 0 && strings.HasSuffix(config.Node.Cluster, fmt.Sprint("-", *groups))
	// A scheduled backup runs "inspect verify" without flags.
	inspects := flag.Arg(0) == "inspect" && (flag.NArg() == 1 || slices.Contains([]string{"state", "log", "verify", "help", "-h", "--help"}, flag.Arg(1)))
	if !fits && !inspects {
		log.Fatalf("--cluster must end in the number of groups, as in keys-64, but is %q with --groups %d", config.Node.Cluster, *groups)
	}
	config.Node.State = pebblestate.New(pebblestate.Cache(256 << 20))
	if err := service.RunCluster(context.Background(), config, app, routes); err != nil {
		log.Print(err)
		os.Exit(service.ExitCode(err))
	}
}
