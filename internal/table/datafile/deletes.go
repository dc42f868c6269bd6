package datafile

import (
	"context"

	"ottla/internal/schema/typed"
)

// DeletePathID is the field id of the column by which a position delete file names data files.
const DeletePathID = 2147483546

// deleteSchema is that of a position delete file. Source: the Iceberg table specification.
var deleteSchema = typed.Type{Kind: typed.Struct, Fields: []typed.Field{
	{Name: "file_path", ID: DeletePathID, Required: true, Type: typed.Type{Kind: typed.String}},
	{Name: "pos", ID: 2147483545, Required: true, Type: typed.Type{Kind: typed.Long}},
}}

// positions is a set of rows of a file, with a bit for each.
type positions []uint64

func (p positions) has(row int64) bool { return p != nil && p[row/64]>>(row%64)&1 != 0 }

// deletedRows reads the delete files of f.
func deletedRows(ctx context.Context, dir Dir, f File) (positions, error) {
	if len(f.Deletes) == 0 {
		return nil, nil
	}
	deleted := make(positions, f.Rows/64+1)
	for _, deletes := range f.Deletes {
		err := Scan(ctx, dir, deletes, deleteSchema, func(entry typed.Value) error {
			if row := entry.Items[1].Int; string(entry.Items[0].Bytes) == f.Location && 0 <= row && row < f.Rows {
				deleted[row/64] |= 1 << (row % 64)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return deleted, nil
}
