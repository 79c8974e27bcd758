package wire

import "encoding/binary"

// ParseDataRow returns the values in the body of a DataRow, with nil for NULL. They refer to body.
func ParseDataRow(body []byte) (values [][]byte, ok bool) {
	if len(body) < 2 {
		return nil, false
	}
	count, rest := int(binary.BigEndian.Uint16(body)), body[2:]
	for range count {
		if len(rest) < 4 {
			return nil, false
		}
		size := int(int32(binary.BigEndian.Uint32(rest)))
		rest = rest[4:]
		switch {
		case size == -1:
			values = append(values, nil)
		case size < 0 || size > len(rest):
			return nil, false
		default:
			values, rest = append(values, rest[:size:size]), rest[size:]
		}
	}
	return values, len(rest) == 0
}

// ParseTextRow returns the values in the body of a DataRow as strings, with "" for NULL. It returns
// nil if the row is malformed.
func ParseTextRow(body []byte) []string {
	values, ok := ParseDataRow(body)
	if !ok {
		return nil
	}
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = string(value)
	}
	return texts
}

// AppendDataRow appends a DataRow. A nil value is NULL.
func AppendDataRow(b []byte, values [][]byte) []byte {
	b, at := Begin(b, DataRow)
	b = binary.BigEndian.AppendUint16(b, uint16(len(values)))
	for _, value := range values {
		size := int32(len(value))
		if value == nil {
			size = -1
		}
		b = append(binary.BigEndian.AppendUint32(b, uint32(size)), value...)
	}
	return End(b, at)
}
