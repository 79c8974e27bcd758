package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSparseTraffic lets 30 sessions take turns at 20 statements a second, while commits keep the polls from proving
// that the catalog is unchanged. The checks of the catalog must spare nearly all resets, and stay few themselves.
func TestSparseTraffic(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for _, tables := range []int{0, 1500} {
		t.Run(fmt.Sprint(tables, " more tables"), func(t *testing.T) {
			t.Parallel()
			r := startCostRig(t, 1)
			for first := 0; first < tables; first += 100 {
				r.cluster.Exec(0, fmt.Sprintf(`DO $$ BEGIN FOR i IN %d..%d LOOP
					EXECUTE 'CREATE TABLE t' || i || ' (id serial PRIMARY KEY, n int DEFAULT 0)'; END LOOP; END $$`, first, first+99))
			}
			r.cluster.AwaitCaughtUp(0, 1)
			for len(r.clients) < 30 {
				r.clients = append(r.clients, r.open("bench", "user=app"))
			}
			r.runSparsely(100, 10)
			for _, writeEvery := range []int{10, 1} {
				const sent = 400
				resets, checks := r.countInLogs("RESET ALL"), r.countInLogs("WITH temp_schemas")
				began := time.Now()
				r.runSparsely(sent, writeEvery)
				resets, checks = r.countInLogs("RESET ALL")-resets, r.countInLogs("WITH temp_schemas")-checks
				t.Logf("%d statements with %d writes caused %d resets and %d checks", sent, sent/writeEvery, resets, checks)
				if maxChecks := len(r.nodes) * int(time.Since(began).Seconds()+2); resets > sent/40 || checks > maxChecks {
					t.Errorf("want at most %d resets and %d checks", sent/40, maxChecks)
				}
			}
		})
	}
}

func (r *costRig) runSparsely(count, writeEvery int) {
	pace := time.NewTicker(50 * time.Millisecond)
	defer pace.Stop()
	for i := range count {
		statement := "SELECT n FROM totals"
		if i%writeEvery == 0 {
			statement = "UPDATE totals SET n = n + 1"
		}
		inMode(pgx.QueryExecModeSimpleProtocol)(r.T, r.clients[i%len(r.clients)], []string{statement}, 0)
		<-pace.C
	}
}

func (r *costRig) countInLogs(text string) (n int) {
	for id := range cluster.NodeID(len(r.nodes)) {
		log, err := os.ReadFile(r.cluster.Instance(id).LogFile())
		if err != nil {
			r.Fatal(err)
		}
		n += strings.Count(string(log), text)
	}
	return n
}
