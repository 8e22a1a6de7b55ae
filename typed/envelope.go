package typed

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/format"
)

// The format of commands and snapshots is in docs/internals/FORMAT.md.
const (
	// commandMagic is the prefix of every encoded command. No valid UTF-8, JSON or MessagePack starts with the byte
	// 0xc1, so other data is not mistaken for a command.
	commandMagic  = "\xc1t"
	formatVersion = 1
	// flagsOffset is the position of the flags byte in an encoded command.
	flagsOffset = len(commandMagic) + 1

	flagOwnCodec = 1 << 0
	// flagKey marks a command that has an idempotency key.
	flagKey = 1 << 1
	// flagAtomic marks a command whose changes are rolled back if it returns an error.
	flagAtomic = 1 << 2
	// flagExpiry marks a command with an [ExpiringKey], and the snapshots of a group that has ever applied such a
	// command.
	flagExpiry = 1 << 3
	// flagRefused marks a command that has failed on trial. The entry contains the error reply.
	flagRefused = 1 << 4
	// flagRequest marks a command that has the hash of its request; see [method.requestHash].
	flagRequest = 1 << 5
	// flagOwnSnapshot marks a snapshot written by the state's own Snapshot method.
	flagOwnSnapshot = 1 << 1
	// flagStaged marks the snapshot of a new group that still waits for a backup to be restored into it; see
	// bridge.Machine.AwaitBackup.
	flagStaged = 1 << 2
	// flagHeld marks the snapshot of a group whose timers, outgoing events and background work are suspended until
	// [Release] is called.
	flagHeld = format.TypedHeld
	// flagInFile marks a snapshot whose main stream has only a header. The actual data is in an attached file, whose
	// name is format.TypedFile.
	flagInFile = format.TypedInFile
)

// envelope is the decoded form of a command's log entry: the command's name, its encoded argument, and metadata such as
// the idempotency key.
type envelope struct {
	ownCodec bool
	atomic   bool // the command is rolled back if its method returns an error
	since    uint64
	name     []byte
	keyed    bool
	// key is the hash of the idempotency key. It is valid only if keyed is true.
	key hash
	// limits are the [KeyLimits] of the process that has sent the command. They are in the log entry so that all
	// members use the same limits. They are valid only if the command has an idempotency key.
	limits limits
	arg    []byte

	// refusal is the encoded error from the trial of an [Atomic] command, or nil. If it is set, applying the entry
	// returns this error without running the command again.
	refusal []byte

	// expires is when the idempotency key expires, in Unix milliseconds, or 0 if the caller has set no expiry.
	expires int64
	// expiryOmitted is true if the command has an [ExpiringKey], but the sender has left out the expiry time because
	// older members could not decode it.
	expiryOmitted bool

	// request is the sender's hash of the name and of the argument without its random fields. It is valid only if
	// hasRequest is true.
	request    hash
	hasRequest bool
}

// hash is a SHA-256 hash, truncated to its first 16 bytes.
type hash [16]byte

func hashOf(b []byte) hash {
	sum := sha256.Sum256(b)
	return hash(sum[:len(hash{})])
}

// fingerprint hashes the name and the argument, to distinguish a retry from another command with the same key.
func (c *envelope) fingerprint() hash {
	if c.hasRequest {
		return c.request
	}
	var room [256]byte
	return hashOf(append(appendBytes(room[:0], c.name), c.arg...))
}

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

func (c *envelope) append(b []byte) []byte {
	b = append(b, commandMagic...)
	b = append(b, formatVersion, flag(c.ownCodec, flagOwnCodec)|flag(c.keyed, flagKey)|flag(c.atomic, flagAtomic)|
		flag(c.expires != 0, flagExpiry)|flag(c.refusal != nil, flagRefused)|flag(c.hasRequest, flagRequest))
	b = binary.AppendUvarint(b, c.since)
	// Encode the boolean c.expiryOmitted by padding the preceding varint with a redundant zero byte. Older members
	// would reject a new flag bit, but they decode the padded varint as the same number.
	if c.expiryOmitted {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	b = appendBytes(b, c.name)
	if c.keyed {
		b = append(b, c.key[:]...)
		for _, n := range [...]uint64{c.limits.keep, c.limits.keys, c.limits.resultBytes} {
			b = binary.AppendUvarint(b, n)
		}
	}
	if c.expires != 0 {
		b = binary.AppendUvarint(b, uint64(c.expires))
	}
	if c.hasRequest {
		b = append(b, c.request[:]...)
	}
	if c.refusal != nil {
		b = appendBytes(b, c.refusal)
	}
	return append(b, c.arg...)
}

func decodeEnvelope(b []byte) (c envelope, err error) {
	rest, ok := bytes.CutPrefix(b, []byte(commandMagic))
	if !ok || len(rest) < 2 {
		return c, errors.New("it was not made by package typed")
	}
	flags := rest[1]
	if err := checkFormat(rest[0], flags&^(flagAtomic|flagExpiry|flagRefused|flagRequest)); err != nil {
		return c, err
	}
	r := fields{rest: rest[2:]}
	c.ownCodec, c.keyed = flags&flagOwnCodec != 0, flags&flagKey != 0
	c.atomic = flags&flagAtomic != 0
	c.since = r.number()
	since := rest[2 : len(rest)-len(r.rest)]
	c.expiryOmitted = c.keyed && len(since) > 1 && since[len(since)-1] == 0
	c.name = r.bytes()
	if c.keyed {
		copy(c.key[:], r.take(uint64(len(c.key))))
		c.limits = limits{r.number(), r.number(), r.number()}
	}
	if flags&flagExpiry != 0 {
		c.expires = int64(r.number())
	}
	c.hasRequest = flags&flagRequest != 0
	if c.hasRequest {
		copy(c.request[:], r.take(uint64(len(c.request))))
	}
	if flags&flagRefused != 0 {
		c.refusal = r.bytes()
	}
	c.arg = r.rest
	if r.short {
		return c, errors.New("it is cut short")
	}
	if flags&flagRefused != 0 && (!c.atomic || len(c.refusal) == 0 || (c.refusal[0] != replyRefusal && c.refusal[0] != replyPanicked)) {
		return c, errors.New("its refusal is invalid")
	}
	if flags&flagExpiry != 0 && (!c.keyed || c.expires <= 0 || c.expiryOmitted) {
		return c, errors.New("the expiry of its key is invalid")
	}
	if c.hasRequest && !c.keyed {
		return c, errors.New("it has the hash of a request, but no key")
	}
	return c, nil
}

// checkFormat checks the two bytes that follow the magic of a command or a snapshot.
func checkFormat(version, flags byte) error {
	if version != formatVersion || flags > 3 {
		return fmt.Errorf("it has version %d and flags %#x of package typed, and this program reads "+
			"version %d", version, flags, formatVersion)
	}
	return nil
}

var errOtherCodec = errors.New("it was encoded with another codec")

func appendBytes[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// fields reads varints and length-prefixed strings from a byte slice. Reading past the end returns zero values.
type fields struct {
	rest []byte
	// short is true once a read has gone past the end of the input.
	short bool
}

func (r *fields) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		*r = fields{short: true}
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *fields) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		*r = fields{short: true}
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *fields) bytes() []byte { return r.take(r.number()) }
