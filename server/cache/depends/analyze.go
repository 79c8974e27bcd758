package depends

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// MaxStatementLength is the length in bytes of the longest statement that is analyzed.
const MaxStatementLength = 64 << 10

const (
	// firstInitdbOID is the lowest OID that is not assigned in PostgreSQL's source code.
	firstInitdbOID = 10000
)

// refusal is the error that ends an analysis with Result.Refusal.
type refusal string

func (r refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return refusal(fmt.Sprintf(format, args...)) }

// analysis is the state of one call of analyze.
type analysis struct {
	server
	trees  *Trees
	result Result

	schemas   string // schemas is the session's effective search_path, as the text of an array.
	converted bool   // converted is set if the server converts text to another encoding for the session.
	// backslashesDiffer is set if the server may read a backslash differently than pgherd's parser.
	backslashesDiffer bool

	relations set                 // relations are all relations that the statement names, directly or not.
	expanded  map[expansion]bool  // expanded are the relations whose definitions and policies have been checked.
	calls     map[call]bool       // calls are the functions that have been checked, or are being checked.
	bodies    int                 // bodies counts the bodies of functions that have been analyzed.
	types     map[uint32]dataType // types are the types that have been looked up.
	typeUses  [typeUses]set       // typeUses are the types that have been checked, or are being checked.
}

// analyze asks the primary what a statement depends on. conn must belong to the session's user, and must
// not be in a transaction. analyze leaves it so, unless the connection fails. setup has the statements that
// give it the session's role and settings.
func analyze(ctx context.Context, conn Conn, setup string, trees *Trees, r Request) (Result, error) {
	a := &analysis{server: server{ctx: ctx, conn: conn}, trees: trees,
		relations: set{}, expanded: map[expansion]bool{}, calls: map[call]bool{}, types: map[uint32]dataType{}, typeUses: newUses().types}
	err := a.begin(setup)
	if err == nil {
		err = a.run(r)
	}
	if why, ok := errors.AsType[refusal](err); ok {
		a.result = Result{Refusal: string(why), Database: a.result.Database, Catalogs: a.result.Catalogs, newTrees: a.result.newTrees}
		err = a.exec(sql.DependsCatalog)
	}
	if err == nil {
		a.result.Until, err = a.position()
	}
	if !a.broken {
		err = cmp.Or(err, a.exec("ROLLBACK"))
	}
	if err != nil {
		return Result{}, err
	}
	return a.result, nil
}

func (a *analysis) run(r Request) error {
	if len(r.SQL) > MaxStatementLength {
		return refuse("the statement is longer than %d kB", MaxStatementLength>>10)
	}
	if bytes.IndexByte(r.SQL, 0) >= 0 || len(r.Types) > math.MaxUint16 {
		return refuse("the statement does not fit into a Parse message")
	}
	u := newUses()
	if err := a.addStatement(u, r); err != nil {
		return err
	}
	if err := a.check(u, false); err != nil {
		return err
	}
	if err := a.checkHiddenCasts(); err != nil {
		return err
	}
	return a.findTables()
}

func (a *analysis) position() (cluster.LSN, error) {
	position, err := a.queryRow(sql.Position, 1)
	if err != nil {
		return 0, err
	}
	return cluster.ParseLSN(position[0])
}

// begin opens the transaction and checks the database.
func (a *analysis) begin(setup string) error {
	reply, err := a.roundTrip(wire.AppendQuery(nil, sql.DependsBegin+setup+sql.DependsLimits+sql.DependsSchemas+sql.DependsCatalog))
	if err != nil {
		return err
	}
	for _, m := range reply { // The statements of setup may return rows too, but they come first.
		if m.Type == wire.DataRow {
			a.schemas = strings.Join(wire.ParseTextRow(m.Body), "")
		}
	}
	r, err := a.queryRow(sql.DependsDatabase, 6)
	if err != nil {
		return err
	}
	a.result.Database, a.result.Catalogs, a.converted, a.backslashesDiffer = r.oid(0), r.oids(4), r.flag(2), r.flag(5)
	if r.flag(1) {
		return errors.New("the node is not the primary")
	}
	if extension := r[3]; extension != "" {
		return refuse("the database has the extension %s, which can change what a table returns", extension)
	}
	return nil
}

// check checks the objects in u and all that they lead to, except for the relations, which it collects.
// immutable is set if the objects are used inside a function that is declared IMMUTABLE.
func (a *analysis) check(u *uses, immutable bool) error {
	if immutable && len(u.relations) > 0 {
		// The planner may store the function's result in a plan, which no commit invalidates.
		return refuse("the statement reads a table inside a function that is declared IMMUTABLE")
	}
	maps.Copy(a.relations, u.relations)
	if err := a.expandRelations(u); err != nil {
		return err
	}
	if err := a.addOperatorFunctions(u); err != nil {
		return err
	}
	if err := a.checkFunctions(u.functions, immutable); err != nil {
		return err
	}
	if err := a.checkSettings(u.settings); err != nil {
		return err
	}
	for use, types := range u.types {
		if err := a.checkTypes(types.sorted(), typeUse(use)); err != nil {
			return err
		}
	}
	return nil
}
