package main

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

const cleanLayout = `{"shards": 4, "processes": [
  {"id": "n1", "raft": "a:1", "http": "a:2", "zone": "zürich"},
  {"id": "n2", "raft": "b:1", "http": "b:2"},
  {"id": "n3", "raft": "c:1", "http": "c:2"}
]}`

func layoutFile(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "layout.json")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestLayoutAsWindowsSavesIt(t *testing.T) {
	want, _, err := readLayout(layoutFile(t, cleanLayout))
	require.NoError(t, err)
	require.Equal(t, "zürich", want.Processes[0].Zone)
	marked := "\ufeff" + strings.ReplaceAll(cleanLayout, "\n", "\r\n")
	little, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(marked)))
	big, _ := binary.Append(nil, binary.BigEndian, utf16.Encode([]rune(marked)))
	for _, text := range []string{marked, string(little), string(big)} {
		got, warnings, err := readLayout(layoutFile(t, text))
		require.NoError(t, err)
		require.Empty(t, warnings)
		require.Equal(t, want, got)
	}
}

func TestMistakesInALayout(t *testing.T) {
	path := layoutFile(t, strings.NewReplacer(`"zone"`, `"zones"`, `"b:1"`, `"a:1"`,
		`, "http": "c:2"`, "", `"shards"`, `"note": "", "Shards"`).Replace(cleanLayout))
	_, warnings, err := readLayout(path)
	require.NoError(t, err, "such a file has always started")
	require.Equal(t, []string{
		`the layout has the unknown field "note"; known are shards, processes`,
		`process 1 has the unknown field "zones"; known are id, raft, http, zone`,
		`processes 1 and 2 both have "a:1"`, `process 3 has no "http"`,
	}, warnings)
	out, _ := exec.Command(os.Args[0], "serve", "--id=absent", "--layout="+path).CombinedOutput()
	require.Contains(t, string(out), warnings[1])

	_, _, err = readLayout(layoutFile(t, strings.Replace(cleanLayout, `"b:2"}`, `"b:2",}`, 1)))
	require.ErrorContains(t, err, "layout.json, line 3: ")
	_, _, err = readLayout(layoutFile(t, strings.Replace(cleanLayout, "ü", "\xfc", 1)))
	require.ErrorContains(t, err, "invalid UTF-8", "Windows-1252 must not change the zone silently")
	require.NoError(t, os.Truncate(path, maxLayoutBytes+1))
	_, _, err = readLayout(path)
	require.ErrorContains(t, err, "too large")
}

func FuzzReadLayout(f *testing.F) {
	f.Add(cleanLayout)
	f.Add("\xff\xfe{")
	f.Fuzz(func(t *testing.T, text string) {
		if l, _, err := readLayout(layoutFile(t, text)); err == nil {
			require.Len(t, l.founders(0), replicas)
		}
	})
}
