package cluster

type router struct{}

func (c *Cluster) startRouter() error { return nil }
