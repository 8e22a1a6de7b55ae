package cluster

type operator struct{}

func (c *Cluster) startOperator() error { return nil }
