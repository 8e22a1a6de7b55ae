package matrix

import "github.com/jraft-go/jraft/test/internal/table"

const (
	// lost means that a member lacks an acknowledged write, has one twice, or has one that a restore has undone.
	lost table.Alarm = "lost"
	// lied means that the operation has reported success, but has not had its effect.
	lied table.Alarm = "lied"
	// stuck means that the operation was possible and safe, but has not succeeded within its bound.
	stuck table.Alarm = "stuck"
	// repeated means that the operation was possible and safe, but has succeeded only when it was repeated.
	repeated table.Alarm = "repeated"
	// mute means that the operation has neither succeeded nor failed, and that the health report names no cause.
	mute table.Alarm = "mute"
	// broke means that the first group accepted writes before the operation, and accepts none afterwards.
	broke table.Alarm = "broke"
	// stays means that the operation has not succeeded although the condition has ended.
	stays table.Alarm = "stays"
	// unclean means that the health report has a problem in the end, or that a member serves no reads.
	unclean table.Alarm = "unclean"
)
