package typed_test

import (
	"fmt"

	"github.com/jraft-go/jraft/typed"
)

// A file browser shows the large files of one folder. The names of the files are only in the Map's keys.
func ExampleMap_List() {
	var sizes typed.Map[string, int]
	for name, size := range map[string]int{"a/1": 700, "a/2": 3, "a/3": 900, "a/4": 500, "b/1": 800} {
		sizes.Set(name, size)
	}
	folder := typed.Prefix("a/")
	large := func(_ string, size int) bool { return size > 100 }
	fmt.Println(sizes.Count(folder, large), "of", sizes.Count(folder), "files are large")

	page, err := sizes.List(folder, "", 2, large)
	fmt.Println("first:", page.Keys, page.Items, err)
	page, err = sizes.List(folder, page.Next, 2, large)
	fmt.Println("next:", page.Keys, page.Items, err)
	page, err = sizes.List(folder, page.Prev, 2, large)
	fmt.Println("back:", page.Keys, page.Items, err)
	// Output:
	// 3 of 4 files are large
	// first: [a/1 a/3] [700 900] <nil>
	// next: [a/4] [500] <nil>
	// back: [a/1 a/3] [700 900] <nil>
}
