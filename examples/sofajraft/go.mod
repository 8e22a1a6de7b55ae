module github.com/jraft-go/jraft/examples/sofajraft

go 1.27.0

require (
	github.com/jraft-go/jraft v0.0.0-20270108190430-79a4e34c7e62
	github.com/jraft-go/jraft/contrib/sofajraft v0.0.0-20270108190430-79a4e34c7e62
	github.com/stretchr/testify v1.12.1
)

require (
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.16.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/grpc v1.86.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace (
	github.com/jraft-go/jraft => ../../
	github.com/jraft-go/jraft/contrib/sofajraft => ../../contrib/sofajraft
)
