package main

import (
	"flag"
	"net/http"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
)

func main() {
	flag.Parse()
	o := memberOptions()
	defer o.Transport.Close()
	o.Witness = true
	n := must(node.Start(o))
	serve(admin.Handler(n, everybody), http.NotFoundHandler(), n.Stop)
}
