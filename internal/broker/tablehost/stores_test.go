package tablehost

import (
	"fmt"
	"testing"

	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/protocol"
)

func TestReaderConfig(t *testing.T) {
	const oss = "s3://lake/t?endpoint=oss-cn-hangzhou.aliyuncs.com"
	for _, c := range []struct{ store, setting, want string }{
		{oss, "store", "https://oss-cn-hangzhou.aliyuncs.com true false"},
		{oss + "&style=path", "store", "https://oss-cn-hangzhou.aliyuncs.com false true"},
		{"s3://lake/t?endpoint=http://minio:9000", "store", "http://minio:9000 false true"},
		{"s3://lake/t?endpoint=http://minio:9000&style=host", "http://localhost:1", "http://localhost:1 true false"},
		{oss, "", "  "},
	} {
		static, err := config.Parse(config.Sources{Properties: map[string]string{"ottla.table.reader.endpoint": c.setting}})
		if err != nil {
			t.Fatal(err)
		}
		s := stores{o: &Options{View: &view.View{Static: static}}}
		p := s.ReaderConfig(&protocol.Table{Placement: protocol.TablePlacement{Store: c.store, Node: -1}})
		if got := fmt.Sprint(p["s3.endpoint"], " ", p["s3.force-virtual-addressing"], " ", p["s3.path-style-access"]); got != c.want {
			t.Errorf("%s with %q: readers get %q, want %q", c.store, c.setting, got, c.want)
		}
	}
}

func TestFilesAreSentWhole(t *testing.T) {
	for store, want := range map[string]string{
		"s3://b/t": "s3://b/t?multipart=false", "s3://b?region=r": "s3://b?region=r&multipart=false", "s3://b?multipart=true": "s3://b?multipart=true", "file:///t": "file:///t",
	} {
		if got := inOneRequest(store); got != want {
			t.Errorf("%s is opened as %s", store, got)
		}
	}
}
