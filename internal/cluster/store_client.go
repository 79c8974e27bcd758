package cluster

// StoreClient is a replication client of a WAL store.
type StoreClient struct {
	Store string `json:"Store"` // Store is the application_name with which the store streams from the primary.
	Port  int    `json:"Port"`  // Port is that of wal.listen.
	Name  string `json:"Name"`  // Name is the client's application_name.
	User  string `json:"User"`
	Slot  string `json:"Slot,omitempty"`
}
