package clusterhealth

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
)

func TestSpansMustLeadFromTheBackupToThePresent(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	present := notice.Span{Since: at(200), Base: 50, Last: 90}
	former := notice.Span{Since: at(0), Last: 30, Until: at(150), HasMovedAway: true}
	for name, c := range map[string]struct {
		spans   []notice.Span
		isShort bool
	}{
		"a new replica":                 {[]notice.Span{present}, true},
		"an empty replica has no hole":  {[]notice.Span{present, {Since: at(0)}}, true},
		"the middle process is gone":    {[]notice.Span{former, present}, true},
		"two moves":                     {[]notice.Span{former, present, {Since: at(160), Base: 30, Last: 50, HasMovedAway: true}}, false},
		"only the times show the link":  {[]notice.Span{former, {Since: at(140), Base: 80, Last: 90}}, false},
		"no present replica has spans":  {[]notice.Span{{Since: at(200), Last: 5, HasMovedAway: true}}, false},
		"the entries have no times yet": {[]notice.Span{{Base: 50, Last: 50}}, false},
	} {
		var spans []processSpan
		for _, s := range c.spans {
			spans = append(spans, processSpan{Span: s})
		}
		require.Equal(t, c.isShort, isShort(spans, at(100)), name)
	}
}
