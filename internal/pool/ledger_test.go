package pool

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
)

// TestLedger plays conversations. A word has the types of the messages that are sent (>) or received (<), where z is
// ReadyForQuery in a transaction. It ends with a period if the connection may then be reused.
func TestLedger(t *testing.T) {
	for name, conversation := range map[string]string{
		"query":                  ">Q <TDC <Z.",
		"function call":          ">F <V <Z.",
		"pipeline":               ">QPBESQ <CZ <12CZ <CZ.",
		"batch without Sync":     ">PBEH <12C >S <Z.",
		"batch ends with Query":  ">PBEQ <12CCZ.",
		"transaction":            ">Q <Cz >Q <CZ.",
		"skipped Close":          ">PCS <EZ. >CBES <32C <Z.",
		"notification":           "<A. >H.",
		"reply without request":  "<Z >Q <CZ",
		"simple COPY":            ">Q <G >ddc <CZ.",
		"two COPYs in a query":   ">Q <G >dc <CG >dSc <CZ.",
		"extended COPY":          ">PBES <12G >dcSQ <CZ <CZ.",
		"COPY fails":             ">Q <G >d <EZ. >dc.",
		"COPY fails at its end":  ">Q <G >dc <EZ.",
		"extended COPY fails":    ">PBES <12G >dcS <EZ >SCH <Z <3.",
		"COPY fails before data": ">PBES <12G >dcS <EZ <Z.",
	} {
		for _, pieceSize := range []int{1, 2, 7, 1000} {
			var l ledger
			for word := range strings.FieldsSeq(conversation) {
				var stream []byte
				for _, typ := range []byte(strings.Trim(word, "<>.")) {
					switch typ {
					case 'z':
						stream = wire.AppendReady(stream, wire.TxActive)
					case wire.Sync, wire.CloseComplete:
						stream = wire.AppendFrame(stream, typ, "")
					default:
						stream = wire.AppendFrame(stream, typ, "I")
					}
				}
				for piece := range slices.Chunk(stream, pieceSize) {
					map[byte]func([]byte){'>': l.written, '<': l.read}[word[0]](piece)
				}
				if l.settled() != strings.HasSuffix(word, ".") {
					t.Errorf("%s, in pieces of %d: after %s, settled is %t", name, pieceSize, word, l.settled())
				}
			}
		}
	}
}

func FuzzLedger(f *testing.F) {
	f.Add(wire.AppendQuery(nil, "select"), wire.AppendReady(nil, wire.TxIdle))
	f.Fuzz(func(t *testing.T, requests, replies []byte) {
		var whole, bytewise ledger
		whole.written(requests)
		whole.read(replies)
		for i := range requests {
			bytewise.written(requests[i : i+1])
		}
		for i := range replies {
			bytewise.read(replies[i : i+1])
		}
		if whole.settled() != bytewise.settled() {
			t.Error("the result depends on how the bytes arrive")
		}
	})
}
