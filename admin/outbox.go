package admin

import (
	"fmt"
	"io"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
)

// outbox buffers messages and writes them in one call. After the first error, every flush returns that
// error.
type outbox struct {
	w   io.Writer
	buf []byte
	err error
}

func (o *outbox) add(m pgproto3.BackendMessage) {
	buf, err := m.Encode(o.buf)
	if err != nil && o.err == nil {
		o.err = fmt.Errorf("console: could not encode %T: %w", m, err)
	}
	if err == nil {
		o.buf = buf
	}
}

// addRow adds a DataRow. It returns an error if a value cannot be encoded in the requested format.
func (o *outbox) addRow(row []any, columns []livesql.Column, formats []int16) error {
	buf, err := appendRow(o.buf, row, columns, formats)
	if err == nil {
		o.buf = buf
	}
	return err
}

func (o *outbox) flush() error {
	if o.err == nil && len(o.buf) > 0 {
		if _, err := o.w.Write(o.buf); err != nil {
			o.err = fmt.Errorf("console: could not write to client: %w", err)
		}
	}
	o.buf = o.buf[:0]
	if cap(o.buf) > 4*flushSize { // Release a buffer that a wide row has enlarged.
		o.buf = nil
	}
	return o.err
}
