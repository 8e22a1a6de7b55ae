package grpctransport

import (
	"sync"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// describeService adds the raft service to protobuf's global registry. gRPC's reflection lists every service of a
// server, and tools fail on a listed service that has no descriptor. The service's frames are not protobuf, so the
// descriptor gives them no fields.
var describeService = sync.OnceValue(func() error {
	const path, frame = "jraft/transport.proto", ".jraft.OpaqueFrame"
	// The application may have described the service itself, and a second registration would panic.
	files := protoregistry.GlobalFiles
	if _, err := files.FindDescriptorByName(serviceName); err == nil {
		return nil
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new(path), Package: new("jraft"), Syntax: new("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("OpaqueFrame")}},
		Service: []*descriptorpb.ServiceDescriptorProto{{
			Name: new("Transport"),
			Method: []*descriptorpb.MethodDescriptorProto{
				{Name: new(streamName), InputType: new(frame), OutputType: new(frame),
					ClientStreaming: new(true), ServerStreaming: new(true)},
				{Name: new(callName), InputType: new(frame), OutputType: new(frame), ServerStreaming: new(true)},
			},
		}},
	}, files)
	if err != nil {
		return err
	}
	return files.RegisterFile(file)
})
