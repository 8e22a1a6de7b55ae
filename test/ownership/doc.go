// Package ownership checks that what the library hands out belongs to the caller, and that the library keeps nothing that a caller
// has passed in. Its test overwrites all such memory, and then checks that no overwritten value comes back, and that the
// groups still work.
package ownership
