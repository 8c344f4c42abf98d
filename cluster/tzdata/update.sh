#!/bin/sh
# Makes zoneinfo.zip from the newest time zone database that Debian has. Needs apt-get, zic and go; run it in this directory.
set -e
work=$(mktemp -d)
(cd "$work" && apt-get update -q && apt-get download tzdata && dpkg-deb -x tzdata_*.deb package)
source=$work/package/usr/share/zoneinfo/tzdata.zi
zic -b slim -d "$work/compiled" "$source"
here=$PWD
(cd "$work/compiled" && go run "$(go env GOROOT)/lib/time/mkzip.go" "$here/zoneinfo.zip")
sed -n '1s/^# version //p' "$source" > release.txt
rm -r "$work"
