package datafile

import (
	"fmt"
	"os"
	"testing"

	"ottla/internal/schema/typed"
)

func sparkSchema() typed.Type {
	key := field(9, typed.String)
	key.Required = true
	return structOf(field(1, typed.Long), field(2, typed.String), decimal(3, 9), decimal(4, 30), field(5, typed.TimestampTZ),
		field(6, typed.List, field(8, typed.Int)), field(7, typed.Map, key, field(10, typed.Double)))
}

func sparkRow(i int64) typed.Value {
	n := typed.IntValue(i)
	if i%5 == 0 {
		return items(n, null, null, null, null, items(), null)
	}
	amount := typed.BytesValue([]byte{byte(-i)})
	return items(n, text(fmt.Sprint("order ", i)), amount, amount, n, items(n, null), items(text("k"), typed.FloatValue(0.5)))
}

// Spark 4.1 with Iceberg 1.12 wrote testdata/spark.parquet from a table t of sparkRows:
//
//	CREATE TABLE u USING iceberg AS SELECT * FROM t WHERE f1 < 20 ORDER BY f1 DESC
func TestFileOfSpark(t *testing.T) {
	data, err := os.ReadFile("testdata/spark.parquet")
	check(t, err)
	dir, schema := memoryDir(), sparkSchema()
	f := File{Location: dir.Location + "/spark.parquet", Rows: 20, Bytes: int64(len(data))}
	check(t, dir.Put(t.Context(), f.Location, data))
	got, err := read(t, dir, f, schema)
	check(t, err)
	for i := range f.Rows {
		if want := schema.Format(sparkRow(f.Rows - 1 - i)); got[i] != want {
			t.Errorf("row %d is %s, want %s", i, got[i], want)
		}
	}
}
