# The configuration of the container image. To set other keys, mount your own file over this one.
listen: [":9999"]
http: {listen: ":9187"}
nodes: ${PGHERD_NODES}
monitor: {user: "${PGHERD_USER}", password: "${PGHERD_PASSWORD}"}
auth: {type: md5, query_user: "${PGHERD_USER}"} # Roles that have SCRAM passwords still use SCRAM.
console: {admin_users: ["${PGHERD_ADMIN}"]}
