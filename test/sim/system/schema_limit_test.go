//go:build slow

package system

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/schemas"
)

// fillSchemas lowers the limit of stored schemas, and has the guest register new ones "for" some
// time. It must get its share and no more, whichever broker leads _schemas, and its first schema
// must keep working. Other steps show that other principals can still register.
func fillSchemas(r *run, s step) {
	const limit, schemaBytes, fitting = 1 << 20, 100 << 10, 7 // into three quarters
	c, guest := r.newClient(), r.guestClient()
	defer c.close()
	defer guest.Close()
	if c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", map[string]string{"ottla.memory.schemas.bytes": fmt.Sprint(limit)})).err != nil {
		return
	}
	registry := schemas.BuiltIn(guest, registryTimeout)
	content := schemas.Content{Text: `{"type":"int","padding":"` + strings.Repeat("x", schemaBytes) + `"}`}
	admitted := func(n int) (ok bool) {
		_ = r.retry("register as the guest", func() error { // it fails the run if that stays stuck
			_, err := registry.Register(r.ctx, fmt.Sprint("fill", n), content, false)
			if e, refused := errors.AsType[*schemas.Error](err); refused && strings.Contains(e.Message, "ottla.memory.schemas.bytes") {
				return nil
			}
			ok = err == nil
			return err
		})
		return ok
	}
	stored := 0
	r.during(s, 300*time.Millisecond, func() bool {
		if admitted(stored) {
			stored++
		}
		return stored <= fitting
	})
	if stored != fitting || !admitted(0) {
		r.fail("limit", "the guest has stored %d schemas, where %d fit, or its first one is refused", stored, fitting)
	}
}
