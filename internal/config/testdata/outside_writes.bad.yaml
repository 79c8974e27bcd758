# outside_writes.bad.yaml:5: routing.see_outside_writes: cannot be false together with peers, because reads would miss the writes of those instances; remove one of the keys
nodes: [{host: db1}]
monitor: {user: pgherd}
peers: ["pgherd-peers:9999"]
routing: {see_outside_writes: false}
auth: {type: trust}
