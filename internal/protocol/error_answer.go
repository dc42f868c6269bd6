package protocol

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrorAnswer returns the answer to req, at its version, with an error code wherever a client looks
// for one. That is at the top, and for each topic, partition, resource, group or user in req. Other
// fields have the values for "none". The caller owns the answer. A Produce with acks=0 gets the
// same as one with acks=1, though nobody sends it. Source: getErrorResponse of Kafka's requests.
func ErrorAnswer(req kmsg.Request, code int16) kmsg.Response {
	resp := entityErrors(req, code)
	if resp == nil {
		resp = req.ResponseKind()
		if d, ok := resp.(interface{ Default() }); ok {
			d.Default()
		}
	}
	resp.SetVersion(req.GetVersion())
	if top := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode"); top.IsValid() {
		top.SetInt(int64(code))
	}
	return resp
}

// HasCode reports whether an answer has the error code in one of the places that ErrorAnswer fills.
// Source: AbstractResponse.errorCounts.
func HasCode(resp kmsg.Response, code int16) bool {
	_, _, ok := findError(reflect.ValueOf(resp).Elem(), func(c int16) bool { return c == code })
	return ok
}

// FindError returns the first error code of a response that is wanted, or 0, and the message that
// goes with it, if there is one. It uses reflection, so it is not for the path of records.
func FindError(resp kmsg.Response, wanted func(code int16) bool) (code int16, message string) {
	code, message, _ = findError(reflect.ValueOf(resp).Elem(), wanted)
	return code, message
}

func findError(v reflect.Value, wanted func(int16) bool) (code int16, message string, ok bool) {
	switch v.Kind() {
	case reflect.Struct:
		if f := v.FieldByName("ErrorCode"); f.IsValid() && wanted(int16(f.Int())) {
			if text := reflect.Indirect(v.FieldByName("ErrorMessage")); text.Kind() == reflect.String {
				message = text.String()
			}
			return int16(f.Int()), message, true
		}
		for i := 0; i < v.NumField() && !ok; i++ {
			if v.Type().Field(i).IsExported() {
				code, message, ok = findError(v.Field(i), wanted)
			}
		}
	case reflect.Slice:
		for i := 0; i < v.Len() && !ok && v.Type().Elem().Kind() == reflect.Struct; i++ {
			code, message, ok = findError(v.Index(i), wanted)
		}
	}
	return code, message, ok
}

// entityErrors returns the response, or nil if it is kmsg's default with a top-level error code.
// The cases here depend on the version or do not mirror the request. To add a regular API, list it
// in regularAPIs of tools/gen/protocol.
func entityErrors(req kmsg.Request, code int16) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.AlterReplicaLogDirsRequest:
		return alterReplicaLogDirsErrors(req, code)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return alterUserErrors(req, code)
	case *kmsg.DeleteTopicsRequest:
		return deleteTopicsErrors(req, code)
	case *DescribeLagRequest:
		return describeLagErrors(req, code)
	case *kmsg.DescribeLogDirsRequest:
		return describeLogDirsErrors(req, code)
	case *kmsg.FetchRequest:
		return fetchErrors(req, code)
	case *kmsg.MetadataRequest:
		return metadataErrors(req, code)
	case *kmsg.OffsetFetchRequest:
		return offsetFetchErrors(req, code)
	}
	return regularErrors(req, code)
}

// each applies answer to each element of in. The result is not nil.
func each[T, U any](in []T, answer func(*T) U) []U {
	out := make([]U, len(in))
	for i := range in {
		out[i] = answer(&in[i])
	}
	return out
}

// fetchErrors also fills the partitions below version 13. From there on, with topic ids, clients
// look only at the code at the top.
func fetchErrors(req *kmsg.FetchRequest, code int16) kmsg.Response {
	if req.Version >= 13 {
		return kmsg.NewPtrFetchResponse()
	}
	return FetchErrors(req, code)
}

// FetchErrors returns a response with an error code at each partition, and none at the top.
func FetchErrors(req *kmsg.FetchRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = req.Version
	resp.Topics = each(req.Topics, func(t *kmsg.FetchRequestTopic) kmsg.FetchResponseTopic {
		rt := kmsg.NewFetchResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		rt.Partitions = each(t.Partitions, func(p *kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, code
			rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = -1, -1, -1
			rp.RecordBatches = []byte{} // clients do not expect null
			return rp
		})
		return rt
	})
	return resp
}

// metadataErrors has the code at each topic, and names no broker.
func metadataErrors(req *kmsg.MetadataRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrMetadataResponse()
	resp.ControllerID = -1
	resp.Brokers = []kmsg.MetadataResponseBroker{}
	resp.Topics = each(req.Topics, func(t *kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
		rt := kmsg.NewMetadataResponseTopic()
		rt.Topic, rt.TopicID, rt.ErrorCode = t.Topic, t.TopicID, code
		if rt.Topic == nil && req.Version < 12 { // not nullable before
			rt.Topic = kmsg.StringPtr("")
		}
		return rt
	})
	return resp
}

// alterReplicaLogDirsErrors lists the topics of all directories in one list.
func alterReplicaLogDirsErrors(req *kmsg.AlterReplicaLogDirsRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = t.Topic
			rt.Partitions = each(t.Partitions, func(p *int32) kmsg.AlterReplicaLogDirsResponseTopicPartition {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				rp.Partition, rp.ErrorCode = *p, code
				return rp
			})
			resp.Topics = append(resp.Topics, rt)
		}
	}
	return resp
}

// describeLogDirsErrors has the code at the top, or else at one directory without a name.
func describeLogDirsErrors(req *kmsg.DescribeLogDirsRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if req.Version < 3 { // which has no code at the top
		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.ErrorCode = code
		resp.Dirs = append(resp.Dirs, dir)
	}
	return resp
}

// deleteTopicsErrors answers for each topic in the request: by name below version
// 6, then by name or id.
func deleteTopicsErrors(req *kmsg.DeleteTopicsRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, name := range req.TopicNames {
		rt := kmsg.NewDeleteTopicsResponseTopic()
		rt.Topic, rt.ErrorCode = kmsg.StringPtr(name), code
		resp.Topics = append(resp.Topics, rt)
	}
	for _, t := range req.Topics {
		rt := kmsg.NewDeleteTopicsResponseTopic()
		rt.Topic, rt.TopicID, rt.ErrorCode = t.Topic, t.TopicID, code
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// alterUserErrors answers once for each user in the request.
func alterUserErrors(req *kmsg.AlterUserSCRAMCredentialsRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	seen := make(map[string]bool, len(req.Deletions)+len(req.Upsertions))
	add := func(user string) {
		if seen[user] {
			return
		}
		seen[user] = true
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User, r.ErrorCode = user, code
		resp.Results = append(resp.Results, r)
	}
	for _, d := range req.Deletions {
		add(d.Name)
	}
	for _, u := range req.Upsertions {
		add(u.Name)
	}
	return resp
}

// offsetFetchErrors puts the code at the partitions up to version 7. Versions 2 to 7 have one at
// the top as well. From version 8 on each group has one.
func offsetFetchErrors(req *kmsg.OffsetFetchRequest, code int16) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Groups = each(req.Groups, func(group *kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group, g.ErrorCode = group.Group, code
		return g
	})
	if req.Version >= 2 {
		return resp
	}
	resp.Topics = each(req.Topics, func(t *kmsg.OffsetFetchRequestTopic) kmsg.OffsetFetchResponseTopic {
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = each(t.Partitions, func(p *int32) kmsg.OffsetFetchResponseTopicPartition {
			rp := kmsg.NewOffsetFetchResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.Offset, rp.Metadata = *p, code, -1, kmsg.StringPtr("")
			return rp
		})
		return rt
	})
	return resp
}
