// The test suites are a module of their own, so that users don't download them and "go test ./..." stays quick.
module github.com/jraft-go/jraft/test

go 1.27.0

// The histories build raftctl from this module.
tool github.com/jraft-go/jraft/cmd/raftctl

require (
	github.com/anishathalye/porcupine v1.3.1
	github.com/hashicorp/raft-boltdb/v2 v2.3.1
	github.com/jraft-go/jraft v0.0.0-20270108190430-79a4e34c7e62
	github.com/jraft-go/jraft/contrib/hashicorp v0.0.0-20270108190430-79a4e34c7e62
	github.com/stretchr/testify v1.12.1
	go.etcd.io/bbolt v1.5.1
	google.golang.org/grpc v1.86.0
)

require (
	github.com/armon/go-metrics v0.4.1 // indirect
	github.com/boltdb/bolt v1.3.1 // indirect
	github.com/fatih/color v1.13.0 // indirect
	github.com/hashicorp/go-hclog v1.6.3 // indirect
	github.com/hashicorp/go-immutable-radix v1.3.0 // indirect
	github.com/hashicorp/go-metrics v0.5.4 // indirect
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	github.com/hashicorp/golang-lru v0.5.4 // indirect
	github.com/hashicorp/raft v1.7.3 // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/mattn/go-colorable v0.1.12 // indirect
	github.com/mattn/go-isatty v0.0.14 // indirect
	github.com/spf13/cobra v1.10.2 // indirect
	github.com/spf13/pflag v1.1.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.16.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace github.com/jraft-go/jraft => ../

replace github.com/jraft-go/jraft/contrib/hashicorp => ../contrib/hashicorp
