package schedules

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/tzdata"
)

// Ciudad Juárez took the rules of the United States on 2022-11-30, and was 6 hours behind UTC before.
func TestLoadLocation_DoesNotDependOnTheClock(t *testing.T) {
	const name = "America/Ciudad_Juarez"
	rules, err := tzdata.Load(name)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2022, 12, 3, 0, 0, 0, 0, time.UTC)))
		loc, err := loadLocation(name, rules)
		if err != nil {
			t.Fatal(err)
		}
		if got := time.Date(2022, 11, 10, 12, 0, 0, 0, time.UTC).In(loc).Format("-07:00"); got != "-06:00" {
			t.Errorf("the offset is %s, want -06:00", got)
		}
	})
}
