package protocol

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaSlots is above the highest API key of Kafka.
const kafkaSlots = 128

// Slots is the length of an array that has one element for each API, private ones included.
const Slots = kafkaSlots + endOfOwnKeys - RaftMessageKey

// Slot returns the API's index in an array of length [Slots]. No two APIs share a slot.
func (a *API) Slot() int {
	if a.Private {
		return kafkaSlots + int(a.Key-RaftMessageKey)
	}
	return int(a.Key)
}

// NameForKey is like [kmsg.NameForKey], and also knows the private APIs.
func NameForKey(key int16) string {
	if api, ok := Lookup(key); ok && api.Private {
		return api.Name
	}
	return kmsg.NameForKey(key)
}

// errorCodeField has, by slot, the index of the field ErrorCode in the API's response; nil if the
// response has no such field.
var errorCodeField = func() (index [Slots][]int) {
	for i := range apis {
		api := &apis[i]
		resp := kmsg.ResponseForKey(api.Key)
		if api.Private {
			resp = ownAPIs[api.Key].request().ResponseKind()
		}
		if f, ok := reflect.TypeOf(resp).Elem().FieldByName("ErrorCode"); ok {
			index[api.Slot()] = f.Index
		}
	}
	return index
}()

// TopLevelError returns the error code of a response as a whole, or 0 if its API has none.
func TopLevelError(resp kmsg.Response) int16 {
	api, ok := Lookup(resp.Key())
	if !ok || errorCodeField[api.Slot()] == nil {
		return 0
	}
	return int16(reflect.ValueOf(resp).Elem().FieldByIndex(errorCodeField[api.Slot()]).Int())
}
