package report

// UnreadableCatalog names a database whose catalog pgherd could not read.
type UnreadableCatalog struct {
	Database string
	Error    string
}
