// Package report formats the output of "raftctl members" for one group, for Hosts and for a cluster.
package report

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/operate/remote"
)

// Of returns the report of a health check, which can also be encoded as JSON.
func Of(e remote.Examination) fmt.Stringer {
	switch {
	case e.Cluster != nil:
		return clusterReport{*e.Cluster}
	case e.View.Detailed:
		return newGroupReport(e.View)
	}
	return newHostsReport(e.View)
}
