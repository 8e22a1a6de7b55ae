package typed_test

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/typed"
)

// Meter is the state of a service that collects readings, and keeps each for a limited time.
type Meter struct {
	Readings typed.Map[ReadingKey, Reading]
}

// ReadingKey sorts the readings by their sensor, and those of one sensor by their time.
type ReadingKey struct {
	Sensor string
	Time   time.Time
}

type Reading struct {
	Value   int
	Expires time.Time // zero if the reading is kept for ever
}

func readings(m *Meter) *typed.Map[ReadingKey, Reading] { return &m.Readings }

var (
	meter    = typed.New[Meter](typed.Isolated())
	byExpiry = typed.Index[time.Time](meter, "expiry", readings, "Expires", typed.Where("Expires"))
)

// An index also works in a state that no member runs, so a unit test can call the methods of the state directly.
func ExampleIndex() {
	var m Meter
	day := func(n int) time.Time { return time.Date(2026, time.March, n, 0, 0, 0, 0, time.UTC) }
	m.Readings.Set(ReadingKey{"attic", day(1)}, Reading{Value: 11, Expires: day(8)})
	m.Readings.Set(ReadingKey{"attic", day(2)}, Reading{Value: 12})
	m.Readings.Set(ReadingKey{"attic", day(3)}, Reading{Value: 13, Expires: day(20)})
	m.Readings.Set(ReadingKey{"attic door", day(1)}, Reading{Value: 9, Expires: day(4)})

	for key := range byExpiry.Range(&m, typed.Range[time.Time]{}.Before(day(10))) {
		fmt.Println("expired:", key.Sensor, key.Time.Day())
		m.Readings.Delete(key)
	}

	newestFirst := typed.Leading(ReadingKey{Sensor: "attic"}, 1).Reverse()
	for cursor, more := typed.Cursor(""), true; more; more = cursor != "" {
		page, err := m.Readings.Page(newestFirst, cursor, 1)
		fmt.Println("page:", page.Items[0].Value, err)
		cursor = page.Next
	}
	// Output:
	// expired: attic door 1
	// expired: attic 1
	// page: 13 <nil>
	// page: 12 <nil>
}
