// Typecheck reports the errors that would keep packages of the module in the current directory, or their tests, from
// compiling on other platforms. It only type-checks the source, so it takes a fraction of the time of a build.
//
//	typecheck -platforms 'GOOS/GOARCH...' PACKAGE...
package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	platforms := flag.String("platforms", "", "a list of GOOS/GOARCH, separated by spaces")
	flag.Parse()
	if *platforms == "" {
		log.Fatal("name at least one platform with -platforms")
	}
	dir, err := os.Getwd()
	if err != nil {
		log.Fatal(err)
	}
	failed := false
	for platform := range strings.FieldsSeq(*platforms) {
		mistakes, err := check(dir, platform, flag.Args()...)
		if err != nil {
			log.Fatalf("%s: %v", platform, err)
		}
		fmt.Println(strings.Join(append([]string{platform}, mistakes...), "\n\t"))
		failed = failed || len(mistakes) > 0
	}
	if failed {
		log.Fatal("the module does not compile on every platform")
	}
}

func check(dir, platform string, patterns ...string) (mistakes []string, err error) {
	goos, goarch, _ := strings.Cut(platform, "/")
	loaded, err := packages.Load(&packages.Config{
		Dir: dir, Tests: true, Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch),
		Mode: packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedTypesSizes,
		ParseFile: func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
			f, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
			if err == nil && isDependency(dir, name) {
				dropBodies(f)
			}
			return f, err
		},
	}, patterns...)
	if err == nil && len(loaded) == 0 {
		err = fmt.Errorf("%s has no packages", dir)
	}
	for _, p := range loaded { // skip dependencies, which have errors because their function bodies were dropped
		for _, e := range p.Errors {
			mistakes = append(mistakes, e.Error())
		}
	}
	slices.Sort(mistakes)
	return slices.Compact(mistakes), err
}

// isDependency reports whether a source file is outside the module in dir. It is false for the main files that go test
// generates, which have no extension.
func isDependency(dir, file string) bool {
	return filepath.Ext(file) == ".go" && !strings.HasPrefix(file, dir+string(filepath.Separator))
}

func dropBodies(f *ast.File) {
	for _, d := range f.Decls {
		if function, ok := d.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
}
