package bridge

// Record is the unit in which two states are compared: an entry of a typed.Map or of a Go map, an element of a slice, or
// the value of any other field.
type Record struct {
	// Field is the path of the state's field as a JSON string, such as "Billing.Invoices".
	Field string
	// Key is the entry's key as a JSON string. It is empty outside a map.
	Key string
	// Value is JSON without line breaks.
	Value string
	// InSlice is true for an element of a slice.
	InSlice bool
	// IsSorted is true for an entry of a typed.Map. Those entries come in the order of StoredKey.
	IsSorted  bool
	StoredKey string
}
