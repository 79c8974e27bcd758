package page

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/jackc/pgproto3/v2"
)

// maxQuery is the maximum size of a query string, in bytes.
const maxQuery = 64 << 10

// writeTimeout is how long the browser may take to read a line. A command itself may take hours.
const writeTimeout = 30 * time.Second

// isPublic reports whether a statement is one of those that the page shows without a login.
func isPublic(sql string) bool { return sql == "SHOW POOL_NODES" || sql == "SHOW POOL_VERSION" }

// responseLine is one message of the console's response. It is sent to the browser as one line of JSON.
type responseLine struct {
	Columns []string  `json:"columns,omitempty"` // Columns names the columns of the rows that follow.
	Row     []*string `json:"row,omitempty"`
	Notice  string    `json:"notice,omitempty"`
	Done    string    `json:"done,omitempty"` // Done is the command tag.
	Error   string    `json:"error,omitempty"`
	Code    string    `json:"code,omitempty"`
	Hint    string    `json:"hint,omitempty"`
}

// query executes the request's body in the console and streams the response. If the browser
// disconnects, the statement is canceled.
func (h *Handler) query(w http.ResponseWriter, r *http.Request) {
	sql, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuery))
	if err != nil {
		writeError(w, http.StatusRequestEntityTooLarge, "the query is too long")
		return
	}
	user := h.userOf(r)
	if user == "" && !isPublic(string(sql)) {
		writeError(w, http.StatusUnauthorized, "log in to run this statement")
		return
	}
	controller := http.NewResponseController(w)
	w.Header().Set("Content-Type", "application/x-ndjson")
	lines := json.NewEncoder(w)
	err = h.console.RunSQL(r.Context(), user, r.RemoteAddr, string(sql), func(m pgproto3.BackendMessage) error {
		_ = controller.SetWriteDeadline(time.Now().Add(writeTimeout))
		l := lineOf(m)
		err := lines.Encode(l)
		if l.Row == nil {
			err = errors.Join(err, controller.Flush())
		}
		return err
	})
	if err != nil && r.Context().Err() == nil {
		h.log.Warn("could not answer a query from the web page", "error", err)
	}
}

func lineOf(m pgproto3.BackendMessage) (l responseLine) {
	switch m := m.(type) {
	case *pgproto3.RowDescription:
		l.Columns = []string{}
		for _, f := range m.Fields {
			l.Columns = append(l.Columns, string(f.Name))
		}
	case *pgproto3.DataRow:
		l.Row = []*string{}
		for _, v := range m.Values {
			if v == nil {
				l.Row = append(l.Row, nil)
				continue
			}
			text := string(v)
			l.Row = append(l.Row, &text)
		}
	case *pgproto3.NoticeResponse:
		l.Notice = m.Message
	case *pgproto3.CommandComplete:
		l.Done = string(m.CommandTag)
	case *pgproto3.ErrorResponse:
		l.Error, l.Code, l.Hint = m.Message, m.Code, m.Hint
	}
	return l
}
