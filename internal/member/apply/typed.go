package apply

import "github.com/jraft-go/jraft/internal/message"

// asSent returns c with the command exactly as the client submitted it. Package typed may add data to a command before
// proposing it, and that data can differ between retries. Stripping the data lets deduplication see that a retry equals
// the original.
func (a *Applier) asSent(c *message.Session) *message.Session {
	if a.typed == nil {
		return c
	}
	sent := *c
	sent.Command = a.typed.BeforeTrial(c.Command)
	return &sent
}
