#!/usr/bin/env bash
# Installs what is needed to build and test pgherd, except Go and make. It prints nothing if nothing is missing.
# It fails if something required stays missing. Tests that lack something optional are skipped, except in CI.
#
#   scripts/setup.sh                        everything for make test
#   scripts/setup.sh compiler               the C compiler, which is all that a build needs
#   scripts/setup.sh lint                   the C compiler and the linters
#   scripts/setup.sh demo                   the C compiler and PostgreSQL
#   scripts/setup.sh long                   the C compiler and pgBackRest, for make long
#   scripts/setup.sh disks                  the C compiler, and the programs that create ext4 and XFS
#   scripts/setup.sh hosts                  the C compiler, PostgreSQL, and what test hosts with systemd need
#   scripts/setup.sh products               the C compiler, PostgreSQL and HAProxy
#   scripts/setup.sh stacks                 the C compiler, PostgreSQL, JDBC with HikariCP, and Active Record
#   scripts/setup.sh patroni                the C compiler, PostgreSQL, Patroni, etcd, HAProxy and PgBouncer
#   scripts/setup.sh aarch64-linux-gnu-gcc  the C compiler and a cross compiler
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)
purpose=${1:-test}
PATH=$PATH:/usr/sbin:/sbin

fail() {
	echo "setup: $*" >&2
	exit 1
}

check_system() {
	local needed found
	[ "$(uname -s)" = Linux ] || fail "pgherd runs only on Linux, so use a Linux container or virtual machine."
	needed=$(sed -n 's/^go \([0-9]*\.[0-9]*\).*/\1/p' "$scripts/../go.mod")
	# Within the module, Go 1.21 and later fetch the version that it asks for.
	found=$(cd "$scripts/.." && { "${GO:-go}" env GOVERSION || GOTOOLCHAIN=local "${GO:-go}" env GOVERSION; } 2>/dev/null | grep -oE '[0-9]+\.[0-9]+' | head -1) ||
		fail "pgherd needs Go $needed or later, but there is no go in PATH; get it from https://go.dev/dl/."
	printf '%s\n' "$needed" "$found" | sort -CV || fail "pgherd needs Go $needed or later, but this is Go $found; get it from https://go.dev/dl/."
}

has() { [ -x "$(command -v "$1")" ]; }
has_module() { /usr/bin/python3 -c "import $1" 2>/dev/null; }

has_server() {
	local dir
	for dir in "${PGHERD_TEST_BIN-}" /usr/lib/postgresql/{1[3-9],2[0-9]}/bin /usr/pgsql-{1[3-9],2[0-9]}/bin "$(pg_config --bindir 2>/dev/null || true)"; do
		[ -n "$dir" ] && [ -x "$dir/postgres" ] && [ -x "$dir/initdb" ] && [ -x "$dir/pgbench" ] && return 0
	done
	return 1
}

find_server() {
	has_server || required+=(postgresql)
	has psql || required+=(postgresql-client)
}

find_linters() {
	for program in shellcheck flake8 mypy; do
		has $program || optional+=("$program")
	done
}

find_test_tools() {
	local major
	has openssl || required+=(openssl)
	has sshd || optional+=(openssh-server)
	has ssh || optional+=(openssh-client)
	has ip || optional+=(iproute2) # The tests simulate hosts with network namespaces.
	has chromium || optional+=(chromium)
	has pcp_node_info || optional+=(pgpool2)
	has haproxy || optional+=(haproxy)
	has slapd || optional+=(slapd) # an LDAP server
	has_module psycopg2 || optional+=(python3-psycopg2)
	has_module psycopg || optional+=(python3-psycopg)
	# The tests use PGHERD_TEST_BIN or the newest PostgreSQL, and Pgpool-II's recovery extension if that is Debian's build.
	major=$(find "${PGHERD_TEST_BIN:-/usr/lib/postgresql}" -path '/usr/lib/postgresql/*/bin/postgres' 2>/dev/null | cut -d/ -f5 | sort -n | tail -1 || true)
	[ -z "$major" ] || [ -f "/usr/share/postgresql/$major/extension/pgpool_recovery.control" ] || optional+=("postgresql-$major-pgpool2")
}

# find_missing fills the arrays required and optional with Debian's names of the missing packages.
find_missing() {
	required=() optional=()
	echo '#include <stdlib.h>' | ${CC:-gcc} -E -x c -o /dev/null - 2>/dev/null || required+=(gcc libc6-dev)
	case $purpose in
	compiler) ;;
	aarch64-*-gcc) has "$purpose" || required+=("gcc-${purpose%-gcc}" libc6-dev-arm64-cross) ;;
	x86_64-*-gcc) has "$purpose" || required+=(gcc-x86-64-linux-gnu libc6-dev-amd64-cross) ;;
	lint) find_linters ;;
	demo) find_server ;;
	products)
		find_server
		has haproxy || required+=(haproxy)
		;;
	stacks)
		find_server
		has javac || required+=(default-jdk-headless)
		for pair in postgresql:libpostgresql-jdbc-java HikariCP:libhikaricp-java slf4j-api:libslf4j-java; do
			[ -f "/usr/share/java/${pair%:*}.jar" ] || required+=("${pair#*:}")
		done
		/usr/bin/ruby -e 'gem "activerecord"; gem "pg"' 2>/dev/null || required+=(ruby ruby-activerecord ruby-pg)
		;;
	test)
		find_server
		find_test_tools
		;;
	long) has pgbackrest || optional+=(pgbackrest) ;;
	disks)
		has mkfs.ext4 || optional+=(e2fsprogs)
		has mkfs.xfs || optional+=(xfsprogs)
		;;
	hosts)
		find_server
		for pair in systemd-nspawn:systemd-container dbus-daemon:dbus pkaction:polkitd sudo:sudo sshd:openssh-server ip:iproute2 openssl:openssl; do
			has "${pair%:*}" || required+=("${pair#*:}")
		done
		has pgbackrest || required+=(pgbackrest)
		has_module psycopg2 || required+=(python3-psycopg2)
		;;
	patroni)
		find_server
		for program in patroni haproxy pgbouncer; do
			has $program || required+=("$program")
		done
		has_module etcd || required+=(python3-etcd)
		has etcd || required+=(etcd-server)
		;;
	*) fail "unknown argument $purpose" ;;
	esac
}

install_missing() {
	local packages=("${required[@]}" "${optional[@]}") as_root=()
	[ "$(id -u)" -eq 0 ] || as_root=(sudo)
	if [ ${#packages[@]} -gt 0 ] && has apt-get && has "${as_root[0]-sh}"; then
		echo "setup: installing with ${as_root[*]/%/ }apt-get: ${packages[*]}"
		"${as_root[@]}" "$scripts/install-packages.sh" "${packages[@]}" || true # What stays missing is reported below.
		find_missing
	fi
}

# install_later_server installs the version to which TestMajorUpgradeFinished upgrades. A distribution has only one
# version, and the tests would use a second one in /usr/lib/postgresql for everything, so it comes from conda-forge.
install_later_server() {
	local prefix=/usr/local/lib/pgherd-tests/postgresql-18
	if [ -n "${PGHERD_TEST_NEW_BIN-}" ] || [ -x $prefix/bin/pg_upgrade ] || [ ! -w /usr/local/lib ] || ! has micromamba; then
		return
	fi
	echo "setup: installing PostgreSQL 18 in $prefix"
	if (umask 022 && micromamba create --quiet --yes --prefix $prefix --override-channels --channel conda-forge postgresql=18); then
		chmod -R a+rX "$(dirname $prefix)" # The servers run as postgres.
	fi
}

check_system
find_missing
lacked=${required[*]}
install_missing
if [[ " $lacked " == *" postgresql "* ]] && has_server; then
	install_missing # Only now is the extension's package known.
fi
[ "$purpose" != test ] || install_later_server
[ -z "${CI-}" ] || required+=("${optional[@]}")
[ ${#required[@]} -eq 0 ] || fail "could not install ${required[*]}; as root, install these Debian packages or their equivalents, and try again."
[ ${#optional[@]} -eq 0 ] || echo "setup: continuing without ${optional[*]}"
