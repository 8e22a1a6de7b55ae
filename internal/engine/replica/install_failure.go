package replica

// installFailure returns why the replica fails to store the snapshot that it copies in the view v, or nil.
func (r *Replica) installFailure(v *View) error {
	if v.Installing.Last.Index == 0 {
		return nil
	}
	return r.snapshotter.InstallFailure(v.InstalledBytes)
}
