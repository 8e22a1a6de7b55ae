// Package adminjson declares the JSON types of the admin API. The handlers of package admin write them, and packages
// remote and placement read them. The types for the /placement routes are in package balance instead.
//
// Scripts and the previous release read these objects too, so a field may be added, but never renamed or removed. A reader
// must tolerate missing fields in the response of the previous release.
package adminjson
