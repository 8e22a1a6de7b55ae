package pebblestate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

const progressInterval = 5 * time.Second

// verify checks every block of every table, and clears the suspicion if all are intact. Compactions must not have begun.
func (s *store) verify(options *pebble.Options) error {
	d := s.disk
	levels, err := s.db.SSTables()
	if err != nil {
		return err
	}
	tables := slices.Concat(levels...)
	var verifiedBytes, totalBytes uint64
	for _, table := range tables {
		totalBytes += table.Size
	}
	d.logger.Warn("verifying the state on disk, because a read has failed before", "bytes", totalBytes)
	loggedAt := time.Now()
	for _, table := range tables {
		if err := d.ctx.Err(); err != nil {
			return fmt.Errorf("verifying the state in %s: %w", d.dir, err)
		}
		name := table.BackingSSTNum.String() + ".sst"
		// Pebble may delete a table at any time if a range deletion covers it.
		if err := d.verifyTable(name, options); err != nil && !isNotExist(err) {
			return fmt.Errorf("%s: %w", name, err)
		}
		verifiedBytes += table.Size
		if time.Since(loggedAt) >= progressInterval {
			loggedAt = time.Now()
			d.logger.Info("verifying the state on disk", "verified", verifiedBytes, "bytes", totalBytes)
		}
	}
	d.logger.Info("the state on disk is intact")
	return d.remove(d.path(suspectFile))
}

func (d *disk) verifyTable(name string, options *pebble.Options) error {
	f, err := d.Open(d.path(name))
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		_ = f.Close()
		return err
	}
	reader, err := sstable.NewReader(context.Background(), readable, options.MakeReaderOptions())
	if err != nil {
		_ = readable.Close()
		return err
	}
	defer reader.Close()
	return reader.ValidateBlockChecksums()
}
