# command_comma.bad.yaml:3: monitor.password_command: followed by an unknown key; quote a command that contains commas
nodes: [{host: db1}]
monitor: {user: pgherd, password_command: vault-login a,token=hidden}
auth: {type: trust}
