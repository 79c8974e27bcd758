// Package metrics exposes the console's views as Prometheus metrics.
//
// Each series is declared in a table with its name, its help text and the view column that it is read
// from. Every number therefore has one source, and SHOW and a dashboard cannot disagree.
//
// The number of databases and users is unbounded, so only the first maxNames databases, and the first
// maxNames pairs of database and user, get their own series. The rest are combined under the label
// value "other".
//
// If a view cannot be read, only the series of that view are missing.
package metrics
