package bridge

// ArchiveDefault is embedded in node.Options. With it, packages service and cluster turn on the archive of the log without
// setting Options.ArchiveAge, which would also bound the log and the snapshots.
type ArchiveDefault struct{ isOn bool }

func (d *ArchiveDefault) archiveSwitch() *bool { return &d.isOn }

// NodeOptions is implemented by *node.Options.
type NodeOptions interface{ archiveSwitch() *bool }

// ArchiveByDefault gives a member an archive, unless its options say otherwise.
func ArchiveByDefault(o NodeOptions) { *o.archiveSwitch() = true }

// ArchivesByDefault reports whether [ArchiveByDefault] was called.
func ArchivesByDefault(o NodeOptions) bool { return *o.archiveSwitch() }
