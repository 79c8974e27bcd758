// Package ports opens the ports for operators and their tools: http.listen, with the metrics, the health
// checks and the web page, and pcp.listen. The sockets can be passed to a process that takes over.
package ports
