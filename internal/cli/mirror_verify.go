package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/mirrors"
	"ottla/internal/admin/schemas"
	"ottla/internal/base/humanize"
)

var verifiedListing = listing[mirrors.VerifiedPartition]{
	columns: []column[mirrors.VerifiedPartition]{
		{title: "TOPIC", cell: func(p mirrors.VerifiedPartition) string { return p.Topic }},
		{title: "PARTITION", right: true, cell: func(p mirrors.VerifiedPartition) string { return number(p.Partition) }},
		{title: "FROM", wide: true, right: true, cell: func(p mirrors.VerifiedPartition) string { return offset(p.From) }},
		{title: "TO", wide: true, right: true, cell: func(p mirrors.VerifiedPartition) string { return offset(p.To) }},
		{title: "BATCHES", wide: true, right: true, cell: func(p mirrors.VerifiedPartition) string { return offset(p.Batches) }},
		{title: "KEYS", wide: true, right: true, cell: func(p mirrors.VerifiedPartition) string { return offset(p.Keys) }},
		{title: "VERDICT", cell: func(p mirrors.VerifiedPartition) string { return string(p.Verdict) }},
		{title: "OFFSET", right: true, cell: func(p mirrors.VerifiedPartition) string { return offset(p.Offset) }},
		{title: "WHY", cell: func(p mirrors.VerifiedPartition) string {
			if p.Verdict == mirrors.Inconclusive {
				return "one side lacks " + humanize.Plural(p.Undecided, "key") + ", which it may have deleted after offset " + offset(p.To-1)
			}
			return orDash(p.Difference)
		}},
	},
}

// A MirrorVerification is the result of `mirror verify`.
type MirrorVerification struct {
	mirrors.Verification
	Schemas *schemas.Comparison `json:"schemas,omitempty" doc:"with --source-registry; a difference makes the verdict differs"`
}

func (a *app) mirrorVerify() *cobra.Command {
	var source sourceRegistry
	return a.leaf(leaf{
		use: "verify NAME [TOPIC…]", short: "Compare mirrored topics with the source: batches by checksum, and compacted ranges by each key's latest value.",
		example: "ottla mirror verify old           # exit 10 unless they are equal\nottla mirror verify old orders -o wide\nottla mirror verify old --source-registry https://registry:8081",
		args:    cobra.MinimumNArgs(1), complete: a.completeMirrors, result: MirrorVerification{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&source.address, "source-registry", "", "also compare schema ids, versions and compatibility levels with the registry at this `URL`")
			source.addCAFlag(f)
		},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			compared, err := a.compareSchemas(ctx, source) // first, since the records can take hours
			if err != nil {
				return err
			}
			v, err := c.Verify(ctx, args[0], args[1:], atMostEvery(copyNoteInterval, func(p mirrors.VerifyProgress) {
				a.note("%s of %s compared, %s read from the source", humanize.Count(p.Done), humanize.Plural(p.Partitions, "partition"), humanize.Bytes(p.Bytes))
			}))
			if err != nil {
				return err
			}
			return a.showVerification(v, compared)
		}),
	})
}

// compareSchemas compares the cluster's registry with the source's. It returns nil without one.
func (a *app) compareSchemas(ctx context.Context, source sourceRegistry) (compared *schemas.Comparison, err error) {
	if source.address == "" {
		if source.caFile != "" {
			return nil, usagef("--registry-ca needs --source-registry")
		}
		return nil, nil
	}
	err = a.withSourceRegistry(source, func(from *schemas.Registry) error {
		return a.withRegistry(ctx, "", func(here *schemas.Registry) (err error) {
			compared, err = schemas.Compare(ctx, from, here)
			return err
		})
	})
	return compared, err
}

func (a *app) showVerification(records mirrors.Verification, compared *schemas.Comparison) error {
	result := MirrorVerification{records, compared}
	if compared != nil && len(compared.Differences) > 0 {
		result.Verdict = mirrors.Differs
	}
	err := a.showOne(result, result.Mirror, func(w io.Writer) {
		a.writeVerification(w, records)
		if compared != nil {
			a.writeSchemaComparison(w, compared)
		}
	})
	switch {
	case err != nil || result.Verdict == mirrors.Equal:
		return err
	case result.Verdict == mirrors.Inconclusive:
		return &conditionError{"mirror " + result.Mirror + " may differ from its source; unless it is promoted, verify it again when it has caught up"}
	case records.Verdict == mirrors.Differs:
		return &conditionError{"mirror " + result.Mirror + " differs from its source; to copy a topic again, delete it here"}
	}
	return &conditionError{"the schemas differ from those of the source's registry; to copy them by its API, see: ottla schema import --help"}
}

func (a *app) writeSchemaComparison(w io.Writer, c *schemas.Comparison) {
	for _, note := range c.Notes {
		a.note("%s", note)
	}
	verdict := mirrors.Equal
	if len(c.Differences) > 0 {
		verdict = mirrors.Differs
	}
	fmt.Fprintf(w, "%s: compared %s with the source's registry\n", verdict, humanize.Plural(c.Versions, "schema version"))
	differences := listing[string]{columns: []column[string]{{title: "DIFFERENCE", cell: func(d string) string { return d }}}}
	differences.shortTable(a, w, c.Differences)
}

func (a *app) writeVerification(w io.Writer, v mirrors.Verification) {
	var offsets, bytes, keys int64
	for _, p := range v.Partitions {
		offsets, bytes, keys = offsets+p.To-p.From, bytes+p.Bytes, keys+p.Keys
	}
	compared := humanize.Bytes(bytes) + " by checksum"
	if keys > 0 {
		compared += ", " + humanize.Plural(keys, "key") + " by value"
	}
	fmt.Fprintf(w, "%s: compared %s in %s, %s\n", v.Verdict, humanize.Plural(offsets, "offset"), humanize.Plural(len(v.Partitions), "partition"), compared)
	verifiedListing.shortTable(a, w, slices.DeleteFunc(slices.Clone(v.Partitions), func(p mirrors.VerifiedPartition) bool {
		return p.Verdict == mirrors.Equal && a.format != "wide"
	}))
}
