package e2e

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
)

// emulateNpgsql is a stackStarter that does not run Npgsql, but sends its messages. Statements are unnamed and have
// binary values. The pool's DISCARD ALL and a transaction's BEGIN are simple queries in the packet of the next statement.
func emulateNpgsql(t *testing.T, port string) (stackApp, string) {
	pool := make(chan *pgproto3.Frontend, stackUsers+1) // The migration needs a connection too.
	for range cap(pool) {
		conn, err := pgconn.Connect(t.Context(), "host=127.0.0.1 user=app password=app dbname=bench sslmode=disable port="+port)
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(t.Context(), func() { _ = conn.Conn().Close() })
		pool <- conn.Frontend()
	}
	return func(request string) string {
		conn := <-pool
		defer func() { pool <- conn }()
		conn.Send(&pgproto3.Query{String: "DISCARD ALL"})
		verb, argument, _ := strings.Cut(request, " ")
		var id, stock uint32
		_, _ = fmt.Sscan(argument, &id, &stock) // Only write has both.
		switch verb {
		case "read":
			sendAsNpgsql(conn, "SELECT title, stock FROM items WHERE id = $1", id)
		case "execute":
			sendAsNpgsql(conn, argument)
		case "write":
			conn.Send(&pgproto3.Query{String: "BEGIN TRANSACTION ISOLATION LEVEL READ COMMITTED"})
			sendAsNpgsql(conn, "UPDATE items SET stock = $2 WHERE id = $1", id, stock)
			if answer := receiveAnswer(conn, 3); answer != "done" {
				return answer
			}
			conn.Send(&pgproto3.Query{String: "COMMIT"})
			return receiveAnswer(conn, 1)
		}
		return receiveAnswer(conn, 2)
	}, "emulated"
}

func sendAsNpgsql(conn *pgproto3.Frontend, statement string, values ...uint32) {
	parse := &pgproto3.Parse{Query: statement}
	bind := &pgproto3.Bind{ResultFormatCodes: []int16{pgproto3.BinaryFormat}}
	for _, v := range values {
		parse.ParameterOIDs = append(parse.ParameterOIDs, pgtype.Int4OID)
		bind.ParameterFormatCodes = []int16{pgproto3.BinaryFormat}
		bind.Parameters = append(bind.Parameters, binary.BigEndian.AppendUint32(nil, v))
	}
	for _, m := range []pgproto3.FrontendMessage{parse, bind, &pgproto3.Describe{ObjectType: 'P'}, &pgproto3.Execute{}, &pgproto3.Sync{}} {
		conn.Send(m)
	}
}

// receiveAnswer flushes the messages, reads the replies to a number of batches, and returns the answer of a stackApp.
func receiveAnswer(conn *pgproto3.Frontend, batches int) string {
	answer, failure := "done", ""
	if err := conn.Flush(); err != nil {
		return err.Error()
	}
	for batches > 0 {
		reply, err := conn.Receive()
		if err != nil {
			return failure + err.Error()
		}
		switch reply := reply.(type) {
		case *pgproto3.DataRow:
			if len(reply.Values) == 2 { // The row that execute may return is not an answer.
				answer = fmt.Sprintf("%s %d", reply.Values[0], binary.BigEndian.Uint32(reply.Values[1]))
			}
		case *pgproto3.ErrorResponse:
			failure += pgconn.ErrorResponseToPgError(reply).Error()
		case *pgproto3.ReadyForQuery:
			batches--
		}
	}
	return cmp.Or(failure, answer)
}
