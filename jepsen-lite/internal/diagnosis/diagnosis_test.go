//go:build full

package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

func id(n int) fsm.JobID { return fsm.JobID{0: 1, 15: byte(n)} }

// orders returns the jobs 0 to 249. Their key and input are formats for that number.
func orders(key, input string) (all []Job) {
	fill := func(format string, n int) string { return strings.ReplaceAll(format, "N", fmt.Sprint(n)) }
	for n := range 250 {
		all = append(all, Job{ID: id(n), Workflow: "pay", Key: fill(key, n), Input: fill(input, n)})
	}
	return all
}

func TestExplain_FindsOnlyTheJobsThatAreNamed(t *testing.T) {
	numbers := orders("pay/N", "N")
	objects := orders("", `{"qty":2,"items":[{"sku":"tea"}],"order_id":N,"email":"userN@example.com","name":"Ann NN"}`)
	for _, test := range []struct {
		jobs   []Job
		output string
		want   []int
	}{
		{numbers, "3 of 249 orders are wrong: order 205: 2 of mail", []int{205}},
		{numbers, "order 5 was charged 2 times\norder 17 has balance 90, want 0", []int{5, 17}},
		{numbers, "2027/01/02 09:28:01 order #7: got 2, want 1\nexit status 1", []int{7}},
		{numbers, "--- FAIL: TestCheck (0.01s)\n    check_test.go:42: order=9 is lost", []int{9}},
		{numbers, `File "check.py", line 12, in main` + "\nAssertionError: wrong orders: [3, 7, 11]", []int{3, 7, 11}},
		{numbers, "checked 200 orders\ncharged twice: 3, 7 and 9", []int{3, 7, 9}},
		{numbers, "order 5, 2 mails", []int{5}},
		{numbers, "12: charged twice", []int{12}},
		{numbers, "order-33 is missing", []int{33}},
		{numbers, "the key pay/20 was used 2 times", []int{20}},
		{numbers, "job " + id(4).String() + " wrote row 8", []int{4}},
		{numbers, "wrong: 3 orders; the total is 100, not 120", nil},
		{numbers, "expected 200 mails, got 203 (1.5%)", nil},
		{numbers, "order 10: ok\norder 11: lost\nPASS order 12\norder 13 is not ok", []int{11, 13}},
		{numbers, "customer 17 was charged twice for order 205", []int{17, 205}},
		{numbers, "Jan 2 09:45:01 attempt 2: order 205 is missing\nTests run: 5\nstock: 7", []int{205}},
		{numbers, "charges=41 orders=40\nAssertionError: 41 != 40\nutf8 error\nduplicates: 3", nil},
		{append(orders("", "N"), Job{ID: id(250), Input: `{"note":"mail"}`}), "order 205: no mail", []int{205}},
		{objects, "qty 2 shipped, want 1 (order 205)", []int{205}},
		{orders("", `{"order":N,"amount":N}`), "amount 14 was charged twice for order 205", []int{205}},
		{numbers, "", nil},
		{objects, "warehouse 3 lacks order 41", []int{41}},
		{objects, "user12@example.com got 2 mails.", []int{12}},
		{objects, "no tea for Ann 88", []int{8}},
		{objects, "there is no tea", nil},
		{orders("", `{"id":N,"text":"cut off`), "row 6 is stale", []int{6}},
	} {
		var got []int
		for _, h := range NewBook(test.jobs, nil).Explain(test.output, nil).Named {
			got = append(got, int(h.ID[15]))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%q names %v, want %v", test.output, got, test.want)
		}
	}
}

func TestExplain_TellsTheFaultsOfAJobAndItsChildren(t *testing.T) {
	jobs := append(orders("", "N"), Job{ID: id(250), Parent: id(5), Workflow: "refund", Input: "5"})
	book := NewBook(jobs, []Event{
		{Job: id(5), Kind: Move, Task: "pay"},
		{Job: id(5), Kind: Kill, Task: "pay", Again: true},
		{Job: id(250), Kind: Repeat, Task: "refund", Again: true},
		{Job: id(6), Kind: LateStall, Task: "pay"},
	})

	x := book.Explain("order 5 is wrong", nil)
	want := []string{
		"its worker was killed during `pay`, and the task ran again",
		"the result of `refund` was dropped, and the task ran again",
		"it moved: `pay` ran in another process than the step before",
	}
	if len(x.Named) != 1 || x.Named[0].Mention != "order 5" || !slices.Equal(x.Named[0].Sentences, want) {
		t.Errorf("named: %+v", x.Named)
	}
	if x.ByTask != nil || appfault.Join(x.Suspects, " ") != "kill repeat move" {
		t.Errorf("by task: %q, suspects: %q", x.ByTask, x.Suspects)
	}

	want = []string{"`pay`: 1 kill, 1 stall, 1 move", "`refund`: 1 repeat"}
	for _, output := range []string{"the total is wrong", "order 7 is wrong", "balance 5, want 9"} {
		if x := book.Explain(output, nil); !slices.Equal(x.ByTask, want) || len(x.Suspects) != 4 {
			t.Errorf("%s: by task: %q, suspects: %q", output, x.ByTask, x.Suspects)
		}
	}
}

func TestExplain_SuspectsTheSharedAndThenTheRareFault(t *testing.T) {
	book := NewBook(orders("", "N"), []Event{
		{Job: id(1), Kind: Kill}, {Job: id(1), Kind: Repeat}, {Job: id(1), Kind: DrainedSuccess},
		{Job: id(2), Kind: Repeat}, {Job: id(2), Kind: DrainedSuccess},
		{Job: id(3), Kind: Repeat}, {Job: id(3), Kind: LostAck},
	})
	x := book.Explain("order 1 is wrong\norder 2 is wrong", nil)
	if got, want := appfault.Join(x.Suspects, " "), "drain repeat kill"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExplain_LeadsWithTheDuplicateThatLostItsAcknowledgment(t *testing.T) {
	jobs := append(orders("", "N"), Job{ID: id(250), Workflow: "pay", Input: "5"})
	book := NewBook(jobs, []Event{
		{Job: id(5), Kind: Kill}, {Job: id(5), Kind: Repeat}, {Job: id(250), Kind: LostAck},
		{Job: id(6), Kind: Kill}, {Job: id(6), Kind: Repeat},
		{Job: id(6), Kind: SubmittedInFault}, {Job: id(7), Kind: SubmittedInFault},
	})
	x := book.Explain("order 5 is wrong", nil)
	if got := x.Named[0].ID; got != id(250) {
		t.Errorf("got the job %v first, want %v", got, id(250))
	}
	if got := x.Suspects[0]; got != appfault.LostAck {
		t.Errorf("got the suspect %s first, want lost-ack", got)
	}
}
