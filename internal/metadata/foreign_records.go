package metadata

import "ottla/internal/protocol/records"

// foreignRecordsKey is a setting of levelResource. It is set once records of another cluster have
// arrived, and is never removed.
const foreignRecordsKey = "ottla.foreign.records"

// ForeignRecordsRecord returns the record after which [Image.HasForeignRecords] is true.
func ForeignRecordsRecord() *records.ConfigRecord { return jsonRecord(foreignRecordsKey, new(true)) }

// HasForeignRecords reports whether a mirror, a restore or a copy has brought records into this
// cluster. They may have schema ids that another registry has assigned. The deletion of their topic
// does not end that, since applications may have passed them on to other topics.
func (img *Image) HasForeignRecords() bool {
	for range img.Mirrors() {
		return true
	}
	return img.foreignRecords
}
