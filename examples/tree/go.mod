module github.com/jraft-go/jraft/examples/tree

go 1.27.0

require (
	github.com/jraft-go/jraft v0.0.0-20270108190430-79a4e34c7e62
	github.com/tidwall/btree v1.8.2
)

require (
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/time v0.16.0 // indirect
)

replace github.com/jraft-go/jraft => ../../
