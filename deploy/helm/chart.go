// Package helm has the Helm chart, so that `ottla generate helm` and a release can hand it out.
package helm

import (
	"embed"
	"io"
	"io/fs"

	"ottla/internal/base/targz"
)

//go:embed all:ottla
var chart embed.FS

// Files returns the chart. The names begin with ottla/, as in a package of Helm.
func Files() (files []targz.File) {
	err := fs.WalkDir(chart, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := chart.ReadFile(name)
		files = append(files, targz.File{Name: name, Data: data})
		return err
	})
	if err != nil {
		panic(err) // the files are part of this program
	}
	return files
}

// Write writes the chart as a package, which helm install takes.
func Write(w io.Writer) error { return targz.Write(w, Files()) }
