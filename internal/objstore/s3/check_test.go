package s3_test

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/objstore"
	"ottla/test/stores"
	"ottla/test/testenv"
)

// Each service has one defect, which the step of that name must find.
func TestCheckFindsDefects(t *testing.T) {
	testenv.Long(t)
	var deletions atomic.Int32
	for step, defect := range map[string]interceptor{
		"write": func(w http.ResponseWriter, r *http.Request) bool {
			return r.URL.Query().Has("uploads") && refuse(w, r, 501, "NotImplemented")
		},
		"write empty": func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPut && r.ContentLength == 0 && refuse(w, r, 411, "MissingContentLength")
		},
		"overwrite": func(_ http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPut && r.ContentLength == 500
		},
		"read a part": func(_ http.ResponseWriter, r *http.Request) bool {
			r.Header.Del("Range")
			return false
		},
		"read past the end": func(w http.ResponseWriter, r *http.Request) bool {
			return r.Header.Get("Range") == "bytes=0-1048575" && refuse(w, r, 416, "InvalidRange")
		},
		"read missing": func(w http.ResponseWriter, r *http.Request) bool {
			return path.Base(r.URL.Path) == "missing" && refuse(w, r, 403, "AccessDenied")
		},
		"find": func(_ http.ResponseWriter, r *http.Request) bool { // a prefix is taken for a folder
			if q := r.URL.Query(); q.Has("prefix") {
				q.Set("prefix", path.Clean(q.Get("prefix"))+"/")
				r.URL.RawQuery = q.Encode()
			}
			return false
		},
		"delete": func(_ http.ResponseWriter, r *http.Request) bool { return r.Method == http.MethodDelete },
		"delete missing": func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodDelete && deletions.Add(1) > 3 && refuse(w, r, 403, "AccessDenied")
		},
	} {
		t.Run(step, func(t *testing.T) {
			s := startS3(t, defect).open(t, "")
			if _, err := objstore.Check(t.Context(), s); err == nil || !strings.HasPrefix(err.Error(), step+": ") {
				t.Errorf("the error is %v", err)
			}
			if left := stores.List(t, s, ""); left != nil && step != "delete" {
				t.Errorf("left are %v", left)
			}
		})
	}
}

func TestCheckNoticesVersioning(t *testing.T) {
	for _, test := range []struct {
		status    string // of the bucket; empty if the request for it is denied
		versionID string
		want      bool
	}{{"Enabled", "", true}, {"Suspended", "null", false}, {"", "3HL4kqtJ", true}, {"", "null", false}} {
		m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.Method == http.MethodHead:
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				w.Header().Set("X-Amz-Version-Id", test.versionID)
			case !r.URL.Query().Has("versioning"):
				return false
			case test.status == "":
				refuse(w, r, 403, "AccessDenied")
			default:
				fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", test.status)
			}
			return true
		})
		if result, err := objstore.Check(t.Context(), m.open(t, "")); err != nil || result.Versioned != test.want {
			t.Errorf("%+v: %v, %v", test, result.Versioned, err)
		}
	}
}
