package engine

import (
	"testing"
	"testing/synctest"
)

func TestSessionOf_KnowsAKeyForTheLifeOfItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		open := openCommand(1, "a")
		open.Key = NewSessionKey()
		_, welcome, err := w.eng.OpenStream(w.ctx(), Hello{Open: open})
		if err != nil {
			t.Fatal(err)
		}
		w.endTerm()
		w.begin()
		s, again, err := w.eng.OpenStream(w.ctx(), Hello{Session: w.eng.SessionOf(open.Key)})
		if err != nil || again.Session != welcome.Session || again.Key != open.Key {
			t.Fatalf("in the next term: %+v, %v; want %+v", again, err, welcome)
		}
		if id := w.eng.SessionOf(welcome.Session); id != 0 {
			t.Errorf("the ID names session %d", id)
		}
		if err := s.Goodbye(w.ctx()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if id := w.eng.SessionOf(open.Key); id != 0 {
			t.Errorf("the key of a closed session names session %d", id)
		}
	})
}
