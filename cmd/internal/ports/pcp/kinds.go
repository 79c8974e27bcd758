package pcp

// The first byte of a request says which pcp_* program or step of the login has sent it.
const (
	requestSetParameter          = 'A'
	requestPoolStatus            = 'B'
	requestAttachNode            = 'C'
	requestDetachNode            = 'D'
	requestDetachNodeGracefully  = 'd'
	requestFailover              = 'F'
	requestInvalidateCache       = 'G'
	requestHealthCheckStats      = 'H'
	requestNodeInfo              = 'I'
	requestPromoteNode           = 'J'
	requestPromoteNodeGracefully = 'j'
	requestNodeCount             = 'L'
	requestSalt                  = 'M'
	requestProcessCount          = 'N'
	requestRecoverNode           = 'O'
	requestProcessInfo           = 'P'
	requestAuthentication        = 'R'
	requestShutDown              = 'T'
	requestShutDownCluster       = 't'
	requestRotateLog             = 'V'
	requestWatchdogInfo          = 'W'
	requestDisconnect            = 'X'
	requestReloadConfig          = 'Z'
)

// The first byte of a reply. A recovery is answered like an attachment, and a promotion like a detachment.
const (
	replyParameterSet     = 'a'
	replyPoolStatus       = 'b'
	replyNodeAdded        = 'c'
	replyNodeChanged      = 'd'
	replyCacheInvalidated = 'g'
	replyHealthCheckStats = 'h'
	replyNodeInfo         = 'i'
	replyNodeCount        = 'l'
	replySalt             = 'm'
	replyProcessCount     = 'n'
	replyProcessInfo      = 'p'
	replyAuthentication   = 'r'
	replyShutDown         = 't'
	replyLogRotated       = 'v'
	replyWatchdogInfo     = 'w'
	replyReloaded         = 'z'
	replyError            = 'E'
)

// takesNumber reports whether the first field of a request is the number of a node, a process or a member.
func takesNumber(kind byte) bool {
	switch kind {
	case requestAttachNode, requestDetachNode, requestDetachNodeGracefully, requestHealthCheckStats, requestNodeInfo,
		requestPromoteNode, requestPromoteNodeGracefully, requestRecoverNode, requestProcessInfo, requestWatchdogInfo:
		return true
	}
	return false
}
