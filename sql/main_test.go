package sql_test

import (
	"os"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }
