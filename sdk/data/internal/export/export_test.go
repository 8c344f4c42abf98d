package export

import (
	"fmt"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
)

func TestHiddenNames_AreDeletedByRelease05(t *testing.T) {
	deleted := regexp.MustCompile(`^\.new-part-\d{5}\.sheet\.csv-\d+$`)
	owner := claim.Owner{ID: "123456789012"}
	staged := stagedName(Part(7, ".sheet.csv"), owner)
	for _, name := range []string{Marker(".sheet.csv"), listName("sheet.csv"), staged} {
		if !deleted.MatchString(name) || HiddenExtension(".new-"+name+"-1") != ".sheet.csv" {
			t.Errorf("%s, or its temporary file, would stay", name)
		}
	}
}

func TestSorter_KeepsTheOrderOfRowsThatSpill(t *testing.T) {
	s := NewSorter()
	defer s.Free()
	want, got := map[string][]string{}, map[string][]string{}
	for i := range 3000 {
		dir, row := fmt.Sprint(i*i%601), fmt.Sprint(i)
		want[dir] = append(want[dir], row)
		err := s.Add([]byte(dir), []byte(row))
		if err == nil && i%700 == 0 {
			err = s.buffer.Spill()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	err := s.Sort()
	for n, dir := range s.Directories {
		if n%5 == 1 { // a caller may skip a directory
			delete(want, dir)
			continue
		}
		for c, err := range s.Rows(n) {
			if err != nil {
				t.Fatal(err)
			}
			got[dir] = append(got[dir], string(c.Value))
		}
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestSpelling_MustBeThatOfTheListing(t *testing.T) {
	root := fstest.MapFS{"day=1/city=Nice/part": {}}
	for file, ok := range map[string]bool{"day=1/city=Nice/part": true, "day=1/city=nice/part": false} {
		if err := (Spelling{}).Check(root, file); (err == nil) != ok {
			t.Errorf("%s: %v", file, err)
		}
	}
}
