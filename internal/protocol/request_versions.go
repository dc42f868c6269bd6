package protocol

// Programs that embed ottla reach these methods through Broker.Info, so they stay, although ottla
// chooses the versions of its own requests elsewhere.

// FetchVersion returns the version of Fetch that Apache Kafka's nodes use between them at this
// level. Source: Kafka's MetadataVersion.fetchRequestVersion.
func (v MetadataVersion) FetchVersion() int16 {
	switch {
	case v >= 27:
		return 18
	case v >= 21:
		return 17
	case v >= 19:
		return 16
	case v >= 10:
		return 15
	case v >= 9:
		return 14
	default:
		return 13
	}
}

// ListOffsetsVersion returns the version of ListOffsets that Apache Kafka's nodes use between them
// at this level. Source: Kafka's MetadataVersion.listOffsetRequestVersion.
func (v MetadataVersion) ListOffsetsVersion() int16 {
	switch {
	case v >= 29:
		return 11
	case v >= 25:
		return 10
	case v >= 21:
		return 9
	case v >= 9:
		return 8
	default:
		return 7
	}
}
