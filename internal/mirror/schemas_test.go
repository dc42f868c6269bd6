package mirror_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/admin/schemas"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// withRegistries runs a test with two clusters that have registries. That of a has the schema 1.
func withRegistries(t *testing.T, test func(a, b *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startCluster(t, network, "a", map[string]string{"ottla.schema.registry.listener": "a:8081"})
		b := startCluster(t, network, "b", map[string]string{"ottla.schema.registry.listener": "b:8081"})
		_, err := a.register("first", `"string"`)
		must(t, err)
		time.Sleep(5 * time.Second) // b's registry creates its own _schemas
		test(a, b)
	})
}

func specOf(name string, source *cluster) protocol.MirrorSpec {
	return protocol.MirrorSpec{Name: name, Source: source.host + ":9092", Topics: "none"}
}

func TestSchemasFollowByDefault(t *testing.T) {
	withRegistries(t, func(a, b *cluster) {
		t := a.t
		must(t, b.mirrors.CreateWithSchemas(t.Context(), specOf("m", a), false))
		b.awaitCopy(a, "_schemas")
		if v, err := schemas.BuiltIn(b.client, 10*time.Second).ByID(t.Context(), 1, ""); err != nil || v.Text != `"string"` {
			t.Errorf("schema 1 is %+v, %v", v, err)
		}
		must(t, b.mirrors.CreateWithSchemas(t.Context(), specOf("second", a), false))
		if m, err := b.mirrors.Describe(t.Context(), "second"); err != nil || m.Spec.Schemas {
			t.Errorf("a second mirror of the same source is %+v, %v", m.Spec, err)
		}
	})
}

func TestTwoRegistriesAreRefused(t *testing.T) {
	withRegistries(t, func(a, b *cluster) {
		t := a.t
		_, err := b.register("own", `"long"`)
		must(t, err)
		if err := b.mirrors.CreateWithSchemas(t.Context(), specOf("m", a), false); err == nil || !strings.Contains(err.Error(), "--follow settings,offsets") {
			t.Errorf("a mirror between two registries: %v", err)
		}
		must(t, b.mirrors.Create(t.Context(), specOf("m", a), false))
	})
}

// The copied records may have any id of the source, also after the mirror is gone.
func TestSchemaIDsWithoutSchemas(t *testing.T) {
	withRegistries(t, func(a, b *cluster) {
		t := a.t
		must(t, b.mirrors.Create(t.Context(), specOf("m", a), false))
		during, err := b.register("during", `"long"`)
		must(t, err)
		must(t, b.mirrors.Delete(t.Context(), "m"))
		after, err := b.register(":.new:after", `"long"`)
		if must(t, err); during < 1_000_000 || after < 1_000_000 {
			t.Errorf("the ids are %d and %d", during, after)
		}
	})
}
