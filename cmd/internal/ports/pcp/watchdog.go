package pcp

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strconv"
)

// Fleet has the details of this member that pcp_watchdog_info reports.
type Fleet struct {
	Name      string // Name is the name of this member.
	VirtualIP string // VirtualIP is the address that the leader holds, or "" if there is none.
}

// membersQuery selects the columns of pool_fleet that watchdogReply reads.
const membersQuery = "SELECT name, role, host, port, reachable, address FROM pool_fleet"

// watchdogNode describes a member with the field names of Pgpool-II's watchdog.
type watchdogNode struct {
	ID               int    `json:"ID"`
	State            int    `json:"State"`
	StateName        string `json:"StateName"`
	Membership       int    `json:"Membership"` // Membership is always 0, which means MEMBER.
	MembershipString string `json:"MembershipString"`
	NodeName         string `json:"NodeName"`
	HostName         string `json:"HostName"`
	DelegateIP       string `json:"DelegateIP"`
	WdPort           int    `json:"WdPort"`
	PgpoolPort       int    `json:"PgpoolPort"`
	Priority         int    `json:"Priority"`
}

type watchdogInfo struct {
	RemoteNodeCount       int `json:"RemoteNodeCount"`
	MemberRemoteNodeCount int `json:"MemberRemoteNodeCount"`
	NodesRequireForQuorum int `json:"NodesRequireForQuorum"`
	QuorumStatus          int `json:"QuorumStatus"`
	AliveNodeCount        int `json:"AliveNodeCount"` // AliveNodeCount does not include this member.
	// Escalated is 1 if this member holds the virtual IP address.
	Escalated      int            `json:"Escalated"`
	LeaderNodeName string         `json:"LeaderNodeName"`
	LeaderHostName string         `json:"LeaderHostName"`
	NodeCount      int            `json:"NodeCount"`
	WatchdogNodes  []watchdogNode `json:"WatchdogNodes"`
}

// Values of QuorumStatus.
const (
	quorum   = 1
	noQuorum = -1
	noLeader = -2
)

// watchdogReply describes one member of the fleet, or all members if number is -1. As in Pgpool-II, the
// local member is number 0.
func watchdogReply(s *Server, rows [][]string, number int) []byte {
	if len(rows) == 0 {
		return appendError(nil, "ERROR", "there is no watchdog", "this pgherd is not a member of a fleet")
	}
	slices.SortStableFunc(rows, func(a, b []string) int {
		return cmp.Compare(sortKey(s, a), sortKey(s, b))
	})
	others := len(rows) - 1
	info := watchdogInfo{RemoteNodeCount: others, MemberRemoteNodeCount: others, NodesRequireForQuorum: len(rows)/2 + 1,
		QuorumStatus: noLeader, LeaderNodeName: "Not Set", LeaderHostName: "Not Set", WatchdogNodes: []watchdogNode{}}
	for i, row := range rows {
		node := toWatchdogNode(s, i, row)
		if row[4] == "t" && i > 0 {
			info.AliveNodeCount++
		}
		if row[1] == "leader" {
			info.LeaderNodeName, info.LeaderHostName, info.QuorumStatus = node.NodeName, node.HostName, quorum
			if i == 0 && s.Fleet.VirtualIP != "" {
				info.Escalated = 1
			}
		}
		if number == -1 || number == i {
			info.WatchdogNodes = append(info.WatchdogNodes, node)
		}
	}
	if info.AliveNodeCount+1 < info.NodesRequireForQuorum {
		info.QuorumStatus = noQuorum
	}
	info.NodeCount = len(info.WatchdogNodes)
	if info.NodeCount == 0 {
		return appendError(nil, "ERROR", "invalid watchdog ID", strconv.Itoa(number))
	}
	text, _ := json.Marshal(info) // Marshal cannot fail for these types.
	return appendReply(nil, replyWatchdogInfo, commandComplete, string(text))
}

// sortKey returns 0 for this member and 1 for the others.
func sortKey(s *Server, row []string) int {
	if row[0] == s.Fleet.Name {
		return 0
	}
	return 1
}

// toWatchdogNode converts a row of pool_fleet to Pgpool-II's format.
func toWatchdogNode(s *Server, id int, row []string) watchdogNode {
	n := watchdogNode{ID: id, State: 7, StateName: "STANDBY", MembershipString: "MEMBER", NodeName: row[0], HostName: row[2],
		DelegateIP: s.Fleet.VirtualIP, Priority: 1}
	switch {
	case row[1] == "leader":
		n.State, n.StateName = 4, "LEADER"
	case row[4] != "t":
		n.State, n.StateName = 8, "LOST"
	}
	host, port, _ := net.SplitHostPort(row[5]) // The members use this address, so it is valid.
	n.HostName = cmp.Or(n.HostName, host)
	n.WdPort, _ = strconv.Atoi(port)
	n.PgpoolPort, _ = strconv.Atoi(row[3]) // A witness has no client port, which yields 0.
	return n
}
