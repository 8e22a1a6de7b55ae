package pack

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// randomOutline returns an outline with 25 fields in each of the given number of structs, and with all other kinds of types.
func randomOutline(seed uint64, structs int) *Outline {
	r, o := rand.New(rand.NewPCG(seed, 0)), NewOutline(nil)
	anyPart := func() int {
		if r.IntN(5) > 0 {
			return 1 + r.IntN(plainParts-1)
		}
		return plainParts + 1 + r.IntN(2*structs)
	}
	for i := range structs {
		p := part{code: partStruct, name: fmt.Sprint("T", i)}
		for range 25 {
			p.addField(fmt.Sprint(r.Uint32()), anyPart())
		}
		other := []part{{code: partPointer, elem: anyPart()}, {code: partSlice, elem: anyPart()}, {code: partByteArray, length: 7},
			{code: partArray, length: 3, elem: anyPart()}, {code: partMap, key: anyPart(), elem: anyPart()}}[i%5]
		other.name = fmt.Sprint("U", i)
		o.parts[plainParts].addField(p.name, len(o.parts))
		o.parts = append(o.parts, p, other)
	}
	return o
}

func encodedSketch(full *Outline) []byte {
	o := NewOutline(nil)
	o.AddSketch(full)
	return o.Append(nil)
}

func TestSketchRevealsAnOutlineExactlyOrNotAtAll(t *testing.T) {
	slow.Test(t)
	const structs = 400
	for seed := range uint64(10) {
		own, other, edits := randomOutline(seed, structs), randomOutline(seed, structs), SketchEdits
		if seed%10 == 0 {
			edits *= 2
		}
		for i := range edits {
			[]*Outline{own, other}[i%2].parts[plainParts+1+2*(i%structs)].addField(fmt.Sprint("new", seed, i), partString)
		}
		received, err := DecodeOutline(encodedSketch(other))
		require.NoError(t, err)

		got, ok := received.Expand(own)

		require.Equal(t, edits == SketchEdits, ok, "seed %d", seed)
		if ok {
			// Let each root contain itself, so that one comparison covers all types.
			got.parts[plainParts].addField("", plainParts)
			other.parts[plainParts].addField("", plainParts)
			require.True(t, got.Holds(nil, other) && other.Holds(nil, got), "seed %d", seed)
		}
	}
}

// Members of different releases read each other's sketches.
func TestSketchKeepsItsFormat(t *testing.T) {
	sum := sha256.Sum256(encodedSketch(randomOutline(1, 10)))
	require.Equal(t, "428493d48806d782", fmt.Sprintf("%x", sum[:8]))
}

func FuzzSketch(f *testing.F) {
	own := randomOutline(1, 5)
	f.Add(encodedSketch(randomOutline(2, 5)), uint32(rootID), uint32(partBool), hashName(""))
	f.Fuzz(func(t *testing.T, data []byte, from, to, label uint32) {
		// Random bytes don't pass an edge's checksum, so add an edge directly too.
		edges := own.edges()
		edges[edge{typeID(from), typeID(to), label}] = true
		outlines := []*Outline{fromEdges(edges)}
		if o, err := DecodeOutline(data); err == nil {
			o.Unknown(own)
			o, _ = o.Expand(own)
			outlines = append(outlines, o)
		}
		for _, o := range outlines {
			if o != nil {
				own.Retypes([]byte("T0"), o)
				o.Layout([]string{"A"})
				_, err := DecodeOutline(o.Append(nil))
				require.NoError(t, err)
			}
		}
	})
}
