package pebblestate

import (
	"syscall"
	"time"
)

const (
	descriptorRetryInterval = 50 * time.Millisecond
	// descriptorPatience limits the wait for a file descriptor. The shortage may never end, because the store's own tables,
	// or the connections of the requests that wait for the store, may have taken all descriptors.
	descriptorPatience = 5 * time.Minute
)

func lacksDescriptors(err error) bool { return isErrno(err, syscall.EMFILE, syscall.ENFILE) }

// retryWithoutDescriptors repeats an operation while the process or the system is out of file descriptors. A store that is
// being opened doesn't wait, since the limit is then simply too low.
func (d *disk) retryWithoutDescriptors(op func() error) error {
	err := op()
	if !lacksDescriptors(err) || !d.isOpen() {
		return err
	}
	d.warn("no file can be opened, so reads and writes of the state wait; raise the limit of open files", err)
	deadline := time.Now().Add(descriptorPatience)
	for lacksDescriptors(err) && time.Now().Before(deadline) && d.ctx.Err() == nil && d.sleep(descriptorRetryInterval) {
		err = op()
	}
	return err
}
