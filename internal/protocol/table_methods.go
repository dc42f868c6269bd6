package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// The methods that make the messages of table.go requests and responses.

// Key implements [kmsg.Request].
func (*AlterTableRequest) Key() int16 { return AlterTableKey }

// ResponseKind implements [kmsg.Request].
func (*AlterTableRequest) ResponseKind() kmsg.Response { return new(AlterTableResponse) }

// AppendTo implements [kmsg.Request].
func (m *AlterTableRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *AlterTableRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*AlterTableResponse) Key() int16 { return AlterTableKey }

// RequestKind implements [kmsg.Response].
func (*AlterTableResponse) RequestKind() kmsg.Request { return new(AlterTableRequest) }

// AppendTo implements [kmsg.Response].
func (m *AlterTableResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *AlterTableResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*WriteTableRequest) Key() int16 { return WriteTableKey }

// ResponseKind implements [kmsg.Request].
func (*WriteTableRequest) ResponseKind() kmsg.Response { return new(WriteTableResponse) }

// AppendTo implements [kmsg.Request].
func (m *WriteTableRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *WriteTableRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*WriteTableResponse) Key() int16 { return WriteTableKey }

// RequestKind implements [kmsg.Response].
func (*WriteTableResponse) RequestKind() kmsg.Request { return new(WriteTableRequest) }

// AppendTo implements [kmsg.Response].
func (m *WriteTableResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *WriteTableResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*DescribeTablesRequest) Key() int16 { return DescribeTablesKey }

// ResponseKind implements [kmsg.Request].
func (*DescribeTablesRequest) ResponseKind() kmsg.Response { return new(DescribeTablesResponse) }

// AppendTo implements [kmsg.Request].
func (m *DescribeTablesRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *DescribeTablesRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*DescribeTablesResponse) Key() int16 { return DescribeTablesKey }

// RequestKind implements [kmsg.Response].
func (*DescribeTablesResponse) RequestKind() kmsg.Request { return new(DescribeTablesRequest) }

// AppendTo implements [kmsg.Response].
func (m *DescribeTablesResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *DescribeTablesResponse) ReadFrom(src []byte) error { return readOwn(src, m) }
