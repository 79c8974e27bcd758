package sql

// ReplicationState returns in one row what a health check reads about replication, so that it costs a node
// one query. It has the columns of NodeSettings, followed by arrays with the rows of Replication and Slots.
// A standby then has an array with the row of Receiver, if there is one. A primary has the columns of
// ArchiverActivity and DiskWaits instead.
func ReplicationState(standby bool, integerSettings []string) string {
	rowsOf := func(query string) string { return "ARRAY(SELECT each FROM (" + query + ") AS each)" }
	common := "SELECT settings.*, " + rowsOf(Replication) + ", " + rowsOf(Slots)
	from := " FROM (" + NodeSettings(integerSettings) + ") AS settings"
	if standby {
		return common + ", " + rowsOf(Receiver) + from
	}
	return common + ", archiver.*, disk.*" + from + ", (" + ArchiverActivity + ") AS archiver, (" + DiskWaits + ") AS disk"
}
