// Apibreaks prints the changes between two versions of a module that can break an importer, as golang.org/x/exp/apidiff
// judges them. It only type-checks the modules' declarations, so it takes a fraction of the time of a build.
//
//	apibreaks OLD_DIR NEW_DIR    compares all packages that are not internal
//
// test/compat runs and tests it.
package main

import (
	"errors"
	"log"
	"os"

	"golang.org/x/exp/apidiff"
)

func main() {
	log.SetFlags(0)
	report, err := compare(os.Args[1:])
	if err == nil {
		err = report.TextIncompatible(os.Stdout, false)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func compare(args []string) (apidiff.Report, error) {
	if len(args) != 2 {
		return apidiff.Report{}, errors.New("usage: apibreaks OLD_DIR NEW_DIR")
	}
	before, errBefore := load(args[0])
	after, errAfter := load(args[1])
	if err := errors.Join(errBefore, errAfter); err != nil {
		return apidiff.Report{}, err
	}
	return apidiff.ModuleChanges(&before.public, &after.public), nil
}
