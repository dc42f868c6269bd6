package tiered

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"ottla/internal/objstore"
)

// A store may have entries of other programs, such as lost+found, .DS_Store or a README. These
// functions pass over them, also if they cannot be read.

// segmentObjects yields the objects in the folders of topics whose names begin with a prefix. What
// is unreadable is an error only if it may be, or hold, a part of a segment or a topic's settings.
func segmentObjects(ctx context.Context, store objstore.Store, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		for o, err := range store.List(ctx, prefix) {
			if (o.Name == "" || isOfTopic(o.Name)) && (!yield(o, err) || err != nil) {
				return
			}
		}
	}
}

// isOfTopic reports whether a name is that of a topic's or a partition's folder, or of an object
// that ottla writes there.
func isOfTopic(name string) bool {
	parts := strings.Split(name, "/")
	if _, _, ok := cutID(parts[0]); !ok || len(parts) < 2 || len(parts) > 3 {
		return false
	}
	if len(parts) == 2 {
		return parts[1] == ""
	}
	_, _, isSegment := ParseSegmentName(name)
	return isNumber(parts[1]) && (parts[2] == "" || parts[2] == settingsObject || isSegment)
}

func isNumber(text string) bool {
	_, err := strconv.ParseUint(text, 10, 31)
	return err == nil
}

// Clusters returns the ids of the clusters that use a store. Kafka takes any text for an id, so
// only a hidden file and a file with contents and a suffix, such as Thumbs.db, are none.
func Clusters(ctx context.Context, store objstore.Store) ([]string, error) {
	return names(ctx, store, clusters, func(id string, size int64) bool {
		dot := strings.IndexByte(id, '.')
		return !strings.Contains(id, "/") && (dot < 0 || dot > 0 && size == 0)
	})
}

// names returns the rest of the names that begin with a prefix, if wanted accepts it.
func names(ctx context.Context, store objstore.Store, prefix string, wanted func(rest string, size int64) bool) (all []string, _ error) {
	for o, err := range store.List(ctx, prefix) {
		rest := strings.TrimPrefix(o.Name, prefix)
		switch {
		case o.Name != "" && (rest == "" || !wanted(rest, o.Size)):
		case err != nil:
			return nil, err
		default:
			all = append(all, rest)
		}
	}
	return all, nil
}

// hasSegments reports whether a store has a whole segment.
func hasSegments(ctx context.Context, store objstore.Store) (bool, error) {
	for o, err := range segmentObjects(ctx, store, "") {
		if err != nil || strings.HasSuffix(o.Name, ManifestSuffix) {
			return err == nil, err
		}
	}
	return false, nil
}

// CheckListing lists a store as a broker does before it claims that, and returns the ids of the
// clusters that use it.
func CheckListing(ctx context.Context, store objstore.Store) ([]string, error) {
	if _, err := names(ctx, store, probes, func(string, int64) bool { return false }); err != nil {
		return nil, fmt.Errorf("list %s: %w", probes, err)
	}
	ids, err := Clusters(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", clusters, err)
	}
	if _, err := hasSegments(ctx, store); err != nil {
		return nil, fmt.Errorf("list the root: %w", err)
	}
	return ids, nil
}
