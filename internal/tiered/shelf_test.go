package tiered

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/storage"
)

// A thing is loaded once, however many ask, and goes only if somebody has taken it, or nobody does.
func TestShelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // of loads
		loads, dropped := map[string]int{}, []string{}
		failing := errors.New("not today")
		ctx, cancel := context.WithCancel(t.Context())
		s := newShelf[string](ctx, func() int { return 2 }, func() int64 { return 2 }, func(v string) { dropped = append(dropped, v) })
		ask := func(key string, fails error) *item[string] {
			return s.get(key, 1, func(context.Context) (string, error) {
				mu.Lock()
				defer mu.Unlock()
				loads[key]++
				return key, fails
			}, func() {})
		}
		take := func(key string) (bool, error) {
			t.Helper()
			v, err := s.take(ask(key, nil))
			if err == nil && v != key {
				t.Errorf("%s is %s", key, v)
			}
			return !errors.Is(err, storage.ErrRemote), err
		}
		for range 3 {
			ask("a", nil)
			ask("b", nil)
		}
		synctest.Wait()
		if ready, _ := take("a"); !ready || loads["a"] != 1 || loads["b"] != 1 {
			t.Errorf("a is ready: %v; loaded were %v", ready, loads)
		}
		ask("c", nil)
		synctest.Wait()
		if ready, _ := take("c"); !ready || len(dropped) != 1 || dropped[0] != "a" {
			t.Errorf("c is ready: %v; dropped were %v", ready, dropped)
		}
		ask("d", nil) // in the place of c, for nobody has taken b yet
		time.Sleep(time.Second)
		ask("e", nil)
		time.Sleep(time.Second)
		if ready, _ := take("e"); ready {
			t.Error("e has taken the place of what somebody waits for")
		}
		time.Sleep(untaken)
		if ready, _ := take("e"); !ready {
			t.Error("e waits for what nobody takes")
		}
		ask("f", failing)
		synctest.Wait()
		if _, err := take("f"); err != failing {
			t.Errorf("f: %v", err)
		}
		time.Sleep(2 * retryAfter)
		ask("f", nil)
		synctest.Wait()
		if ready, err := take("f"); !ready || err != nil || loads["f"] != 2 {
			t.Errorf("f is ready at the second try: %v, %v; loaded %d times", ready, err, loads["f"])
		}
		cancel()
		s.loading.Wait()
	})
}

// What nobody asks for expires, and makes room. What is asked for again stays.
func TestShelfExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dropped []string
		s := newShelf[string](t.Context(), func() int { return 2 }, func() int64 { return 2 }, func(v string) { dropped = append(dropped, v) })
		ask := func(keys ...string) {
			for _, key := range keys {
				it := s.get(key, 1, func(context.Context) (string, error) { return key, nil }, func() {})
				if _, err := s.await(t.Context(), it); err != nil {
					t.Fatal(err)
				}
			}
		}
		ask("idle", "busy")
		time.Sleep(time.Hour)
		ask("busy")
		s.expire(time.Now().Add(-time.Minute))
		if !slices.Equal(dropped, []string{"idle"}) {
			t.Errorf("%v have expired", dropped)
		}
		ask("new")
		if got := slices.Sorted(slices.Values(s.loaded())); !slices.Equal(got, []string{"busy", "new"}) {
			t.Errorf("the shelf has %v", got)
		}
	})
}
