package server

// frameResult says what has become of the client's next frame. A frame that waits stays in the input, and is
// dispatched again after the next event.
type frameResult uint8

const (
	advanced            frameResult = iota // The frame, or a part of it, has been encoded, answered or refused.
	needsInput                             // More of the frame must arrive.
	needsEarlierBatches                    // The complete batches before it must be answered.
	needsAllReplies                        // The earlier messages of its own batch must be answered too.
	// needsEarlyReply is needsAllReplies for a batch that may yet be retried, so the client must not see those replies.
	needsEarlyReply
	// needsIdleServer is needsAllReplies for a frame that must then have the same server connection.
	needsIdleServer
)

// advancedIf returns advanced if bytes of the frame were passed on, and otherwise needsInput.
func advancedIf(passed bool) frameResult {
	if passed {
		return advanced
	}
	return needsInput
}

// prepareWait records what the next frame waits for. It sends Flush if that is a reply to the open batch, because
// the server may buffer those until the end of the batch.
func (ex *exchange) prepareWait(r frameResult) {
	if r == advanced || r == needsInput {
		return
	}
	ex.progress.awaitingReplies = true
	ex.progress.keepsServer = r == needsIdleServer
	if r == needsEarlyReply {
		ex.current.earlyReplyIn = ex.pipeline.Unanswered() + 1
	}
	if r != needsEarlierBatches {
		ex.request.askForReplies()
	}
}
