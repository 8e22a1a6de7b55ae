//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// etcd runs etcd's server, and calls its gRPC API over one connection to each member.
type etcd struct {
	g     *group
	conns map[*member]*grpc.ClientConn
	// formed is set once the cluster exists, so that a member without data must join it.
	formed bool
	next   atomic.Uint64
}

func newEtcd(g *group, config *tls.Config) (*etcd, error) {
	e := &etcd{g: g, conns: map[*member]*grpc.ClientConn{}}
	for _, m := range g.members {
		// With gRPC's default backoff, a restart would seem up to several seconds longer.
		conn, err := grpc.NewClient(m.clientAddr, grpc.WithTransportCredentials(credentials.NewTLS(config)),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff: backoff.Config{BaseDelay: pollEvery, Multiplier: 1, MaxDelay: pollEvery}, MinConnectTimeout: time.Minute,
			}))
		if err != nil {
			e.close()
			return nil, err
		}
		e.conns[m] = conn
	}
	return e, nil
}

func (e *etcd) describe(m *member) testbed.EtcdMember {
	described := testbed.EtcdMember{ID: m.id, Dir: m.dir, PeerAddr: m.peerAddr, ClientAddr: m.clientAddr}
	for _, m := range e.g.members {
		described.Founders = append(described.Founders, m.id+"=https://"+m.peerAddr)
	}
	return described
}

func (e *etcd) command(m *member) []string {
	args := append(append([]string{e.g.etcd}, e.describe(m).ServerFlags()...), "--log-level", "error",
		// etcd serves gRPC faster if HTTP has a separate port.
		"--listen-client-http-urls", "https://"+m.spareAddr,
		"--max-txn-ops", strconv.Itoa(maxBatch),
		"--quota-backend-bytes", strconv.FormatInt(2<<30+4*recordBytes*int64(e.g.records.count), 10))
	if e.formed {
		args = append(args, "--initial-cluster-state", "existing")
	}
	return args
}

func (e *etcd) kv(m *member) pb.KVClient { return pb.NewKVClient(e.conns[m]) }

func (e *etcd) maintenance(m *member) pb.MaintenanceClient {
	return pb.NewMaintenanceClient(e.conns[m])
}

func (e *etcd) status(ctx context.Context, m *member) (status, error) {
	s, err := e.maintenance(m).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return status{}, err
	}
	return status{Term: s.RaftTerm, Leads: s.Leader == s.Header.MemberId}, nil
}

func (e *etcd) write(ctx context.Context, m *member, batch ...record) error {
	txn := &pb.TxnRequest{Success: make([]*pb.RequestOp, len(batch))}
	for i, r := range batch {
		put := &pb.PutRequest{Key: []byte(r.Key), Value: r.Value}
		txn.Success[i] = &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	}
	_, err := e.kv(m).Txn(ctx, txn)
	return err
}

func (e *etcd) read(ctx context.Context, m *member, key string) ([]byte, error) {
	r, err := e.kv(m).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
	if err != nil || len(r.Kvs) == 0 {
		return nil, err
	}
	return r.Kvs[0].Value, nil
}

func (e *etcd) count(ctx context.Context, m *member) (int, error) {
	r, err := e.kv(m).Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
	return int(r.GetCount()), err
}

// report has a filter that no record passes. etcd applies it after reading the whole range, and so sends no values.
func (e *etcd) report(ctx context.Context, m *member) (int, error) {
	r, err := e.kv(m).Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, MinModRevision: math.MaxInt64})
	return int(r.GetCount()), err
}

// nextMember returns the members in turn, as etcd's client does.
func (e *etcd) nextMember() *member { return e.g.members[e.next.Add(1)%groupSize] }

func (e *etcd) put(ctx context.Context, r record) error {
	_, err := e.kv(e.nextMember()).Put(ctx, &pb.PutRequest{Key: []byte(r.Key), Value: r.Value})
	return err
}

func (e *etcd) get(ctx context.Context, key string) error {
	value, err := e.read(ctx, e.nextMember(), key)
	if err == nil && value == nil {
		return errNoKey
	}
	return err
}

// readmit removes the member, and adds it again, because etcd accepts no member that has lost its data.
func (e *etcd) readmit(ctx context.Context, leader, m *member) error {
	cluster := pb.NewClusterClient(e.conns[leader])
	list, err := cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		return err
	}
	e.formed = true
	// etcd refuses a change until the other members have been connected for five seconds.
	for _, listed := range list.Members {
		if listed.Name == m.id {
			err = whileUnhealthy(ctx, func() error {
				_, err := cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: listed.ID})
				return err
			})
		}
	}
	if err != nil {
		return err
	}
	return whileUnhealthy(ctx, func() error {
		_, err := cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"https://" + m.peerAddr}})
		return err
	})
}

func whileUnhealthy(ctx context.Context, change func() error) error {
	for {
		if err := change(); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) || !sleep(ctx, 10*pollEvery) {
			return err
		}
	}
}

func (*etcd) snapshot(context.Context, *member) error {
	return fmt.Errorf("%w: etcd has no such call", errNotMeasured)
}

// compare hashes the same revision on all members at once.
func (e *etcd) compare(ctx context.Context, leader *member) error {
	now, err := e.kv(leader).Range(ctx, &pb.RangeRequest{Key: []byte{0}})
	if err != nil {
		return err
	}
	var hashes [groupSize]uint32
	err = together(groupSize, func(i int) error {
		m := e.g.members[i]
		if err := e.g.awaitRead(ctx, m); err != nil {
			return err
		}
		r, err := e.maintenance(m).HashKV(ctx, &pb.HashKVRequest{Revision: now.Header.Revision})
		hashes[i] = r.GetHash()
		return err
	})
	if err == nil && (hashes[0] != hashes[1] || hashes[0] != hashes[2]) {
		err = fmt.Errorf("the states differ: their hashes are %x", hashes)
	}
	return err
}

func (e *etcd) backup(ctx context.Context, leader *member, w io.Writer) error {
	stream, err := e.maintenance(leader).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var chunk *pb.SnapshotResponse
		if chunk, err = stream.Recv(); err == nil {
			_, err = w.Write(chunk.Blob)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// restore stops all members, and starts a new cluster from the backup, because etcd can't restore while it runs.
func (e *etcd) restore(ctx context.Context, _ *member, file string) error {
	if _, err := exec.LookPath(e.g.etcdutl); err != nil {
		return fmt.Errorf("%w: there is no etcdutl", errNotMeasured)
	}
	for _, m := range e.g.members {
		if err := errors.Join(m.stop(ctx, syscall.SIGKILL), os.RemoveAll(m.data())); err != nil {
			return err
		}
	}
	err := together(groupSize, func(i int) error {
		args := append([]string{"snapshot", "restore", file}, e.describe(e.g.members[i]).IdentityFlags()...)
		if text, err := exec.CommandContext(ctx, e.g.etcdutl, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("etcdutl: %w: %s", err, text)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return e.g.start(ctx)
}

func (e *etcd) close() {
	for _, conn := range e.conns {
		_ = conn.Close() // fails only if it is closed
	}
}
