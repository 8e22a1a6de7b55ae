// Package pack is the default codec of package typed: MessagePack, in the layout of go-msgpack,
// which other programs can use to read it.
//
// [Compile] looks at a type once, and refuses it if a value could come back changed. What it
// returns writes the one encoding that a value has, and reads it back exactly.
//
// The library uses go-msgpack for its own types, but can't for those of users. Its decoder (v2.1.5)
// reuses one variable for all the structs in a map, also with MapValueReset, so they come back
// sharing their slices and pointers. Its omitempty turns an empty map into nil, and without that no
// release could add a field. And digests must not depend on the version of a module that a program
// is built with.
package pack
