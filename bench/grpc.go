package main

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// plain is a gRPC codec for *[]byte.
type plain struct{}

func (plain) Name() string { return "plain" }

func (plain) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*[]byte))}, nil
}

func (plain) Unmarshal(data mem.BufferSlice, v any) error {
	data.CopyTo(*v.(*[]byte))
	return nil
}

const grpcWindow = 1 << 20

// measureGRPC sends messages to two other processes, over a gRPC stream to each, and waits for the
// first answer. That is what a linearizable read does, without Raft.
func measureGRPC(d time.Duration) (h workload.Histogram, err error) {
	answered := make(chan byte, members)
	var streams []grpc.ClientStream
	for range members - 1 {
		p, err := startProcess("echo", grpcCommand)
		if err != nil {
			return h, err
		}
		defer func() { _ = p.end() }()
		conn, stream, err := dialGRPC(p.addr)
		if err != nil {
			return h, err
		}
		defer conn.Close()
		streams = append(streams, stream)
		go func() {
			for buf := make([]byte, roundTripBytes); stream.RecvMsg(&buf) == nil; {
				answered <- buf[0]
			}
		}()
	}
	number := byte(0)
	return measureTrips(d, 0, func([]byte) error {
		number++
		for _, stream := range streams {
			buf := make([]byte, roundTripBytes)
			buf[0] = number
			if err := stream.SendMsg(&buf); err != nil {
				return err
			}
		}
		for <-answered != number { // skip late answers to earlier messages
		}
		return nil
	})
}

func dialGRPC(addr string) (*grpc.ClientConn, grpc.ClientStream, error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticConnWindowSize(grpcWindow)) // otherwise gRPC sends pings to size the window
	if err != nil {
		return nil, nil, err
	}
	both := grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	stream, err := conn.NewStream(context.Background(), &both, "/bench/Echo",
		grpc.ForceCodecV2(plain{}))
	return conn, stream, err
}

// runGRPC is the gRPC echo process for measureGRPC. It exits when its standard input is closed.
func runGRPC(in io.Reader, out io.Writer) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(control.Answer{Addr: listener.Addr().String()}); err != nil {
		return err
	}
	server := grpc.NewServer(grpc.ForceServerCodecV2(plain{}), grpc.StaticConnWindowSize(grpcWindow),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			buf := make([]byte, roundTripBytes)
			for {
				if err := stream.RecvMsg(&buf); err != nil {
					return err
				}
				if err := stream.SendMsg(&buf); err != nil {
					return err
				}
			}
		}))
	go func() {
		_, _ = io.Copy(io.Discard, in)
		server.Stop()
	}()
	return server.Serve(listener)
}
