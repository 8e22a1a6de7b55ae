module github.com/jraft-go/jraft/test/others

go 1.27.0

require (
	github.com/cockroachdb/datadriven v1.0.3
	github.com/jraft-go/jraft v0.0.0-20270108190430-79a4e34c7e62
	github.com/stretchr/testify v1.12.1
	go.etcd.io/raft/v3 v3.7.0
)

require (
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/sys v0.51.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace github.com/jraft-go/jraft => ../../
