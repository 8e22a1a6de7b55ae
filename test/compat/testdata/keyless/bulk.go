package main

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// submitter is a node.Session of a release that has pipelines.
type submitter interface {
	Submit(context.Context, []byte, func(node.Result, error), ...node.ApplyOption)
}

// bulkRoutes adds routes that count the five rows name/0 to name/4. The rows whose digits are in the parameter "fail" have no time.
func bulkRoutes(n *node.Node, count *typed.CommandOf[string, int], mux *http.ServeMux) {
	submitAll := func(w http.ResponseWriter, r *http.Request, submit func(context.Context, []byte, func(node.Result, error), ...node.ApplyOption)) {
		var pending sync.WaitGroup
		errs := make([]error, 5)
		for i := range errs {
			patience := time.Minute
			if strings.Contains(r.FormValue("fail"), strconv.Itoa(i)) {
				patience = 0
			}
			ctx, cancel := context.WithTimeout(r.Context(), patience)
			defer cancel()
			pending.Add(1)
			submit(ctx, count.Encode(r.PathValue("name")+"/"+strconv.Itoa(i)), func(result node.Result, err error) {
				if err == nil {
					_, err = count.Result(result.Value)
				}
				errs[i] = err
				pending.Done()
			})
		}
		pending.Wait()
		service.Reply(w, len(errs), cmp.Or(errs...))
	}
	mux.HandleFunc("POST /imports/{name}", func(w http.ResponseWriter, r *http.Request) { submitAll(w, r, n.SubmitWait) })
	mux.HandleFunc("POST /pipelines/{name}", func(w http.ResponseWriter, r *http.Request) {
		session, err := n.NewSession(r.Context())
		if err != nil {
			service.Reply(w, 0, err)
			return
		}
		defer session.Close(r.Context())
		submitAll(w, r, any(session).(submitter).Submit)
	})
}
