// Package retention decides how much of its past a member keeps on disk, and when deleted data must be gone.
package retention
