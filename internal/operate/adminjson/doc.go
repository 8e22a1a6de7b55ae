// Package adminjson declares the JSON of package admin, for the handlers that write it and for
// raftctl and package placement, which read it. The reports of the routes below /placement are the
// model of package balance.
//
// Scripts and older releases read these objects, too: a field may be added, but never renamed or
// removed. A reader must tolerate the absence of every field that an older release lacks.
package adminjson
