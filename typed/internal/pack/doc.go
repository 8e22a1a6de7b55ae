// Package pack is the default codec of package typed: MessagePack, in the layout of go-msgpack,
// which other programs can use to read it.
//
// [Compile] analyzes a type once, and rejects it if encoding and decoding could change a value. The resulting [Type]
// writes a canonical encoding of each value, and reads it back exactly.
//
// The library uses go-msgpack for its own types, but can't use it for users' types. Its decoder (v2.1.5) reuses one
// variable for all the structs in a map, even with MapValueReset, so the decoded structs share their slices and
// pointers. Its omitempty turns an empty map into nil, and without omitempty no release could add a field. Finally,
// digests must not depend on the version of a module that a program is built with.
package pack
