package admin

import (
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// CheckUserName refuses a login whose user name is a command. psql takes a command for the name if -c is missing, and
// then runs nothing. A single word in lower case may well be a role, and so is every listed user of the console.
func (c *Console) CheckUserName(user string) *wire.Error {
	mayBeRole := !strings.ContainsAny(user, " ;") && user != strings.ToUpper(user)
	if mayBeRole || c.privilegeOf(user) != privilegeNone {
		return nil
	}
	word, _, _ := strings.Cut(strings.TrimSpace(user), " ")
	statements, err := scan(word)
	if err != nil || len(statements) == 0 {
		return nil
	}
	if first := statements[0][0]; !isQuery(first) && len(c.table.matching(0, first)) == 0 {
		return nil
	}
	return wire.Fatalf(sqlstate.InvalidAuthorization, "the user name is a console command, which has not been run").
		WithHint("Put -c before the command, as in: psql -d pgpool -c 'RECOVER NODE 1'")
}
