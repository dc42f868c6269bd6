package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"ottla/internal/console/pages"
	"ottla/internal/observe/history"
)

var errUnknownSpan = errors.New("span must be hour, day or week")

// charts answers with the charts of the cluster, for the span in the query.
func charts[T any](a *asked, page func(*pages.Pages, context.Context, history.Span) (T, error)) http.Handler {
	return chartsOf(a, func(p *pages.Pages, ctx context.Context, span history.Span, _ string) (T, error) {
		return page(p, ctx, span)
	})
}

// chartsOf answers with the charts of the thing that the path names, for the span in the query.
func chartsOf[T any](a *asked, page func(p *pages.Pages, ctx context.Context, span history.Span, name string) (T, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		span, ok := history.ParseSpan(cmp.Or(r.URL.Query().Get("span"), history.Hour.String()))
		if !ok {
			refuse(w, http.StatusBadRequest, errUnknownSpan)
			return
		}
		answerFor(a, func(p *pages.Pages, ctx context.Context, name string) (T, error) { return page(p, ctx, span, name) }).ServeHTTP(w, r)
	})
}

// usagePage answers with the present usage, or with that of the span in the query.
func usagePage(a *asked, present func(*pages.Pages, context.Context, string) (pages.Usage, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("span") {
			answerToUser(a, present).ServeHTTP(w, r)
			return
		}
		charts(a, func(p *pages.Pages, ctx context.Context, span history.Span) (pages.Usage, error) {
			return p.UsageOver(ctx, visitOf(r).user, span)
		}).ServeHTTP(w, r)
	})
}
