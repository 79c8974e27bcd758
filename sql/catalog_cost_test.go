package sql_test

import (
	"fmt"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// TestFunctionsOfOneNameCostNoMore checks that reading the same function in many tenants' schemas is not quadratic.
func TestFunctionsOfOneNameCostNoMore(t *testing.T) {
	t.Parallel()
	conn := pgtest.Cluster(t, 0).Conn(0)
	pagesAfter := func(ddl string) int {
		loop := fmt.Sprintf("DO $$ BEGIN FOR i IN 1..1500 LOOP EXECUTE format($d$%s$d$, i); END LOOP; END $$;", ddl)
		if _, err := conn.Exec(t.Context(), loop+sql.CatalogPlanLookups); err != nil {
			t.Fatal(err)
		}
		var plans []struct {
			Plan struct {
				Pages int `json:"Shared Hit Blocks"`
			}
		}
		explain := "EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) " + sql.CatalogFunctions
		if err := conn.QueryRow(t.Context(), explain, "{16384}", "{1000000}").Scan(&plans); err != nil {
			t.Fatal(err)
		}
		return plans[0].Plan.Pages
	}
	distinct := pagesAfter("CREATE SCHEMA t%s; CREATE FUNCTION t%1$s.f%1$s() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	same := pagesAfter("ALTER FUNCTION t%s.f%1$s RENAME TO same")
	if same > 2*distinct {
		t.Errorf("the query reads %d pages with one name, and %d with different names", same, distinct)
	}
}
