package sim

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// carelessDefect takes away one of the defaults that protect a careless operator.
type carelessDefect struct {
	mutant
	// In each of the columns of test/careless, a cell of the rows must raise the alarm. rows is a regular expression.
	columns     []string
	rows, alarm string
}

var (
	services = []string{"service", "service-cluster"}
	// typedColumns run a state machine of package typed.
	typedColumns = append([]string{"cluster"}, services...)
	// ownColumns leaves out the layer for hashicorp/raft, which has the defaults of that library.
	ownColumns = append([]string{"node", "host", "host-with-peers", "pilot"}, typedColumns...)
)

// A defect lists only the columns that depend on its code. For example, a Host has a stricter default for Bootstrap, and the
// autopilot learns from its seeds which deployment to join.
var carelessDefects = []carelessDefect{
	{mutant{"careless: empty members on several machines found a group", "internal/bootstrap/bootstrap.go", [][2]string{
		{"case f.isRemote:", "case false:"}}},
		[]string{"node", "pilot", "cluster"}, "volumes-of-all", "wrong"},
	{mutant{"careless: members that have had a log found a group", "internal/bootstrap/bootstrap.go", [][2]string{
		{"case f.HadLog:", "case false:"}}},
		[]string{"node"}, "logs-of-all-on-loopback", "wrong"},
	{mutant{"careless: seeds found their group twice", "autopilot/join.go", [][2]string{
		{"len(record.Chosen) > 0 && j.bootstrap.HadLog", "false"}}},
		[]string{"pilot", "cluster"}, "logs-of-young-group", "wrong"},
	{mutant{"careless: only the log says why a member waits", "internal/engine/replica/bootstrap.go", [][2]string{
		{"while the others run\"\n\t\tr.Latest.ExplainEmptyLog(why)", "while the others run\""}}},
		[]string{"node", "host"}, "nothing-set", "mute"},
	{mutant{"careless: the log does not warn that seeds wait", "autopilot/join.go", [][2]string{
		{"errors.Is(waiting, errWaitsByDefault)", "false"}}},
		[]string{"pilot", "cluster"}, "nothing-set", "mute"},
	{mutant{"careless: a port beyond loopback serves plain text", "internal/net/mesh/listener.go", [][2]string{
		{"o.TLS != nil || o.plaintext ||", "true ||"}}},
		ownColumns, "open-port-.*", "leaked"},
	{mutant{"careless: a copy dials the original", "internal/core/roster/copies.go", [][2]string{
		{"case v.move.isConfirmed:", "case true:"}}},
		ownColumns, "clone-of-.*|clone-during-outage", "wrong|down"},
	{mutant{"careless: a copy of a cluster sends requests to the original", "cluster/roster.go", [][2]string{
		{"if c.avoids(p) {", "if false {"}}},
		[]string{"cluster"}, "clone-of-one", "wrong"},
	{mutant{"careless: an empty member joins another deployment", "internal/core/roster/group_identity.go", [][2]string{
		{"case v.mayBeOtherDeployment(m):", ""}}},
		[]string{"node", "host", "host-with-peers"}, "recycled-address", "wrong"},
	{mutant{"careless: a backup has only what its member has applied", "node/backup.go", [][2]string{
		{"_, err := n.replica.Reader.Read(ctx, o); err != nil", "err := error(nil); err != nil"}}},
		append([]string{"hashicorp"}, ownColumns...), "backup-.*", "wrong"},
	{mutant{"careless: a service beyond loopback opens its port without TLS", "service/config.go", [][2]string{
		{`far != "" && c.TLS == "" && !c.PlainRaft`, `far != "" && false`}}},
		services, "open-port-own", "leaked"},
	{mutant{"careless: commands are not atomic", "typed/app.go", [][2]string{
		{"r.limits, r.atomic = defaultLimits, true", "r.limits = defaultLimits"}}},
		typedColumns, "command-.*", "wrong"},
	{mutant{"careless: a command may leave a time in a zone", "typed/internal/statetype/rollback.go", [][2]string{
		{`localTimes); field != "" {`, `localTimes); false {`}}},
		typedColumns, "time-in-zone", "wrong"},
	{mutant{"careless: a route without a key applies a retry again", "service/server.go", [][2]string{
		{"w.route.Client = clientOf(r)", ""}}},
		services, "keyless-retry", "wrong"},
	{mutant{"careless: local clients get a backup without a password", "service/guard.go", [][2]string{
		{"r.Method != http.MethodGet && r.Method != http.MethodHead", "false"}}},
		services, "lone-process-behind-forwarder", "leaked"},
	{mutant{"careless: a lone process opens a port for members", "service/portless.go", [][2]string{
		{"if !c.isAlone() ||", "if true ||"}}},
		services, "lone-process", "leaked"},
	{mutant{"careless: a held copy acts", "typed/internal/store/store.go", [][2]string{
		{"Held() bool { return s.data.held.Load() }", "Held() bool { return false }"}}},
		[]string{"service"}, "copy-of-backup", "acted"},
	{mutant{"careless: an empty seed joins a copy that has the real seeds", "internal/operate/discovery/agent.go", [][2]string{
		{"if c.Seedless {", "if false {"}, {"if a.mayBeHeldCopy() {", "if false {"}}},
		[]string{"service"}, "copy-of-backup", "wrong"},
}

func carelessMutants() (all []mutant) {
	for _, d := range carelessDefects {
		all = append(all, d.mutant)
	}
	return all
}

var failedCell = regexp.MustCompile(`failed \S+;`)

// failCareless plays cells of test/careless with each of those defects that is in list.
func failCareless(t *testing.T, list []mutant) {
	chosen := slices.DeleteFunc(carelessMutants(), func(m mutant) bool { return !m.isIn(list) })
	programs := plant(t, "../../test/careless", chosen, "-test.run", "TestCareless", "-cells", "/volume-of-one$")
	for _, d := range carelessDefects {
		if !d.isIn(chosen) {
			continue
		}
		t.Run(d.name, func(t *testing.T) {
			program := programs[d.name](t)
			for _, column := range d.columns {
				out, _ := runPlanted(program, d.name, "-test.run", "TestCareless", "-cells", "^"+column+"/("+d.rows+")$")
				assert.Regexp(t, "alarm: ("+d.alarm+")", out, "the column %s", column)
				t.Log(failedCell.FindAllString(out, -1))
			}
		})
	}
}
