package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/console/pages"
)

// A format is a kind of file that records can be downloaded as.
type format struct {
	contentType, head string
	write             func(io.Writer, []admin.Record) error
}

// formats has the formats by their file extension.
var formats = map[string]format{
	"jsonl": {"application/jsonl", "", writeJSONLines},
	"csv":   {"text/csv; charset=utf-8", query.CSV{}.Head(), writeCSV},
}

// download answers with all records that a search finds, as a file. It has the parameters of
// [records], and format, which is jsonl or csv. If a part is missing, the connection is broken, so
// that the client does not take the file for complete.
func download(a *asked, running *streams) http.Handler {
	return whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		q, in, err := parseSearch(r)
		extension := cmp.Or(r.URL.Query().Get("format"), "jsonl")
		f, known := formats[extension]
		if !known {
			err = fmt.Errorf("format=%s is neither jsonl nor csv", extension)
		}
		if err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		out := newStream(w, map[string]string{
			"Content-Type":        f.contentType,
			"Content-Disposition": mime.FormatMediaType("attachment", map[string]string{"filename": q.Topic + "." + extension}),
		})
		send := func(b *pages.Batch) error {
			if len(b.Silent) > 0 {
				return fmt.Errorf("partition %d of %s cannot be read now; retry later, or download the other partitions one by one", b.Silent[0], q.Topic)
			}
			if b.Omitted > 0 {
				return fmt.Errorf("the record at %s is too large for the console; read %s with ottla consume", b.OmittedAt, q.Topic)
			}
			if b.Unreadable > 0 {
				return fmt.Errorf("a record cannot be decoded or read, at %s; decode=never downloads the bytes", b.UnreadableAt)
			}
			return out.send(func(w io.Writer) error {
				_, err := io.WriteString(w, f.head)
				f.head = ""
				return cmp.Or(err, f.write(w, b.Records))
			})
		}
		err = running.searches.run(r, func(ctx context.Context) error { return a.pagesFor(r).Search(ctx, q, in, send) })
		switch {
		case err != nil && out.begun:
			panic(http.ErrAbortHandler)
		case err != nil:
			refuse(w, statusOfQuery(err), err)
		}
	})
}

// writeCSV writes records as `ottla consume -o csv` does.
func writeCSV(w io.Writer, records []admin.Record) error {
	for i := range records {
		if _, err := io.WriteString(w, query.CSV{}.Row(&records[i])); err != nil {
			return err
		}
	}
	return nil
}

// writeJSONLines writes records as `ottla consume -o jsonl` does.
func writeJSONLines(w io.Writer, records []admin.Record) error {
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	for i := range records {
		if err := out.Encode(&records[i]); err != nil {
			return err
		}
	}
	return nil
}
