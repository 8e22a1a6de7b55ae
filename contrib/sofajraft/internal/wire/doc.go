// Package wire has the messages of sofa-jraft, their encoding, and the pure translation of peers,
// configurations and entries.
//
// The messages are encoded by hand. Generated code would register the names of sofa-jraft's messages globally, and
// panic in a program that has already registered them.
package wire
