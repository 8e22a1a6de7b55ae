// Package wire encodes the commands, replies and snapshot heads of package typed. It has no state. The formats are in
// docs/internals/FORMAT.md.
package wire

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/keytable"
)

const (
	// OwnPrefix begins the names that the library adds to those of an application. No valid UTF-8, JSON or MessagePack
	// starts with this byte.
	OwnPrefix = "\xc1"
	// commandMagic is the prefix of every encoded command.
	commandMagic  = OwnPrefix + "t"
	formatVersion = 1
)

// These flags of a command correspond to the fields of [Envelope].
const (
	flagOwnCodec = 1 << 0
	flagKey      = 1 << 1
	flagAtomic   = 1 << 2
	flagExpiry   = 1 << 3
	flagRefused  = 1 << 4
	flagRequest  = 1 << 5
)

// IsCommand reports whether data claims to be an encoded [Envelope].
func IsCommand(data []byte) bool { return bytes.HasPrefix(data, []byte(commandMagic)) }

// Envelope is the decoded form of a command's log entry: the command's name, its encoded argument, and metadata such as
// the idempotency key.
type Envelope struct {
	OwnCodec bool
	Atomic   bool // the command is rolled back if its method returns an error
	Since    uint64
	Name     []byte
	Keyed    bool
	// Key is the hash of the idempotency key. It is valid only if Keyed is true.
	Key Hash
	// Limits are the typed.KeyLimits of the process that has sent the command. They are in the log entry so that all
	// members use the same limits. They are valid only if the command has an idempotency key.
	Limits Limits
	Arg    []byte

	// Refusal is the encoded error from the trial of an atomic command, or nil. If it is set, applying the entry
	// returns this error without running the command again.
	Refusal []byte

	// Expires is when the idempotency key expires, in Unix milliseconds, or 0 if the caller has set no expiry.
	Expires int64
	// ExpiryOmitted is true if the command has an typed.ExpiringKey, but the sender has left out the expiry time because
	// the leader had refused it. Stored entries have this mark, and must keep their effect.
	ExpiryOmitted bool

	// Request is the sender's hash of the name and of the argument without its random fields. It is valid only if
	// HasRequest is true.
	Request    Hash
	HasRequest bool
}

// Limits holds the limits on idempotency keys that typed.KeyLimits sets.
type Limits = keytable.Limits

// Hash is a SHA-256 hash, truncated to its first 16 bytes.
type Hash = keytable.Hash

// HashOf returns the hash of b.
func HashOf(b []byte) Hash {
	sum := sha256.Sum256(b)
	return Hash(sum[:len(Hash{})])
}

// Fingerprint hashes the name and the argument, to distinguish a retry from another command with the same key.
func (c *Envelope) Fingerprint() Hash {
	if c.HasRequest {
		return c.Request
	}
	var room [256]byte
	return HashOf(append(AppendBytes(room[:0], c.Name), c.Arg...))
}

// KeyCall returns the command as the table of keys sees it.
func (c *Envelope) KeyCall() *keytable.Call {
	return &keytable.Call{Keyed: c.Keyed, Limits: c.Limits, Expires: c.Expires, ExpiryOmitted: c.ExpiryOmitted}
}

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

// Encode returns the data of the command's log entry. The result shares no memory with c.
func (c *Envelope) Encode() []byte {
	var room [128]byte
	head := c.appendHead(room[:0])
	return append(append(make([]byte, 0, len(head)+len(c.Arg)), head...), c.Arg...)
}

// appendHead appends all that precedes the argument.
func (c *Envelope) appendHead(b []byte) []byte {
	b = append(b, commandMagic...)
	b = append(b, formatVersion, flag(c.OwnCodec, flagOwnCodec)|flag(c.Keyed, flagKey)|flag(c.Atomic, flagAtomic)|
		flag(c.Expires != 0, flagExpiry)|flag(c.Refusal != nil, flagRefused)|flag(c.HasRequest, flagRequest))
	b = binary.AppendUvarint(b, c.Since)
	// Encode the boolean c.ExpiryOmitted by padding the preceding varint with a redundant zero byte.
	if c.ExpiryOmitted {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	b = AppendBytes(b, c.Name)
	if c.Keyed {
		b = append(b, c.Key[:]...)
		for _, n := range [...]uint64{c.Limits.Keep, c.Limits.Keys, c.Limits.ResultBytes} {
			b = binary.AppendUvarint(b, n)
		}
	}
	if c.Expires != 0 {
		b = binary.AppendUvarint(b, uint64(c.Expires))
	}
	if c.HasRequest {
		b = append(b, c.Request[:]...)
	}
	if c.Refusal != nil {
		b = AppendBytes(b, c.Refusal)
	}
	return b
}

// DecodeEnvelope decodes the data of a log entry. The result points into b.
func DecodeEnvelope(b []byte) (c Envelope, err error) {
	rest, ok := bytes.CutPrefix(b, []byte(commandMagic))
	if !ok || len(rest) < 2 {
		return c, errors.New("it was not made by package typed")
	}
	flags := rest[1]
	if err := checkFormat(rest[0], flags&^(flagAtomic|flagExpiry|flagRefused|flagRequest)); err != nil {
		return c, err
	}
	r := Reader{rest: rest[2:]}
	c.OwnCodec, c.Keyed = flags&flagOwnCodec != 0, flags&flagKey != 0
	c.Atomic = flags&flagAtomic != 0
	c.Since = r.Number()
	since := rest[2 : len(rest)-len(r.rest)]
	c.ExpiryOmitted = c.Keyed && len(since) > 1 && since[len(since)-1] == 0
	c.Name = r.Bytes()
	if c.Keyed {
		copy(c.Key[:], r.take(uint64(len(c.Key))))
		c.Limits = Limits{Keep: r.Number(), Keys: r.Number(), ResultBytes: r.Number()}
	}
	if flags&flagExpiry != 0 {
		c.Expires = int64(r.Number())
	}
	c.HasRequest = flags&flagRequest != 0
	if c.HasRequest {
		copy(c.Request[:], r.take(uint64(len(c.Request))))
	}
	if flags&flagRefused != 0 {
		c.Refusal = r.Bytes()
	}
	c.Arg = r.rest
	if r.short {
		return c, errors.New("it is cut short")
	}
	if flags&flagRefused != 0 && (!c.Atomic || len(c.Refusal) == 0 || (c.Refusal[0] != ReplyRefusal && c.Refusal[0] != ReplyPanicked)) {
		return c, errors.New("its refusal is invalid")
	}
	if flags&flagExpiry != 0 && (!c.Keyed || c.Expires <= 0 || c.ExpiryOmitted) {
		return c, errors.New("the expiry of its key is invalid")
	}
	if c.HasRequest && !c.Keyed {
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

// ErrOtherCodec means that only one of the writer and the reader has the option typed.Codec.
var ErrOtherCodec = errors.New("it was encoded with another codec")
