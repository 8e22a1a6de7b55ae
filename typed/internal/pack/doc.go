// Package pack is the default codec of package typed. It writes MessagePack that other programs can read with
// go-msgpack.
//
// [Compile] analyzes a type once, and rejects it if encoding and decoding could change a value. The resulting [Type]
// writes a canonical encoding of each value, and reads it back exactly.
//
// There are three reasons not to use go-msgpack (v2.1.5) for users' types. First, it decodes all structs in a map
// through one variable, even with MapValueReset, so they end up sharing slices and pointers. Second, its omitempty
// turns an empty map into nil, yet zero fields must be omitted so that old releases can read a struct that has gained a
// field. Third, members compare hashes of the encoded state, so the bytes must not vary with the version of a
// dependency.
package pack
