package backup

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

// checkRotation plays a seeded series of backups with flaws, new groups and a clock that jumps back. It returns an
// error if the rule deletes a backup that must stay, or lets the directory grow.
func checkRotation(seed uint64, rule func([]keptBackup, keptBackup, int) []keptBackup) error {
	random := rand.New(rand.NewPCG(seed, 0))
	keep, now := 1+random.IntN(4), time.Unix(1e9, 0)
	var dir []keptBackup
	good := map[string]int{}
	for range 60 {
		now = now.Add(time.Duration(random.IntN(10)-3)*time.Hour + time.Second)
		added := newKeptBackup(now, random.Uint64N(3))
		added.flaw = []string{"", "", cli.IncompleteSuffix, unverifiedSuffix}[random.IntN(4)]
		if added.flaw == "" {
			good[added.life]++
		}
		dir = append(dir, added)
		slices.SortFunc(dir, func(a, b keptBackup) int { return strings.Compare(a.name(), b.name()) })
		old := rule(dir, added, keep)
		dir = slices.DeleteFunc(dir, func(k keptBackup) bool { return slices.Contains(old, k) })

		if !slices.Contains(dir, added) {
			return fmt.Errorf("the new backup %s was deleted", added.name())
		}
		count := map[string]int{}
		for _, k := range dir {
			count[k.life+k.flaw]++
		}
		for life, n := range good {
			if count[life] != min(n, keep) || count[life+cli.IncompleteSuffix] > 1 || count[life+unverifiedSuffix] > 1 {
				return fmt.Errorf("after %s, with --keep %d, the directory has %v", added.name(), keep, dir)
			}
		}
	}
	return nil
}

func TestRotationKeepsTheGoodBackupsOfEveryLife(t *testing.T) {
	keepsNewestFiles := func(all []keptBackup, added keptBackup, keep int) []keptBackup {
		others := slices.DeleteFunc(slices.Clone(all), func(k keptBackup) bool { return k == added })
		return others[:max(len(all)-keep, 0)]
	}
	for seed := range uint64(100) {
		require.NoError(t, checkRotation(seed, superseded), "seed %d", seed)
		require.Error(t, checkRotation(seed, keepsNewestFiles), "seed %d misses the planted defect", seed)
	}
}

func TestRotationRecoversFromWrongClock(t *testing.T) {
	for _, wrongYear := range []int{1970, 2099} {
		dir := t.TempDir()
		var taken, kept []keptBackup
		for hour, year := range []int{2027, 2027, wrongYear, wrongYear, 2027, 2027, 2027} {
			added := newKeptBackup(time.Date(year, 1, 1, hour, 0, 0, 0, time.UTC), 1)
			taken = append(taken, added)
			err := os.WriteFile(filepath.Join(dir, added.name()), nil, 0o600)
			require.NoError(t, err)
			kept, err = rotate(dir, added, 3)
			require.NoError(t, err)
		}
		require.Equal(t, taken[len(taken)-3:], kept, wrongYear)
	}
}
