package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/console/pages"
)

// handleBench answers for the page of benches. GET shows the runs that are saved, POST begins one
// with a [pages.BenchOrder], and DELETE stops it. guard.go decides who may do that.
func handleBench(mux *http.ServeMux, a *asked, o Options) {
	const path = " /api/v1/bench"
	mux.Handle("GET"+path, onlyAt(o.Hosts, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form := r.URL.Query()
		answer(a, func(p *pages.Pages, _ context.Context) (pages.Bench, error) {
			return p.Bench(o.BenchDir, form.Get("run"), form.Get("before"))
		}).ServeHTTP(w, r)
	})))
	mux.Handle("POST"+path, onlyWhoMayChange(o.ReadOnly, onlyFromHere(whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		var order pages.BenchOrder
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&order); err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("the body is not the JSON of a run: %w", err))
			return
		}
		err := a.pagesFor(r).BeginBench(r.Context(), o.BenchDir, order)
		switch {
		case errors.As(err, new(*pages.RefusedError)):
			refuse(w, http.StatusConflict, err)
		case err != nil:
			refuse(w, statusOfQuery(err), err)
		default:
			e := audit.New("start", audit.Bench, "")
			e.Compare(nil, audit.Fields(order), nil)
			o.Audit.Record(auth.With(r.Context(), personOf(r)), e)
			sendNew(w, http.StatusAccepted, struct{}{})
		}
	}))))
	mux.Handle("DELETE"+path, onlyWhoMayChange(o.ReadOnly, onlyFromHere(whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		stopped, err := a.pagesFor(r).EndBench()
		if err != nil {
			refuse(w, statusOf(err), err)
			return
		}
		if stopped {
			o.Audit.Record(auth.With(r.Context(), personOf(r)), audit.New("stop", audit.Bench, ""))
		}
		sendNew(w, http.StatusOK, struct{}{})
	}))))
}
