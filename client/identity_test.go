package client_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// memberOf plays a member of a group, which answers with that group's identity as JSON.
func memberOf(group string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Raft-Group", group)
		if expected := r.Header.Get("Raft-Group"); expected != "?" && !strings.Contains(expected, group) {
			w.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		unnamedMemberOf(group)(w, r)
	}
}

// unnamedMemberOf plays a member that names only its service.
func unnamedMemberOf(group string) http.HandlerFunc {
	service, _, _ := strings.Cut(group, ".")
	return answer(200, `"`+group+`"`, "Raft-Service", service)
}

// write returns the group that has acknowledged a write, or "".
func (n *network) write(path string) string {
	group, _ := client.Call[string](n.t.Context(), n.client, "POST", path, nil)
	synctest.Wait()
	return group
}

// Strangers take over addresses, while the group's members fail and are rolled back. Only the group acknowledges writes.
func TestChoiceOfMembersUnderReusedAddresses(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				chance, hosts := rand.New(rand.NewPCG(seed, 0)), []string{"n1", "n2", "n3"}
				occupants := []http.HandlerFunc{memberOf("shop.1"), unnamedMemberOf("shop.1"), die,
					memberOf("shop.2"), memberOf("staging.1"), unnamedMemberOf("staging.1"), answer(200, `"web"`), http.NotFound}
				n.transport.RetryFor = 20 * time.Second
				n.set(occupants[0], hosts...)
				n.write("/")
				for step := range 4 {
					replay := fmt.Sprintf("step %d; replay: go test ./client -run '%s$'", step, t.Name())
					own := []string{"n1"}
					n.set(occupants[0], "n1")
					for _, host := range hosts[1:] {
						i := chance.IntN(len(occupants))
						n.set(occupants[i], host)
						if i < 2 {
							own = append(own, host)
						}
					}
					for range 8 {
						time.Sleep(6 * time.Second)
						require.Equal(t, "shop.1", n.write("/"), replay)
					}
					if chance.IntN(2) == 0 {
						n.set(die, own...)
						require.Empty(t, n.write("/"), replay)
					}
				}
			})
		})
	}
}

func TestTheClientFollowsAGroupThatIsImportedFromABackup(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(memberOf("shop.1"), "n1", "n2", "n3")
		require.Equal(t, "shop.1", n.write("/"))

		n.set(memberOf("renamed.2"), "n1", "n2", "n3")
		require.Equal(t, "renamed.2", n.write("/"))

		n.set(die, "n2", "n3")
		n.set(memberOf("renamed.3"), "n1")
		require.Equal(t, "renamed.3", n.write("/"))

		n.set(memberOf("staging.4"), "n1")
		require.Empty(t, n.write("/"))
	})
}

func TestTheClientLeavesAStrangerThatHasAnsweredFirst(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(memberOf("staging.1"), "n1")
		n.set(memberOf("shop.1"), "n2", "n3")
		for range 10 {
			fresh := client.New("http://n1", "http://n2", "http://n3")
			fresh.Base, n.client.Transport = n.transport.Base, fresh
			n.write("/")
			for range 3 {
				require.Equal(t, "shop.1", n.write("/"))
			}
		}
	})
}

func TestGatewaysMayPassPathsToDifferentServices(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		gateway := http.NewServeMux()
		gateway.Handle("/", memberOf("orders.1"))
		gateway.Handle("/users.1", memberOf("users.1"))
		gateway.Handle("/web", answer(200, `"web"`))
		n.set(gateway.ServeHTTP, "n1", "n2", "n3")
		for range 3 {
			for _, service := range []string{"users.1", "orders.1", "web"} {
				require.Equal(t, service, n.write("/"+service))
			}
		}
	})
}

// These identities have the form that real servers send.
const shop, staging = "0123456789ab.000000000001", "ba9876543210.000000000002"

// echoGroup plays a server of the program's own, which returns the program's header.
func echoGroup(w http.ResponseWriter, r *http.Request) {
	w.Header()["Raft-Group"] = r.Header["Raft-Group"]
}

func TestAProgramsOwnGroupHeaderReachesItsOwnServer(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(echoGroup, "n1", "n2", "n3")
		for _, group := range []string{"orders", "orders.eu", "users.eu", "users.us"} {
			n.succeed("POST", "/", "Raft-Group", group)
			seen := n.take()
			require.Len(t, seen, 1)
			require.Equal(t, []string{group}, seen[0].header["Raft-Group"])
		}
	})
}

func TestAProgramsOwnGroupHeaderNeedsNoRetry(t *testing.T) {
	for name, c := range map[string]struct {
		server http.HandlerFunc
		want   []string
	}{
		"the program's server": {echoGroup, []string{"orders"}},
	} {
		for _, streams := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", streams=", streams), func(t *testing.T) {
				onNetwork(t, func(t *testing.T, n *network) {
					n.set(c.server, "n1", "n2", "n3")
					var body io.Reader
					if streams {
						body = io.MultiReader(strings.NewReader(strings.Repeat("x", 2<<20)))
					} else {
						n.transport.RetryFor = -1
					}

					status, err := n.do(t.Context(), "POST", "/", body, "Raft-Group", "orders")

					require.NoError(t, err)
					require.Equal(t, 200, status)
					require.Equal(t, c.want, n.take()[0].header["Raft-Group"])
				})
			})
		}
	}
}

func TestAProxyDoesNotPassOnTheGroupsOfItsCaller(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(memberOf(shop), "n1", "n2", "n3")
		n.succeed("GET", "/", "Raft-Group", staging, "Jraft-Group", staging)
		header := n.take()[0].header
		require.Equal(t, []string{"?"}, header["Raft-Group"])
		require.Empty(t, header["Jraft-Group"])
	})
}
