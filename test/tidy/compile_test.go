package tidy

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// The compiler instantiates every generic type that it reaches through the fields and methods of an imported type. If it
// reached member.Member from node.Node, every package that imports node would compile the member again.
func TestImportersOfNodeDoNotCompileTheMember(t *testing.T) {
	compilesMember := func(pkg string) bool {
		archive, err := os.ReadFile(strings.TrimSpace(goCommand(t, "list", "-export", "-f", "{{.Export}}", pkg)))
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(archive, []byte("/internal/member.(*Member["))
	}
	if !compilesMember("./internal/engine/replica") {
		t.Fatal("the rule cannot fail: the compiler has changed how it names instantiated methods")
	}
	if compilesMember("./autopilot") {
		t.Error("a field or a method of replica.Replica or replica.Host leads to member.Member; see replica.publisher")
	}
}
