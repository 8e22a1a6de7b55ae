package pack

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Index is the definition of a typed.Index. It reads the keys of a value from the value's encoding, and calls no code
// of the user. So two programs whose indexes have the same [Index.Definition] derive the same keys from every value.
type Index struct {
	name   string
	unique bool
	key    *keyType
	// columns holds the field of the value for each part of the key.
	columns []keyColumn
	// list is the slice with an index key for each element. It is nil if a value has at most one key.
	list       *route
	conditions []condition
}

// route leads from an encoded value to one of its fields, which may be nested.
type route struct {
	// names holds the stored name of the field at each step. It is empty for the value itself.
	names []string
	// required is the number of leading values on the route, beginning with the outermost, that are or contain its last
	// pointer. If one of those values is missing, that pointer is nil. If a later value is missing, the field is zero.
	required int
	typ      *Type
	goType   reflect.Type
}

// keyColumn is a field that forms one part of an index key.
type keyColumn struct {
	route
	// inList is true if the route begins at an element of [Index].list.
	inList bool
}

// condition admits the values in which a field is set, or those in which it is not.
type condition struct {
	route
	set bool
}

// IndexSpec holds the arguments of typed.Index.
type IndexSpec struct {
	Name       string
	Key, Value reflect.Type
	// Fields holds the Go name of the field for each part of the key, such as "Address.City".
	Fields []string
	// Where holds the names of fields that must be set, or with a leading "!", that must not be.
	Where  []string
	Unique bool
}

// CompileIndex returns the index that spec describes, or an error that says how to correct spec.
func CompileIndex(spec IndexSpec) (*Index, error) {
	value, err := compileValue(spec.Value, placeOf(spec.Value))
	if err != nil {
		return nil, err
	}
	x := &Index{name: spec.Name, unique: spec.Unique}
	if x.key, err = compileKey(spec.Key); err != nil {
		return nil, err
	}
	if len(spec.Fields) != len(x.key.parts) {
		return nil, fmt.Errorf("it lists %d fields, and its key, a %v, has %d: make the key a struct with one field for "+
			"each, in the same order", len(spec.Fields), spec.Key, len(x.key.parts))
	}
	root := route{typ: value, goType: spec.Value}
	for i, name := range spec.Fields {
		want := partOf(reflect.New(spec.Key).Elem(), &x.key.parts[i]).Type()
		if err := x.addColumn(root, name, x.key.parts[i].typ, want); err != nil {
			return nil, err
		}
	}
	if err := x.key.checkOrder(spec.Fields); err != nil {
		return nil, err
	}
	for _, name := range spec.Where {
		if err := x.addCondition(root, name); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// checkOrder returns an error if the names of the key's fields show that they are in another order than the listed
// fields of the value. If their types are the same, nothing else would reveal that, and lookups would swap them.
func (k *keyType) checkOrder(fields []string) error {
	for i, part := range k.parts {
		matches := func(path string) bool { return strings.HasSuffix("."+path, "."+part.goName) }
		if part.goName != "" && !matches(fields[i]) && slices.ContainsFunc(fields, matches) {
			return fmt.Errorf("the key has the field %s in the place of %q: give the key's fields the order of the "+
				"listed ones", part.goName, fields[i])
		}
	}
	return nil
}

// addColumn makes the named field of the root value the next part of the key. That part has the type want.
func (x *Index) addColumn(root route, name string, part *Type, want reflect.Type) error {
	r, rest, err := root.follow(name)
	c := keyColumn{route: r}
	if err == nil && r.isSlice() {
		if x.list != nil && !slices.Equal(x.list.names, r.names) {
			return fmt.Errorf("%s is in a second slice, and an index can have only one", name)
		}
		x.list, c.inList = &r, true
		c.route, _, err = route{typ: r.typ.elem, goType: r.goType.Elem()}.follow(rest)
	}
	if err != nil {
		return err
	}
	// Integers may differ in width, and strings in the name of their type.
	sameType := c.goType == want || (part.form != formBinary && part.form != formBytes)
	if c.typ.form != part.form || !sameType {
		return fmt.Errorf("the field %q is a %v, and the key has a %v in its place", name, c.goType, want)
	}
	x.columns = append(x.columns, c)
	return nil
}

func (x *Index) addCondition(root route, name string) error {
	name, negated := strings.CutPrefix(name, "!")
	r, rest, err := root.follow(name)
	if err != nil {
		return err
	}
	isPointer := r.required > len(r.names)
	if name == "" || rest != "" || (!isPointer && (r.typ.form == formStruct || (r.typ.form == formList && !r.isSlice()))) {
		return fmt.Errorf("Where(%q) needs a field that is neither a struct nor an array, and is not in a slice", name)
	}
	x.conditions = append(x.conditions, condition{r, !negated})
	return nil
}

// follow extends the route by the fields in path, such as "Address.City", and through all pointers. It stops at a
// slice, and returns the rest of the path.
func (r route) follow(path string) (_ route, rest string, _ error) {
	for {
		if r.typ.form == formPointer {
			r.typ, r.goType, r.required = r.typ.elem, r.goType.Elem(), len(r.names)+1
		}
		if path == "" || r.isSlice() {
			return r, path, nil
		}
		var name string
		name, path, _ = strings.Cut(path, ".")
		f, err := r.field(name)
		if err != nil {
			return r, "", err
		}
		r.names, r.typ, r.goType = append(slices.Clip(r.names), f.name), f.typ, r.goType.FieldByIndex(f.index).Type
	}
}

// field returns the stored field with the given Go name, of the struct at the end of the route.
func (r route) field(name string) (field, error) {
	var names []string
	for _, f := range r.typ.fields {
		if declared, _ := r.goType.FieldByName(name); slices.Equal(declared.Index, f.index) {
			return f, nil
		}
		names = append(names, f.goName)
	}
	return field{}, fmt.Errorf("%v has no stored field %q; it has %q", r.goType, name, names)
}

func (r route) isSlice() bool { return r.typ.form == formList && r.goType.Kind() == reflect.Slice }

// Name implements btree.Keyer.
func (x *Index) Name() string { return x.name }

// Unique implements btree.Keyer.
func (x *Index) Unique() bool { return x.unique }

// Definition describes all that decides the content of the index, such as "Owner, Tags[] where !Deleted". It uses the
// stored names of the fields. Members compare definitions, so the text must never change.
func (x *Index) Definition() string {
	var columns, conditions []string
	for _, c := range x.columns {
		path := strings.Join(c.names, ".")
		if c.inList {
			path = strings.TrimSuffix(strings.Join(x.list.names, ".")+"[]."+path, ".")
		}
		columns = append(columns, cmp.Or(path, "."))
	}
	for _, c := range x.conditions {
		path := strings.Join(c.names, ".")
		if !c.set {
			path = "!" + path
		}
		conditions = append(conditions, path)
	}
	text := strings.Join(columns, ", ")
	if conditions != nil {
		slices.Sort(conditions)
		text += " where " + strings.Join(conditions, ", ")
	}
	return text
}

// Columns returns the number of fields in the index's key.
func (x *Index) Columns() int { return len(x.columns) }

// Fields returns the stored names on the way from a value to each field of the key, and then to that of each condition.
func (x *Index) Fields() (paths [][]string) {
	for _, c := range x.columns {
		if c.inList {
			paths = append(paths, slices.Concat(x.list.names, c.names))
		} else {
			paths = append(paths, c.names)
		}
	}
	for _, c := range x.conditions {
		paths = append(paths, c.names)
	}
	return paths
}

// HasKeyForZero reports whether the index has the values in which no field is set.
func (x *Index) HasKeyForZero() bool {
	return x.list == nil && !slices.ContainsFunc(x.columns, func(c keyColumn) bool { return c.required > 1 }) &&
		!slices.ContainsFunc(x.conditions, func(c condition) bool { return c.set })
}

// Content implements btree.Keyer. It is stored on disk, and a change makes members build their indexes again.
func (x *Index) Content() string {
	return fmt.Sprintf("%s; %q; unique: %t", x.Definition(), x.key.appendKinds(nil), x.unique)
}

// Split implements btree.Keyer.
func (x *Index) Split(position string) (indexKey, key string) {
	n := 0
	for i := range x.key.parts {
		n += x.key.parts[i].typ.width(position[n:])
	}
	return position[:n], position[n:]
}

// Positions implements btree.Keyer.
func (x *Index) Positions(key string, value []byte) (positions []string) {
	for i := range x.conditions {
		if c := &x.conditions[i]; c.isSet(value) != c.set {
			return nil
		}
	}
	if x.list == nil {
		return x.appendPosition(nil, key, value, nil)
	}
	list, elements, _ := x.list.find(value)
	for r := (reader{b: elements}); list.number > 0; list.number-- {
		positions = x.appendPosition(positions, key, value, r.b)
		r.skip()
	}
	slices.Sort(positions)
	return slices.Compact(positions)
}

// appendPosition appends the position for one element of x.list, or for the whole value if there is no list. It appends
// nothing if a field of the key is behind a nil pointer.
func (x *Index) appendPosition(positions []string, key string, value, element []byte) []string {
	b := make([]byte, 0, 128)
	for i := range x.columns {
		c, from := &x.columns[i], value
		if c.inList {
			from = element
		}
		it, _, depth := c.find(from)
		if depth < c.required {
			return positions
		}
		b = c.appendKey(b, it)
	}
	return append(positions, string(append(b, key...)))
}

// appendKey is like [keyType.append], but takes the field's encoded value. The zero item stands for the zero value.
func (c *keyColumn) appendKey(b []byte, it item) []byte {
	switch c.typ.form {
	case formBool:
		return appendBoolKey(b, it.number == 1)
	case formInt:
		return be.AppendUint64(b, it.number^signBit)
	case formUint:
		return be.AppendUint64(b, it.number)
	case formTime:
		if it.data == nil {
			return appendTimeKey(b, time.Time{})
		}
		return appendTimeKey(b, timeOf(it.data))
	case formBytes:
		if it.data == nil && c.goType.Kind() == reflect.Array {
			it.data = make([]byte, c.goType.Len())
		}
	case formBinary:
		if c.typ.own.isZero(it.data) {
			it.data = nil
		}
	}
	return appendTextKey(b, it.data)
}

// find reads the header of the field at the end of the route, and returns the bytes after that header. depth counts the
// values on the route that are present, beginning with the outermost. If one is omitted or nil, the item is zero.
func (r *route) find(value []byte) (it item, rest []byte, depth int) {
	in := reader{b: value}
	for {
		it = in.next()
		if it.form == formPointer {
			return item{}, nil, depth
		}
		depth++
		if depth > len(r.names) {
			return it, in.b, depth
		}
		for it.number > 0 && string(in.next().data) != r.names[depth-1] {
			in.skip()
			it.number--
		}
		if it.number == 0 {
			return item{}, nil, depth
		}
	}
}

// isSet reports whether the field at the end of the route is neither zero nor empty.
func (r *route) isSet(value []byte) bool {
	it, _, depth := r.find(value)
	switch {
	case depth <= len(r.names):
		return false
	case depth == r.required:
		// The field is a pointer, and is not nil.
		return true
	case it.form == formList, it.form == formMap:
		return it.number > 0
	case it.form == formBytes:
		return len(it.data) > 0 && !r.typ.own.isZero(it.data)
	}
	// A struct omits a string, a number or a time that is zero.
	return true
}

// Each position of a value repeats the Map's key, and the fields that are not in the slice. The memory for a value can
// thus grow with the square of its size. [Index.checkSize] accepts a value that stays within either of these limits on
// the repeated bytes.
const maxRepeatedPerKey, maxRepeatedPerValue = 256, 1 << 20

// checkSize panics if the positions of a value would need far more memory than the value itself.
func (x *Index) checkSize(key string, value []byte) {
	if x.list == nil {
		return
	}
	repeated := uint64(len(key))
	for i := range x.columns {
		if c := &x.columns[i]; !c.inList {
			it, _, _ := c.find(value)
			repeated += uint64(len(it.data))
		}
	}
	list, _, _ := x.list.find(value)
	if repeated > maxRepeatedPerKey && repeated*list.number > maxRepeatedPerValue {
		panic(Misuse(fmt.Sprintf("typed: the index %q would copy %d bytes into each of %d keys; limit the slice or the texts",
			x.name, repeated, list.number)))
	}
}

// Indexes lists the indexes of one field of a state. Each field that is a typed.Map has its own, even an empty one.
type Indexes []*Index

// LimitSizes makes [Table.Set] panic for a value that would take too much memory in an index, until the next call of
// [Table.Settle]. If a command has assigned the table to the field, LimitSizes checks all its values at once.
func (t *Table) LimitSizes(field *Indexes) {
	t.limits = field
	if t.indexes == field || t.tree == nil || len(*field) == 0 {
		return
	}
	for e := range t.tree.Entries() {
		field.checkSize(e.Key(), e.Value())
	}
}

func (all Indexes) checkSize(key string, value []byte) {
	for _, x := range all {
		x.checkSize(key, value)
	}
}

// Settle ends a command, or the loading of a state. It builds those of the field's indexes that the table lacks, as it
// does after an assignment to the field. It returns a unique index in which the command has left a duplicate, or nil.
func (t *Table) Settle(field *Indexes) (violated *Index) {
	assigned := t.indexes != field
	t.indexes, t.limits = field, nil
	if t.tree == nil {
		return nil
	}
	for _, x := range *field {
		if index := t.tree.Index(x); violated == nil && index.Duplicates() > 0 && (assigned || index.Collides()) {
			violated = x
		}
	}
	t.tree.ForgetCollisions()
	return violated
}

// Duplicates returns how many values would have to change to leave no duplicate in the unique index x.
func (t *Table) Duplicates(x *Index) int { return t.tree.Index(x).Duplicates() }
