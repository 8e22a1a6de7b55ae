package pebblestate

// With cgo, Pebble's cache comes from malloc. The GNU C library gives threads separate arenas, and memory that is freed
// in one arena is of no use to the others. Goroutines move between threads, so in time each arena grows towards the
// size of the whole cache. With a single arena, the cache keeps its size.
//
// The limit affects only threads that start later. So a constructor sets it, before Go's runtime starts any.

/*
#include <stdlib.h>
#include <string.h>

#ifdef __GLIBC__
#include <malloc.h>

__attribute__((constructor)) static void limit_arenas(void) {
	const char *tunables = getenv("GLIBC_TUNABLES");
	if (getenv("MALLOC_ARENA_MAX") == NULL && (tunables == NULL || strstr(tunables, "arena_max") == NULL)) {
		mallopt(M_ARENA_MAX, 1);
	}
}
#endif
*/
import "C"
