# Defines the deb and rpm packages. scripts/package.sh sets the variables. $STAGE is the directory
# into which it has installed the files.
name: pgherd
arch: ${ARCH}
version: ${VERSION}
section: database
license: PostgreSQL
homepage: https://github.com/pgherd/pgherd
vendor: pgherd contributors
maintainer: pgherd contributors <pgherd@users.noreply.github.com>
description: |
  connection pooler, read router and failover manager for PostgreSQL
  pgherd runs in front of a primary and its standbys. It pools connections and
  sends reads to the standbys without showing a session data older than its own
  writes. It keeps clients connected during a failover, and recovers failed
  nodes. It is administered and monitored in SQL.
suggests: [postgresql]
overrides:
  deb: {depends: ["libc6 (>= ${GLIBC})"]}
  rpm: {depends: ["glibc >= ${GLIBC}"]}
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh
contents:
  - {src: "${STAGE}/usr", dst: /usr, type: tree, expand: true}
  - {src: cmd/pgherd/packaged.yaml, dst: /etc/pgherd/pgherd.yaml, type: config|noreplace, file_info: {mode: 0640}}
  - {src: packaging/logrotate, dst: /etc/logrotate.d/pgherd, type: config|noreplace}
  # Install the extension pgherd_recovery for every supported PostgreSQL version, and for the next one.
  - {src: sql/extension/*, dst: /usr/share/postgresql/13/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/14/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/15/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/16/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/17/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/18/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/19/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/share/postgresql/20/extension, packager: deb}
  - {src: sql/extension/*, dst: /usr/pgsql-13/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-14/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-15/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-16/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-17/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-18/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-19/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/pgsql-20/share/extension, packager: rpm}
  - {src: sql/extension/*, dst: /usr/share/pgsql/extension, packager: rpm}
