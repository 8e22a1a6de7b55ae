package statefulset

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// AccountDir is where Kubernetes puts the files of a pod's service account.
	AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

	// maxPods matches this library's limit on the processes in a cluster.
	maxPods        = 256
	requestTime    = 5 * time.Second
	maxAnswerBytes = 32 << 20

	// serviceContainer is the name that deploy/chart gives to the program's container.
	serviceContainer = "service"
	// revisionLabel is the label in which Kubernetes records the revision of a pod's template.
	revisionLabel = "controller-revision-hash"
)

// ErrGone means that the StatefulSet is deleted, or that access is denied. Deleting the set also deletes the pod's
// permissions, so the two look alike. A starting API server may deny access briefly too.
var ErrGone = errors.New("the StatefulSet is deleted, or this pod may not read it")

var (
	errNotFound = errors.New("not found")
	errDenied   = errors.New("denied")
	errConflict = errors.New("409 Conflict")
)

// Set is a Kubernetes API client for the StatefulSet to which this pod belongs. Its methods may be called concurrently.
type Set struct {
	Self int // the ordinal of this pod

	name, namespace string
	domain          string // the suffix after a pod's name in its host name
	server, account string
	client          http.Client
}

// Open returns the StatefulSet of the pod with a host name such as queue-0.queue-members. server is
// the host:port of the API server, and account is usually [AccountDir].
func Open(host, server, account string) (*Set, error) {
	pod, domain, _ := strings.Cut(host, ".")
	s := &Set{
		name: pod[:max(0, strings.LastIndex(pod, "-"))], domain: "." + domain,
		server: server, account: account,
	}
	var ok bool
	if s.Self, ok = s.ordinal(pod); !ok || domain == "" {
		return nil, fmt.Errorf("%q is not the host name of one of the first %d pods of a StatefulSet",
			host, maxPods)
	}
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority) // if this adds none, requests fail with a certificate error
	s.namespace = strings.TrimSpace(string(namespace))
	s.client = http.Client{Timeout: requestTime, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, IdleConnTimeout: time.Minute,
	}}
	return s, nil
}

func (s *Set) podName(ordinal int) string { return s.name + "-" + strconv.Itoa(ordinal) }

func (s *Set) ordinal(pod string) (int, bool) {
	i, err := strconv.Atoi(strings.TrimPrefix(pod, s.name+"-"))
	return i, err == nil && i >= 0 && i < maxPods && pod == s.podName(i)
}

// Members returns the member IDs that a TLS peer may use: those of all pods whose host names match its certificate.
// Wildcard certificates are allowed.
func (s *Set) Members(state tls.ConnectionState) (ids []raft.PeerID, _ error) {
	if len(state.VerifiedChains) == 0 {
		return nil, errors.New("it is not verified")
	}
	for i := range maxPods {
		if pod := s.podName(i); state.PeerCertificates[0].VerifyHostname(pod+s.domain) == nil {
			ids = append(ids, raft.PeerID(pod))
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("need the DNS name *%s, has %v", s.domain,
			state.PeerCertificates[0].DNSNames)
	}
	return ids, nil
}

// The parts of Kubernetes' objects that matter here.
type (
	metadata struct {
		Name                       string            `json:"name,omitempty"`
		ResourceVersion            string            `json:"resourceVersion"`
		Generation                 int64             `json:"generation,omitempty"`
		Labels                     map[string]string `json:"labels,omitempty"`
		CreationTimestamp          time.Time         `json:"creationTimestamp,omitzero"`
		DeletionTimestamp          time.Time         `json:"deletionTimestamp,omitzero"` // when the grace period ends
		DeletionGracePeriodSeconds int               `json:"deletionGracePeriodSeconds,omitempty"`
	}
	statefulSet struct {
		Metadata metadata
		Spec     struct {
			Replicas       int
			UpdateStrategy struct {
				Type          string
				RollingUpdate struct{ Partition int }
			}
		}
		Status struct {
			ObservedGeneration int64
			// Replicas counts the existing pods, including those that a scale-down has yet to remove.
			Replicas       int
			UpdateRevision string
		}
	}
	pod struct {
		Metadata metadata
		Spec     struct{ NodeName string }
		Status   struct {
			PodIP      string
			Conditions []struct {
				Type, Status, Reason string
				LastTransitionTime   time.Time
			}
			ContainerStatuses []struct {
				Name  string
				State struct{ Running struct{ StartedAt time.Time } }
			}
		}
	}
	configMap struct {
		Metadata metadata `json:"metadata"`
		Data     struct {
			Ticket   string `json:"ticket,omitempty"`
			Withheld string `json:"withheld,omitempty"`
		} `json:"data"`
	}
)

// View returns the present state of the set, or [ErrGone].
func (s *Set) View(ctx context.Context) (View, error) {
	set, err := call[statefulSet](ctx, s, http.MethodGet, "apis/apps", "statefulsets/"+s.name, nil)
	if errors.Is(err, errNotFound) || errors.Is(err, errDenied) ||
		!set.Metadata.DeletionTimestamp.IsZero() {
		return View{}, ErrGone
	}
	if err != nil {
		return View{}, err
	}
	v := View{Replicas: set.Spec.Replicas}
	if v.Pods, err = s.pods(ctx, &set); err != nil {
		return View{}, err
	}
	if len(v.Pods) < v.Replicas && s.namespaceIsDeleted(ctx) {
		return View{}, ErrGone
	}
	return v, nil
}

// pods fetches the set's pods by name, because the permission to list pods would expose every pod of the namespace.
//
// After a scale-down, pods above the set's size still exist, and they disappear in any order. So the search continues
// until it has found as many of them as the set's status counts, and then up to the next gap, since the status may lag.
func (s *Set) pods(ctx context.Context, set *statefulSet) (map[int]Pod, error) {
	pods := map[int]Pod{}
	surplus := set.Status.Replicas - set.Spec.Replicas
	for i := range maxPods {
		p, err := call[pod](ctx, s, http.MethodGet, "api", "pods/"+s.podName(i), nil)
		switch {
		case err == nil:
			pods[i] = p.view(set.targetRevision())
			if i >= set.Spec.Replicas {
				surplus--
			}
		case !errors.Is(err, errNotFound):
			return nil, err
		case i >= max(set.Spec.Replicas, s.Self) && surplus <= 0:
			return pods, nil
		}
	}
	return pods, nil
}

// namespaceIsDeleted reports whether the namespace is known to be terminating. The StatefulSet does not show this: it
// exists until all its pods are gone, although Kubernetes no longer recreates them.
func (s *Set) namespaceIsDeleted(ctx context.Context) bool {
	namespace, err := call[struct{ Metadata metadata }](ctx, s, http.MethodGet, "api", "", nil)
	return err == nil && !namespace.Metadata.DeletionTimestamp.IsZero()
}

// targetRevision returns the revision that Kubernetes is rolling out to all pods. It returns "" if Kubernetes has not
// yet processed the latest spec, or if a partition or the OnDelete strategy restricts the rollout.
func (s *statefulSet) targetRevision() string {
	strategy := s.Spec.UpdateStrategy
	if s.Status.ObservedGeneration < s.Metadata.Generation || strategy.Type == "OnDelete" ||
		strategy.RollingUpdate.Partition > 0 {
		return ""
	}
	return s.Status.UpdateRevision
}

func (p *pod) view(targetRevision string) Pod {
	v := Pod{
		Outdated:     targetRevision != "" && p.Metadata.Labels[revisionLabel] != targetRevision,
		UnreadySince: p.Metadata.CreationTimestamp,
		Node:         p.Spec.NodeName,
		version:      p.Metadata.ResourceVersion,
	}
	var containersReady, gated bool
	for _, c := range p.Status.Conditions {
		switch c.Type {
		case "Ready":
			v.Ready, v.UnreadySince = c.Status == "True", c.LastTransitionTime
			gated = c.Reason == "ReadinessGatesNotReady"
		case "ContainersReady":
			containersReady = c.Status == "True"
		}
	}
	v.Unreachable = containersReady && !v.Ready && !gated
	if v.Ready {
		v.UnreadySince = time.Time{}
	}
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == serviceContainer {
			v.RunningSince = c.State.Running.StartedAt
		}
	}
	if m := &p.Metadata; !m.DeletionTimestamp.IsZero() {
		v.Grace = time.Duration(m.DeletionGracePeriodSeconds) * time.Second
		v.Deleted = m.DeletionTimestamp.Add(-v.Grace)
	}
	return v
}

// Delete deletes a pod with its usual grace period. It does nothing, and returns false, if the pod has changed since p
// was read: the pod may be ready by now, or may have been replaced.
func (s *Set) Delete(ctx context.Context, ordinal int, p Pod) (deleted bool, _ error) {
	// Marshal never fails for these types.
	options, _ := json.Marshal(map[string]metadata{"preconditions": {ResourceVersion: p.version}})
	_, err := call[struct{}](ctx, s, http.MethodDelete, "api", "pods/"+s.podName(ordinal), options)
	if errors.Is(err, errConflict) || errors.Is(err, errNotFound) {
		return false, nil
	}
	return err == nil, err
}

// DeleteCommand returns a kubectl command that deletes the given pods. It sets a short grace period, because a stopping
// pod otherwise waits for the other pods to be ready.
func (s *Set) DeleteCommand(ordinals ...int) string {
	command := "kubectl delete pod --namespace " + s.namespace + " --grace-period=30"
	for _, i := range ordinals {
		command += " " + s.podName(i)
	}
	return command
}

// LookupIP returns the current address of the pod with the given host name. DNS caches may lag by half a minute. The
// error is a [net.DNSError] with IsNotFound if there is no such pod.
func (s *Set) LookupIP(ctx context.Context, host string) ([]net.IPAddr, error) {
	name := strings.TrimSuffix(host, s.domain)
	if _, ok := s.ordinal(name); !ok {
		return nil, fmt.Errorf("%s is no pod of %s", host, s.name)
	}
	p, err := call[pod](ctx, s, http.MethodGet, "api", "pods/"+name, nil)
	if ip := net.ParseIP(p.Status.PodIP); err == nil && ip != nil {
		return []net.IPAddr{{IP: ip}}, nil
	}
	if err == nil || errors.Is(err, errNotFound) {
		err = &net.DNSError{Name: host, Err: "the pod does not run", IsNotFound: true}
	}
	return nil, err
}

func (s *Set) permitPath() string { return "configmaps/" + s.name + "-bootstrap" }

// Permit fetches the ConfigMap that says which pod may bootstrap the group. If the ConfigMap is missing, no pod may.
func (s *Set) Permit(ctx context.Context) (Permit, error) {
	m, err := call[configMap](ctx, s, http.MethodGet, "api", s.permitPath(), nil)
	if errors.Is(err, errNotFound) {
		return Permit{Withheld: true}, nil
	}
	return Permit{m.Data.Ticket, m.Data.Withheld != "", m.Metadata.ResourceVersion}, err
}

// Claim takes the right to bootstrap the group, by writing this pod's random token to a shared ConfigMap. It fails if
// the ConfigMap has changed since p was read.
func (s *Set) Claim(ctx context.Context, p Permit, ticket string) error {
	var m configMap
	m.Metadata.ResourceVersion, m.Data.Ticket = p.version, ticket
	patch, _ := json.Marshal(m) // never fails
	_, err := call[configMap](ctx, s, http.MethodPatch, "api", s.permitPath(), patch)
	return err
}

// call sends one Kubernetes API request. The path is relative to the pod's namespace, and may be empty.
func call[T any](ctx context.Context, s *Set, method, api, path string, body []byte) (T, error) {
	var answer T
	token, err := os.ReadFile(filepath.Join(s.account, "token")) // read each time: the token is rotated hourly
	if err != nil {
		return answer, err
	}
	r, err := http.NewRequestWithContext(ctx, method,
		"https://"+s.server+"/"+api+"/v1/namespaces/"+strings.TrimSuffix(s.namespace+"/"+path, "/"), bytes.NewReader(body))
	if err != nil {
		return answer, err
	}
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := s.client.Do(r)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK, http.StatusAccepted:
		err = json.NewDecoder(io.LimitReader(response.Body, maxAnswerBytes)).Decode(&answer)
	case http.StatusNotFound:
		err = errNotFound
	case http.StatusUnauthorized, http.StatusForbidden:
		err = errDenied
	case http.StatusConflict:
		err = errConflict
	default:
		err = errors.New(response.Status)
	}
	if err != nil {
		err = fmt.Errorf("the API server of Kubernetes: %s %s: %w", method, path, err)
	}
	return answer, err
}
