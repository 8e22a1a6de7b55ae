package statefulset

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// open returns the set of the pod my-q-1, with an API server of the test's own.
func open(t testing.TB, api http.HandlerFunc) *Set {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		api(w, r)
	}))
	t.Cleanup(server.Close)
	account := t.TempDir()
	for name, text := range map[string][]byte{
		"namespace": []byte("ns"), "token": []byte("secret\n"),
		"ca.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(account, name), text, 0o600))
	}
	s, err := Open("my-q-1.members", server.Listener.Addr().String(), account)
	require.NoError(t, err)
	return s
}

// objects serves these texts by their URLs.
func objects(texts map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		text, ok := texts[r.URL.String()]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, text)
	}
}

const (
	setText  = `{"spec": {"replicas": 3}}`
	podsText = `[
		{"metadata": {"name": "my-q-0"}, "status": {"conditions": [{"type": "Initialized", "status": "True"}]}},
		{"metadata": {"name": "my-q-1", "deletionTimestamp": "2026-01-01T13:00:01Z", "deletionGracePeriodSeconds": 3600},
		 "status": {"conditions": [{"type": "Ready", "status": "True"}]}}]`
)

func TestView(t *testing.T) {
	s := open(t, nil)
	s.client.Transport = answers{setText, podsText}
	v, err := s.View(t.Context())
	require.NoError(t, err)
	require.Equal(t, View{3, pods("down up1")}, v)
	require.Equal(t, 1, s.Self)
}

func TestViewFindsPodsAboveTheSize(t *testing.T) {
	for _, c := range []struct {
		counted  int
		ordinals []int
	}{
		{5, []int{0, 1, 2, 5, 9}},
		{3, []int{0, 1, 2, 3, 4}}, // the status lags behind the creation of pods
		{5, []int{0, 1, 2, 4}},    // the status lags behind the removal of a pod
	} {
		texts := map[string]string{"/apis/apps/v1/namespaces/ns/statefulsets/my-q": fmt.Sprintf(
			`{"spec": {"replicas": 3}, "status": {"replicas": %d}}`, c.counted)}
		for _, i := range c.ordinals {
			texts[fmt.Sprint("/api/v1/namespaces/ns/pods/my-q-", i)] = "{}"
		}
		v, err := open(t, objects(texts)).View(t.Context())
		require.NoError(t, err)
		require.Equal(t, c.ordinals, slices.Sorted(maps.Keys(v.Pods)))
	}
}

func TestViewOfDeadNode(t *testing.T) {
	pod := func(ordinal int, reason string) string {
		return fmt.Sprintf(`{"metadata": {"name": "my-q-%d"}, "spec": {"nodeName": "node%[1]d"}, "status": {"conditions": [
			{"type": "Ready", "status": "False", "reason": %q}, {"type": "ContainersReady", "status": "True"}]}}`,
			ordinal, reason)
	}
	s := open(t, nil)
	s.client.Transport = answers{setText, "[" + pod(0, "") + "," + pod(1, "ReadinessGatesNotReady") + "]"}
	v, err := s.View(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"node0"}, v.DeadNodes())
}

func TestViewOfRollout(t *testing.T) {
	const list = `[
		{"metadata": {"name": "my-q-0", "creationTimestamp": "2026-01-01T12:00:00Z", "labels": {"controller-revision-hash": "a"}}},
		{"metadata": {"name": "my-q-1", "resourceVersion": "7", "labels": {"controller-revision-hash": "b"}}, "status": {
			"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T12:01:00Z"}],
			"containerStatuses": [{"name": "service", "state": {"running": {"startedAt": "2026-01-01T12:00:00Z"}}},
				{"name": "sidecar", "state": {"waiting": {}}}]}}]`
	s := open(t, nil)
	for set, outdated := range map[string]bool{
		`"metadata": {"generation": 2}`:                                   true,
		`"metadata": {"generation": 3}`:                                   false,
		`"spec": {"updateStrategy": {"type": "OnDelete"}}`:                false,
		`"spec": {"updateStrategy": {"rollingUpdate": {"partition": 1}}}`: false,
	} {
		s.client.Transport = answers{`{"status": {"observedGeneration": 2, "updateRevision": "b"}, ` + set + "}", list}
		v, err := s.View(t.Context())
		require.NoError(t, err)
		require.Equal(t, map[int]Pod{
			0: {Outdated: outdated, UnreadySince: noon},
			1: {UnreadySince: noon.Add(time.Minute), RunningSince: noon, version: "7"},
		}, v.Pods, set)
	}
}

func TestDeleteSendsResourceVersion(t *testing.T) {
	for _, status := range []int{200, 403, 404, 409} {
		requests := make(chan string, 1)
		s := open(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			requests <- r.Method + " " + r.URL.Path + " " + string(body)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "{}")
		})
		deleted, err := s.Delete(t.Context(), 2, Pod{version: "7"})
		require.Equal(t, `DELETE /api/v1/namespaces/ns/pods/my-q-2 {"preconditions":{"resourceVersion":"7"}}`, <-requests)
		require.Equal(t, status == 200, deleted, status)
		require.Equal(t, status == 403, err != nil, status)
	}
}

func TestASetThatIsGoneIsNotAnOutage(t *testing.T) {
	for status, gone := range map[int]bool{401: true, 403: true, 404: true, 429: false, 500: false} {
		s := open(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		v, err := s.View(t.Context())
		require.Zero(t, v)
		require.Error(t, err)
		require.Equal(t, gone, errors.Is(err, ErrGone), status)
	}
}

func TestSetInDeletedNamespaceIsGone(t *testing.T) {
	_, err := open(t, objects(map[string]string{
		"/apis/apps/v1/namespaces/ns/statefulsets/my-q": setText,
		"/api/v1/namespaces/ns":                         `{"metadata": {"deletionTimestamp": "2026-01-01T12:00:00Z"}}`,
	})).View(t.Context())
	require.ErrorIs(t, err, ErrGone)
}

func TestLookupIP(t *testing.T) {
	s := open(t, objects(map[string]string{
		"/api/v1/namespaces/ns/pods/my-q-0": `{"status": {"podIP": "192.0.2.7"}}`,
		"/api/v1/namespaces/ns/pods/my-q-2": `{"status": {}}`,
		"/api/v1/namespaces/ns/pods/my-q-4": `{`,
	}))
	addrs, err := s.LookupIP(t.Context(), "my-q-0.members")
	require.NoError(t, err)
	require.Equal(t, "192.0.2.7", addrs[0].String())
	for host, gone := range map[string]bool{
		"my-q-2.members": true, "my-q-3.members": true, "my-q-4.members": false, "my-q-0.other": false,
	} {
		_, err := s.LookupIP(t.Context(), host)
		require.Error(t, err)
		require.Equal(t, gone, errors.As(err, new(*net.DNSError)), host)
	}
}

func TestClaimSendsResourceVersion(t *testing.T) {
	patches := make(chan string, 1)
	s := open(t, func(w http.ResponseWriter, r *http.Request) {
		if patch, _ := io.ReadAll(r.Body); r.Method == http.MethodPatch {
			patches <- string(patch)
			w.WriteHeader(http.StatusConflict)
		}
		_, _ = io.WriteString(w, `{"metadata": {"resourceVersion": "7"}, "data": {"withheld": ""}}`)
	})
	p, err := s.Permit(t.Context())
	require.NoError(t, err)
	require.Equal(t, Claim, p.Next(""))
	require.ErrorContains(t, s.Claim(t.Context(), p, "a"), "409")
	require.JSONEq(t, `{"metadata": {"resourceVersion": "7"}, "data": {"ticket": "a"}}`, <-patches)

	p, err = open(t, objects(nil)).Permit(t.Context())
	require.NoError(t, err)
	require.Equal(t, Join, p.Next(""))
}

func TestACertificateIsForThePodsThatItNames(t *testing.T) {
	s := open(t, nil)
	for name, want := range map[string]int{
		"*.members": maxPods, "my-q-2.members": 1, "my-q": 0, "*.other": 0, "other-2.members": 0,
	} {
		chain := []*x509.Certificate{{DNSNames: []string{name}}}
		state := tls.ConnectionState{PeerCertificates: chain}
		_, err := s.Members(state)
		require.Error(t, err, "it is not verified")
		state.VerifiedChains = [][]*x509.Certificate{chain}
		ids, err := s.Members(state)
		require.Len(t, ids, want, name)
		require.Equal(t, want == 0, err != nil)
	}
}

func TestOpenRefusesOtherHosts(t *testing.T) {
	for _, host := range []string{"", "q-1", "q.members", "q-01.members", "q-256.members", "::1"} {
		_, err := Open(host, "", "")
		require.ErrorContains(t, err, "is not the host name", host)
	}
}

// answers is an API server without a network. pods is an array in JSON.
type answers struct{ set, pods string }

func (a answers) RoundTrip(r *http.Request) (*http.Response, error) {
	text, status := a.set, http.StatusOK
	if _, name, isPod := strings.Cut(r.URL.Path, "/pods/"); isPod {
		var all []json.RawMessage
		_ = json.Unmarshal([]byte(a.pods), &all) // the fuzzer's text may have no pod
		status = http.StatusNotFound
		for _, p := range all {
			if strings.Contains(string(p), strconv.Quote(name)) {
				text, status = string(p), http.StatusOK
			}
		}
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(text))}, nil
}

func FuzzView(f *testing.F) {
	f.Add(setText, podsText)
	f.Add(`{"spec": {"replicas": 2000000000}}`, podsText)
	s := open(f, nil)
	f.Fuzz(func(t *testing.T, set, pods string) {
		s.client.Transport = answers{set, pods}
		v, err := s.View(t.Context())
		_, why := Decide(&Facts{View: v, Self: 1, Voters: 3, Needs: time.Minute})
		require.NotEmpty(t, why, err)
		for _, i := range v.ToReplace(noon) {
			require.False(t, v.Pods[i].Ready)
		}
	})
}
