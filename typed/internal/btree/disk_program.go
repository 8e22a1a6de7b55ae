package btree

// programKey is the key in the range of a stream under which a checkpoint stores the ID of the program that wrote it.
// Earlier releases read only the chunks, and delete the key along with the range.
const programKey = "program"

// SetProgram sets the ID that later checkpoints store. The ID "" stands for an unknown program. Call it before any other
// use of the Disk.
func (d *Disk) SetProgram(id string) { d.program = id }

// IsFromThisProgram reports whether the last checkpoint has the ID that was passed to [Disk.SetProgram].
func (d *Disk) IsFromThisProgram() bool {
	return d.program != "" && string(d.baseAt(d.stream).get(programKey)) == d.program
}
