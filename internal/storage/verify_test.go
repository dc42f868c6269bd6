package storage

import (
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/storage/segment"
)

// TestVerifyFindings damages one thing at a time that VerifyPath's counts do not tell apart.
func TestVerifyFindings(t *testing.T) {
	for _, c := range []struct {
		name   string
		damage func(p *patient)
		path   string
		want   string
		loss   bool
	}{
		{"time index", func(p *patient) {
			b := p.read(p.file(0, segment.TimeIndexSuffix))
			b[7]++
			p.write(p.file(0, segment.TimeIndexSuffix), b)
		}, segment.TimeIndexSuffix, "no batch there has", false},
		{"index of a sealed segment gone", func(p *patient) { p.remove(p.file(0, segment.IndexSuffix)) }, segment.IndexSuffix, "is missing", false},
		{"index of the active segment gone", func(p *patient) { p.remove(p.file(2, segment.IndexSuffix)) }, "", "", false},
		{"bytes behind an index", func(p *patient) {
			p.write(p.file(0, segment.IndexSuffix), append(p.read(p.file(0, segment.IndexSuffix)), 0, 0, 0, 1))
		}, segment.IndexSuffix, "4 bytes after entry", false},
		{"preallocated index", func(p *patient) {
			p.write(p.file(0, segment.IndexSuffix), append(p.read(p.file(0, segment.IndexSuffix)), make([]byte, 64)...))
		}, "", "", false},
		{"transaction index", func(p *patient) { p.write(p.file(0, segment.TxnIndexSuffix), []byte("x")) }, segment.TxnIndexSuffix, "1 bytes are not valid entries", false},
		{"segment gone", func(p *patient) {
			p.remove(p.file(1, segment.LogSuffix))
			for _, name := range segmentListFiles {
				p.remove("t-0/" + name)
			}
		}, segment.LogSuffix, "the one before it ends at", true},
		{"log ends early", func(p *patient) { p.remove(p.file(2, segment.LogSuffix)) }, "t-0", "it was on the disk up to", true},
		{"topic id", func(p *patient) { p.write("t-0/"+partitionMetadataFile, []byte("x")) }, partitionMetadataFile, "topic_id", false},
		{"meta.properties", func(p *patient) { p.write(metaPropertiesFile, []byte("x")) }, metaPropertiesFile, "version", false},
		{"kept bytes", func(p *patient) { p.write(p.file(0, segment.LogSuffix)+".7"+segment.TornSuffix, []byte("x")) }, segment.TornSuffix, "earlier recovery", false},
		{"epoch of the future", func(p *patient) { p.write("t-0/"+epochFile, []byte("0\n1\n7 99999\n")) }, epochFile, "but the log ends at", false},
	} {
		p := admit(t, true, 0)
		c.damage(p)
		var first *Finding
		if _, err := VerifyPath(p.fs, root, func(f Finding) {
			if first == nil || f.Loss {
				first = &f
			}
		}); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		switch {
		case first == nil && c.want == "":
		case first == nil || c.want == "":
			t.Errorf("%s: found %v", c.name, first)
		case !strings.HasSuffix(first.Path, c.path) || !strings.Contains(first.Reason, c.want) || first.Loss != c.loss:
			t.Errorf("%s: found %+v", c.name, *first)
		}
	}
}

func TestVerifyPath(t *testing.T) {
	p := admit(t, true, 0)
	none := func(f Finding) { t.Errorf("found %+v", f) }
	for path, segments := range map[string]int{root: 3, filepath.Join(root, "t-0"): 3, filepath.Join(root, p.file(1, segment.LogSuffix)): 1} {
		if v, err := VerifyPath(p.fs, path, none); err != nil || v.Segments != segments {
			t.Errorf("%s: %+v, %v", path, v, err)
		}
	}
	for _, path := range []string{filepath.Join(root, p.file(1, segment.IndexSuffix)), filepath.Join(root, "nowhere"), "/"} {
		if _, err := VerifyPath(p.fs, path, none); err == nil {
			t.Errorf("%s passes for a log", path)
		}
	}
}
