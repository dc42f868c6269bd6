package loadtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Save writes a run to bench-N.json in a directory, with the first N that is free, and its
// histogram beside it, for the tools of HdrHistogram. It notes both files in the run.
func Save(dir string, r *Result, m *Meter) error {
	file, err := create(dir)
	if err != nil {
		return err
	}
	base := strings.TrimSuffix(file.Name(), ".json")
	r.Saved = []string{file.Name(), base + ".hgrm"}
	encoder := json.NewEncoder(file)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(r), file.Close()); err != nil {
		return err
	}
	var histogram strings.Builder
	if _, err := m.latency.PercentilesPrint(&histogram, 5, 1000); err != nil {
		return err
	}
	return os.WriteFile(r.Saved[1], []byte(histogram.String()), 0o644)
}

func create(dir string) (*os.File, error) {
	for n := 1; ; n++ {
		file, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("bench-%d.json", n)), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if !errors.Is(err, fs.ErrExist) {
			return file, err
		}
	}
}

// Parse reads what Save wrote.
func Parse(file []byte) (r Result, err error) {
	if err := json.Unmarshal(file, &r); err != nil {
		return r, fmt.Errorf("%w (it must be a run saved by ottla bench)", err)
	}
	return r, nil
}
