package sim

const filterFile = "typed/internal/btree/filter.go"

// filterMutants are defects of the filter of a unique index on disk. The seeds of TestFilterHidesNoDuplicate must find them.
var filterMutants = []mutant{
	{"a filter misses the keys of a checkpoint", filterFile, [][2]string{
		{"e.Value() != nil && f.covers(indexKey)", "e.Value() != nil && f.isComplete"}}},
	{"a filter answers before it is filled", filterFile, [][2]string{
		{"f.covers(indexKey) && *word&bits != bits", "*word&bits != bits"}}},
	{"a filter hides the recent changes", filterFile, [][2]string{
		{"return e.Key() == position", "return true"}}},
}
