package depends

import (
	"encoding/binary"

	"github.com/pgherd/pgherd/sqlparse"
)

// AppendTemplate appends the key under which a Result may be shared within one Scope. Statements have
// the same key if they have the same parameter types and differ at most in the values of constants,
// where those cannot change what the statement depends on. It allocates only to grow dst.
func AppendTemplate(dst []byte, r Request) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Types)))
	for _, oid := range r.Types {
		dst = binary.AppendUvarint(dst, uint64(oid))
	}
	return sqlparse.AppendWithoutValues(dst, r.SQL)
}
