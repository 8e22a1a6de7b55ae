// Package check tests the alerts and the dashboard with the query engine of Prometheus, on the metrics of groups with
// injected faults. It is a separate module, so that importers don't depend on that engine.
package check
