package rafttest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// role classifies a line of the schema file by what it describes, such as a field of the state or a command's argument.
type role int

const (
	// setting marks a schema line that describes an application-wide option: the version, the codec, custom snapshots,
	// or atomic commands.
	setting role = iota
	inState
	isCommand
	// inArgument marks a schema line that describes a command's argument, or one of its fields.
	inArgument
	// inResult marks a schema line that describes a command's result, or one of its fields.
	inResult
	inQuery
	isError
	isIndex
	// isKeyOrder marks a schema line that says how the keys of a typed.Map are sorted, if they are neither strings nor
	// integers.
	isKeyOrder
)

func roleOf(path string) role {
	switch rest := path[len(methodPath.FindString(path)):]; {
	case strings.HasPrefix(path, "state"):
		return inState
	case strings.HasPrefix(path, "query "):
		return inQuery
	case strings.HasPrefix(path, "error "):
		return isError
	case strings.HasPrefix(path, "index "):
		return isIndex
	case strings.HasPrefix(path, "keys of "):
		return isKeyOrder
	case strings.HasPrefix(rest, " argument"):
		return inArgument
	case strings.HasPrefix(rest, " result"):
		return inResult
	case rest == "":
		return isCommand
	}
	return setting
}

// parentOf returns the path of the struct that contains a field, or of the command or query that an argument or a
// result belongs to. It returns "" for a path without a parent.
func parentOf(path string) string {
	owner := methodPath.FindString(path)
	if r := roleOf(path); r == isError || r == isIndex || r == isKeyOrder || owner == path {
		return ""
	}
	if field := lastField.FindString(path); field != "" {
		return strings.TrimSuffix(path, field)
	}
	return owner
}

// comparison classifies the edits between the schemas of two releases as breaking or safe.
type comparison struct {
	was, now schema
	// always is the set of fields in command arguments that are encoded even if they are zero. Adding such a field
	// breaks a rolling upgrade.
	always       map[string]bool
	breaks, safe []string
}

// compareSchemas returns messages for the user on the edits that break compatibility, and on those that are safe.
func compareSchemas(was, now schema, always map[string]bool) (breaks, safe []string) {
	c := comparison{was: was, now: now, always: always}
	for _, path := range was.paths() {
		switch {
		case !c.corresponds(parentOf(path)), was[path] == now[path]:
		case now[path] == "":
			c.removed(path)
		default:
			c.changed(path)
		}
	}
	for _, path := range c.additions() {
		c.added(path)
	}
	return c.breaks, c.safe
}

// ownCodec reports whether the application uses a custom codec. If so, the library can't protect older members from
// commands that they can't decode.
func (c *comparison) ownCodec() bool { return strings.HasPrefix(c.now["codec"], "own") }

// corresponds reports whether a schema path, such as "state.Jobs.ID", and all its parents exist in both the old and the
// new schema. Their types must be unchanged, except that numeric types may have been widened.
func (c *comparison) corresponds(path string) bool {
	if path == "" {
		return true
	}
	was, now := c.was[path], c.now[path]
	isType := path != methodPath.FindString(path)
	return was != "" && now != "" && (!isType || sameOrWider(now, was)) && c.corresponds(parentOf(path))
}

// additions returns the paths of the fields, commands and other items that only the new schema has. It omits an item
// whose parent is itself new or has changed its type, because the parent is reported instead.
func (c *comparison) additions() []string {
	return slices.DeleteFunc(c.now.paths(), func(path string) bool {
		return c.was[path] != "" || !c.corresponds(parentOf(path))
	})
}

func (c *comparison) refuse(format string, args ...any) {
	c.breaks = append(c.breaks, fmt.Sprintf(format, args...))
}

func (c *comparison) allow(format string, args ...any) {
	c.safe = append(c.safe, fmt.Sprintf(format, args...))
}

// These maps supply the message for an incompatible schema change: what would break (harm), and what to do instead
// (cure).
var (
	harm = map[role]string{
		inState:    "Snapshots and backups that have it can't be restored.",
		inArgument: "The commands in the log that have it can't be replayed.",
		inResult:   "Retries with a key, and calls to a process of the other release, can't read it.",
	}
	cure = map[role]string{
		inState: "Keep the field as it is, and add a command that moves or clears its data. Delete it " +
			"when no snapshot or backup has it.",
		inArgument: "Keep the command as it is, and add one with another name and typed.Replaces.",
		inResult:   "Keep it, and add a field beside it.",
	}
)

const queryNote = "In a cluster, a call during the upgrade may fail with raft.ErrVersion, if it " +
	"reaches no replica whose program has the query as the caller knows it. Package client then repeats a GET on " +
	"another process. With typed.AllowMissingFields, a field that the replica's result lacks is zero instead."

const ungated = "With your own codec, nothing keeps such a call from the earlier release, whose " +
	"members then stop, or apply something else."

func (c *comparison) removed(path string) {
	switch r := roleOf(path); r {
	// The removed setting must be that of atomic commands, because all others appear in every schema.
	case setting:
		c.refuse("commands are no longer atomic. Those that rely on a rollback would keep the changes that they make " +
			"before an error, and a panic would stop every member. Remove typed.NoRollback.")
	case isCommand:
		c.refuse("%s is gone. A member that replays it stops. Keep it under this name, and stop calling "+
			"it; delete it when every member has a later snapshot.", path)
	case inQuery:
		c.allow("%s is gone. %s", path, queryNote)
	case isError:
		c.allow("%s is gone. In a retry of a command from before the upgrade, errors.Is fails for it.",
			path)
	case isIndex:
		c.removedIndex(path)
	case isKeyOrder:
		c.movedKeys(path)
	default:
		if successor := c.successorOf(path); successor != "" && !c.ownCodec() {
			name := strings.Trim(lastField.FindStringSubmatch(path)[1], `"`)
			c.refuse("%s is gone, and %s is new. %s To rename a field, keep its stored name with the tag "+
				"`codec:\"%s\"`.", path, successor, harm[r], name)
			return
		}
		c.refuse("%s is gone. %s %s", path, harm[r], cure[r])
	}
}

// successorOf returns a new field that has the same parent and type as the removed field at path, and so may be that
// field renamed. It returns "" if there is none.
func (c *comparison) successorOf(path string) string {
	for _, other := range c.additions() {
		if lastField.MatchString(path) && parentOf(other) == parentOf(path) &&
			c.now[other] == c.was[path] {
			return other
		}
	}
	return ""
}

func (c *comparison) changed(path string) {
	was, now := c.was[path], c.now[path]
	edit := fmt.Sprintf("%s has changed from %s to %s.", path, was, now)
	switch r := roleOf(path); {
	case r == setting:
		c.changedSetting(path, edit)
	case r == isIndex:
		c.changedIndex(path)
	case r == isKeyOrder:
		c.refuse("the %s were sorted %s, and are now sorted %s. Members of the two releases would read them in different "+
			"orders, so an upgraded member stops. Keep the fields of the key and their order, or move the data to a new Map.",
			path, was, now)
	case r == inQuery:
		c.allow("%s %s", edit, queryNote)
	case r == isCommand && c.was["atomic"] != "" && c.raisesVersion() && now == "since "+c.now["version"]:
		c.allow("%s That suits the fix of a panic. The command is refused %s.", edit, gated)
	case r == isCommand:
		c.refuse("%s typed.Since names the version that added the command, and never changes.", edit)
	case sameOrWider(now, was) && r == inArgument && c.ownCodec():
		c.refuse("%s %s %s", edit, ungated, cure[r])
	case typeName.ReplaceAllString(was, "#") == typeName.ReplaceAllString(now, "#"):
		c.refuse("%s If the type was only renamed or moved, and writes the same bytes, change its name "+
			"in the file. If not: %s %s", edit, harm[r], cure[r])
	case sameOrWider(now, was):
		c.allow("%s Use the wider range only in new commands: the earlier release can't read it.", edit)
	default:
		c.refuse("%s %s %s", edit, harm[r], cure[r])
	}
}

func (c *comparison) changedSetting(path, edit string) {
	switch {
	case path == "version" && c.raisesVersion():
		c.allow("%s Once the group has that version, the earlier release no longer starts; to keep the "+
			"way back open, use --hold-version.", edit)
	case path == "version":
		c.refuse("%s A member with a lower version than its group does not start: give typed.New the "+
			"option typed.Since(%s).", edit, c.was[path])
	case path == "codec":
		c.refuse("%s Nothing that is stored can be read. Start a new group, and copy the data with "+
			"commands.", edit)
	case c.now[path] != "own":
		c.refuse("the state has lost its methods Snapshot and Restore, and nothing else can read its " +
			"snapshots and backups. Keep them.")
	case c.raisesVersion():
		c.allow("the state now saves itself. Keep its fields for earlier snapshots, and let each " +
			"member catch up before you upgrade the next one.")
	default:
		c.refuse("the state now saves itself, which changes its digest. Give typed.New the option " +
			"typed.Since with the next version.")
	}
}

func (c *comparison) raisesVersion() bool {
	was, _ := strconv.ParseUint(c.was["version"], 10, 32)
	now, _ := strconv.ParseUint(c.now["version"], 10, 32)
	return now > was
}

const gated = "until all members run this release. After that there is no rollback"

func (c *comparison) added(path string) {
	switch roleOf(path) {
	case setting:
		c.allow("commands are now atomic. Failed commands are rolled back only once all members run this " +
			"release, so don't rely on that before the next one. A change that a command makes on purpose before it " +
			"returns an error is then lost.")
	case isCommand:
		c.allow("%s is new. It is refused %s.", path, gated)
	case inArgument:
		c.addedToArgument(path)
	case inState:
		c.addedToState(path)
	case isIndex:
		c.addedIndex(path)
	case isKeyOrder:
		c.movedKeys(path)
	case inQuery:
		c.allow("%s is new. %s", path, queryNote)
	case inResult:
		c.allow("%s is new. It is zero in retries of earlier commands, and in a cluster while the "+
			"leader runs the earlier release.", path)
	default:
		c.allow("%s is new.", path)
	}
}

func (c *comparison) addedToArgument(path string) {
	switch {
	case c.ownCodec():
		c.refuse("%s is new. %s %s", path, ungated, cure[inArgument])
	case c.always[path]:
		c.refuse("%s is new, and is sent even while it is zero. So every call from this release is "+
			"refused until all members run it. Make the field a pointer.", path)
	default:
		c.allow("%s is new. A call that sets it is refused %s. While it is zero, the command must do "+
			"what it did before.", path, gated)
	}
}

// addedToState decides whether a new state field is safe for a rolling upgrade. If an existing command set the field,
// old and new members would diverge. So the release must also add a command or an argument field, or raise the
// application's version.
func (c *comparison) addedToState(path string) {
	additions := c.additions()
	renamed := slices.ContainsFunc(c.was.paths(), func(old string) bool {
		return c.now[old] == "" && c.successorOf(old) == path
	})
	switch {
	case renamed:
	case c.ownCodec() && !strings.Contains(c.now[path], "omit"):
		c.refuse("%s is new. If your codec writes it while it is zero, the members seem to diverge "+
			"during the upgrade, and the earlier release can't read the snapshots. Give it a tag such as "+
			"`json:\",omitzero\"`.", path)
	case c.raisesVersion() || slices.ContainsFunc(additions, func(other string) bool {
		return roleOf(other) == isCommand || roleOf(other) == inArgument
	}):
		c.allow("%s is new. Set it only in a new command, or for a new field of an argument.", path)
	default:
		c.refuse("%s is new, but no command or argument is. If an old command sets it, the members' "+
			"states differ during the upgrade, and the earlier release can't read the snapshots. Set it in "+
			"a new command, or for a new field of an argument. If it need not be stored, tag it "+
			"`codec:\"-\"`.",
			path)
	}
}

// typeName matches a qualified type name such as pkg.Type. A schema lists a type by its name if the type has its own
// marshaling methods.
var typeName = regexp.MustCompile(`\w+\.\w+`)

var number = regexp.MustCompile(`\b(u?int|float)(8|16|32|64)\b`)

// sameOrWider reports whether the first type equals the second, or differs only by wider numeric types, such as []int64
// instead of []int32.
func sameOrWider(wide, narrow string) bool {
	if number.ReplaceAllString(wide, "#") != number.ReplaceAllString(narrow, "#") {
		return false
	}
	return slices.EqualFunc(number.FindAllStringSubmatch(wide, -1),
		number.FindAllStringSubmatch(narrow, -1), func(w, n []string) bool {
			wideBits, _ := strconv.Atoi(w[2])
			narrowBits, _ := strconv.Atoi(n[2])
			return (w[1] == n[1] && wideBits >= narrowBits) ||
				(w[1] == "int" && n[1] == "uint" && wideBits > narrowBits)
		})
}
