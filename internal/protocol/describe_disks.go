package protocol

// A DescribeDisksRequest asks a broker who uses its disks.
type DescribeDisksRequest struct{ own }

// A DescribeDisksResponse has the use of each log directory's disk, over the last ten seconds.
type DescribeDisksResponse struct {
	own
	ErrorCode int16
	Disks     []DescribeDisksResponseDisk
}

// A DescribeDisksResponseDisk is the disk of one log directory.
type DescribeDisksResponseDisk struct {
	Path string
	// CongestedPermille is for which part of the time clients have waited for their turn at it.
	CongestedPermille int16
	Users             []DescribeDisksResponseUser // the heaviest first
	// FullInSeconds is when the file system will be full: -1 if it does not fill, 0 if unknown.
	FullInSeconds int64 `own:"added"`
}

// A DescribeDisksResponseUser is a class of work that has used a disk.
type DescribeDisksResponseUser struct {
	Class          string
	BytesPerSecond int64
}
