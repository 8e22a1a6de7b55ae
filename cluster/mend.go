package cluster

type mender struct{}

func (c *Cluster) startMender() error { return nil }
