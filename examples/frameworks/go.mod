module github.com/jraft-go/jraft/examples/frameworks

go 1.27.0

require (
	connectrpc.com/connect v1.21.1
	github.com/danielgtaylor/huma/v2 v2.42.0
	github.com/jraft-go/jraft v0.0.0-20270108190430-79a4e34c7e62
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.16.0 // indirect
)

replace github.com/jraft-go/jraft => ../../
