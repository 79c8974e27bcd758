package notify

import "maps"

// Forget drops the Listeners of the accounts that have ended. Those have neither sessions nor connections.
func (x *Hub) Forget(ended func(database, user string) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.all, func(k listenerKey, _ *Listener) bool { return ended(k.database, k.user) })
}
