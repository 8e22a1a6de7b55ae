package pack_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"net/url"
	"reflect"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// decimal is like the usual decimals: its zero value comes back with a pointer to 0.
type decimal struct{ n *big.Int }

func (d decimal) MarshalBinary() ([]byte, error) {
	if d.n == nil {
		return []byte("0"), nil
	}
	return d.n.MarshalText()
}

func (d *decimal) UnmarshalBinary(b []byte) error {
	d.n = new(big.Int)
	return d.n.UnmarshalText(b)
}

func (d decimal) String() string {
	b, _ := d.MarshalBinary()
	return string(b)
}

// money is like a decimal, but its zero value can't be used.
type money struct{ n *big.Int }

func (m money) MarshalBinary() ([]byte, error) { return m.n.GobEncode() }
func (m *money) UnmarshalBinary(b []byte) error {
	m.n = new(big.Int)
	return m.n.GobDecode(b)
}

// nullID is like uuid.NullUUID: it refuses what it writes for its zero value.
type nullID struct {
	id    byte
	valid bool
}

func (n nullID) MarshalBinary() ([]byte, error) {
	if !n.valid {
		return nil, nil
	}
	return []byte{n.id}, nil
}

func (n *nullID) UnmarshalBinary(b []byte) error {
	if len(b) != 1 {
		return errors.New("an id has one byte")
	}
	*n = nullID{b[0], true}
	return nil
}

// fragile panics for its zero value.
type fragile struct{ b *byte }

func (f fragile) MarshalBinary() ([]byte, error) { return []byte{*f.b}, nil }
func (f *fragile) UnmarshalBinary(b []byte) error {
	f.b = &b[0]
	return nil
}

type day struct{ time.Time }

func lasting[T any](t require.TestingT) *pack.Type {
	typ, err := pack.Compile(reflect.TypeFor[T](), pack.Rules{Lasting: true})
	require.NoError(t, err)
	return typ
}

func TestAZeroFieldIsNotWrittenWhateverItsMethodsDo(t *testing.T) {
	type added struct {
		X       int16
		Price   decimal
		Prices  [2]decimal
		Parent  nullID
		Fragile fragile
		Inner   struct{ Price decimal }
	}
	require.Equal(t, encode(t, point{X: 1}), encode(t, added{X: 1}))
	survives(t, added{X: 1})

	// A state gets back the set that it had. A command gets one to which it can add.
	type tagged struct{ Tags set }
	b, err := lasting[tagged](t).Append(nil, &tagged{})
	require.NoError(t, err)
	require.Equal(t, "\x80", string(b))
	var arg tagged
	require.NoError(t, decode(encode(t, tagged{}), &arg))
	require.NotNil(t, arg.Tags.has)
}

func TestAnArgumentGetsThePointerThatItAlwaysGot(t *testing.T) {
	type payment struct {
		Tip   money
		Parts [1]money
	}
	var arg payment
	require.NoError(t, decode(encode(t, payment{}), &arg))
	require.NotNil(t, arg.Tip.n)
	require.NotNil(t, arg.Parts[0].n)
	released, err := typeOf[payment]().AppendWith(nil, &payment{}, pack.KeepZero)
	require.NoError(t, err)
	require.Equal(t, released, encode(t, payment{}))
}

func TestCodecThatIgnoresMethodsIsDetected(t *testing.T) {
	type account struct {
		Balances map[string]money
		Limit    *big.Int
		Home     url.URL // its exported fields are all there is, unless it has a user
		Opened   day
	}
	typ, err := pack.Compile(reflect.TypeFor[account](), pack.Rules{Foreign: true})
	require.NoError(t, err)
	typ.SetCodec(json.Marshal, json.Unmarshal)
	a := account{map[string]money{"ann": {}}, big.NewInt(7), url.URL{Host: "a"}, day{time.Now()}}
	require.NoError(t, typ.CheckCodec(&a))
	require.Empty(t, typ.Inspect(&a, 100).Losses())

	a.Home.User = url.User("ann")
	require.ErrorContains(t, typ.CheckCodec(&a), "account.Home is lost or changed by the codec")
	a.Balances["bob"] = money{big.NewInt(5)}
	require.Contains(t, typ.Inspect(&a, 100).Losses()[0],
		"account.Balances[] is lost or changed by the codec, which may not call its MarshalBinary")

	typ.SetCodec(func(any) ([]byte, error) { panic("only whole states") }, json.Unmarshal)
	require.NoError(t, typ.CheckCodec(&a))
}

func TestAZeroValueThatIsRefusedByItsOwnMethod(t *testing.T) {
	ids := []nullID{{}, {7, true}}
	survives(t, ids)
	require.NoError(t, typeOf[[]nullID]().Decode(encode(t, ids), new([]nullID)))
	_, err := typeOf[[]fragile]().Append(nil, &[]fragile{{}})
	require.ErrorContains(t, err, "MarshalBinary of pack_test.fragile: panic")
}

func TestDigestsDontTellAZeroFromADecodedOne(t *testing.T) {
	type order struct {
		Parent nullID
		Price  decimal
	}
	const released = "\x82\xa6Parent\xc4\x00\xa5Price\xc4\x010" // by 8c3307c8
	typ := lasting[order](t)
	var decoded order
	require.NoError(t, typ.Decode([]byte(released), &decoded))
	require.NotZero(t, decoded)
	for rule, want := range map[pack.Zeros]string{pack.KeepZero: released, pack.OmitBlank: "\x80"} {
		for _, o := range []order{{}, decoded} {
			b, err := typ.AppendWith(nil, &o, rule)
			require.NoError(t, err)
			require.Equal(t, want, string(b))
		}
	}
}

func TestAWrappedTimeIsTheSameInEveryZone(t *testing.T) {
	defer func(local *time.Location) { time.Local = local }(time.Local)
	first := day{time.Date(2027, 3, 25, 9, 0, 0, 0, time.FixedZone("", 3600))}
	for _, zone := range []string{"Europe/Berlin", "UTC"} {
		var err error
		time.Local, err = time.LoadLocation(zone)
		require.NoError(t, err)
		var got struct{ day }
		require.NoError(t, decode(encode(t, first), &got))
		require.Equal(t, "2027-04-01 09:00:00 +0100 +0100", got.AddDate(0, 0, 7).String(), zone)
	}
}

type (
	stamp struct {
		time.Time
		Text string
	}
	writes struct{ B []byte }
	reads  struct{ C []byte }
	// cached derives a field from what it embeds.
	cached struct {
		writes
		Length int
	}
	generic[T any] struct {
		writes
		Value T
	}
	byValue struct {
		writes
		N int
	}
)

func (w writes) MarshalBinary() ([]byte, error)     { return w.B, nil }
func (r *reads) UnmarshalBinary([]byte) error       { return nil }
func (c *cached) UnmarshalBinary([]byte) error      { return nil }
func (*generic[T]) MarshalBinary() ([]byte, error)  { return nil, nil }
func (*generic[T]) UnmarshalBinary(b []byte) error  { return nil }
func (byValue) MarshalBinary() (b []byte, _ error)  { return }
func (*byValue) UnmarshalBinary(b []byte) (_ error) { return }

func TestInheritedMethodsLoseNoField(t *testing.T) {
	type (
		wrapped struct{ stamp }
		halves  struct {
			writes
			reads
		}
		link struct{ *url.URL }
	)
	r := pack.Rules{Lasting: true}
	require.Contains(t, refusal[wrapped](r),
		"wrapped inherits UnmarshalBinary from time.Time, so its field Text would be lost")
	require.Contains(t, refusal[halves](r), "so its field writes would be lost")
	require.Contains(t, refusal[link](r), "link embeds *url.URL, which is nil when")
	require.Contains(t, refusal[big.Int](r), "wrap it in a type of your own")

	require.Empty(t, lossesOf(t, &generic[string]{Value: "it has its own methods"}))
	require.Empty(t, lossesOf(t, &byValue{N: 1}))
	require.Empty(t, lossesOf(t, &cached{}))
	require.Contains(t, lossesOf(t, &cached{Length: 1}), "cached.Length is not saved")

	foreign, err := pack.Compile(reflect.TypeFor[wrapped](), pack.Rules{Foreign: true})
	require.NoError(t, err)
	require.Contains(t, foreign.Inspect(&wrapped{stamp{Text: "a"}}, 10).Losses()[0], "wrapped.Text")
}
