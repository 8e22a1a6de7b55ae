package sim

const wrongProcessFile = "internal/net/mesh/wrong_process.go"

// nameMutants are defects in noticing that a name has led to the wrong process. The seeds of TestNamesUnderFaults in package
// mesh must find them.
var nameMutants = []mutant{
	{"a stream to the wrong process lasts", "internal/net/mesh/lane_send.go", [][2]string{
		{"if l.checkProcess(s) {", "if l.checkProcess(s) && false {"}}},
	{"a connection for calls to the wrong process lasts", wrongProcessFile, [][2]string{
		{"return a != nil && time.Since(a.since)", "return false && time.Since(a.since)"}}},
	{"a member's ID proves that a stream is right", wrongProcessFile, [][2]string{
		{"own.life != 0 && theirs.life != 0", "own.life != 0 && theirs.life == own.life"}}},
	{"another deployment gets the messages of a sound member", wrongProcessFile, [][2]string{
		{"l.withholds.Store(best == otherDeployment)", "l.withholds.Store(false)"}}},
	{"a stream is wrong if its receiver advertises another address", wrongProcessFile, [][2]string{
		{"if hasRival || (", "if hasRival || r.advertised != p.addr || ("}}},
}
