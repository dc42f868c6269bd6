package objstore

import "io"

// Exactly returns a reader of n bytes. If r has fewer, reading ends with io.ErrUnexpectedEOF.
func Exactly(r io.ReadCloser, n int64) io.ReadCloser { return &exact{r, n} }

type exact struct {
	io.ReadCloser
	left int64
}

func (e *exact) Read(p []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	n, err := e.ReadCloser.Read(p[:min(int64(len(p)), e.left)])
	if e.left -= int64(n); err == io.EOF && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
