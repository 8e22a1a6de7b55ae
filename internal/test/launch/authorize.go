package launch

import "net/http"

// AllowAll is the service.Config.Authorize of a test's own program on loopback, whose admin routes the test uses
// without a password.
func AllowAll(*http.Request) error { return nil }
