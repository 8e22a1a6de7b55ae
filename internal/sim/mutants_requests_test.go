package sim

// requestMutants are defects of admin requests, in the client or the server.
var requestMutants = []mutant{
	{"a caller that stops waiting is told that nothing was done", "internal/member/requests_client.go",
		[][2]string{{"(c.unsure || c.accepted || c.lost > 0)", "c.unsure"}}},
	{"a request from a non-voter is served", "internal/member/requests_server.go", [][2]string{
		{"case r.From != \"\" && !r.Allowed:", "case false:"}}},
}

// requestScripted are found by a scenario.
var requestScripted = []mutant{
	{"a request without a reply counts as never delivered", "internal/member/requests_client.go",
		[][2]string{{"c.unsure || c.lost > 0 || (c.accepted", "c.unsure || (c.accepted"}}},
	{"a first request for a change names no configuration", "internal/member/requests_client.go",
		[][2]string{{"if c.unbound && c.request.IfIndex == 0 {",
			"if c.unbound && c.request.IfIndex == 0 && c.unsure {"}}},
	{"a repeated request names the newest configuration", "internal/member/requests_client.go",
		[][2]string{{"if c.unbound && c.request.IfIndex == 0 {", "if c.unbound {"}}},
	{"a change that may have been made is requested as a new one",
		"internal/member/requests_client.go",
		[][2]string{{"case c.unbound && !c.unsure && errors.Is(", "case c.unbound && errors.Is("}}},
	{"a request to a former leader counts as not begun", "internal/member/requests_client.go",
		[][2]string{{"c.unsure, c.accepted, c.lost = true, false, 0", "c.accepted, c.lost = false, 0"}}},
	{"a restarted server claims to know a request", "internal/member/requests_server.go",
		[][2]string{{"r.Known = c.known", "r.Known = true"}}},
}
