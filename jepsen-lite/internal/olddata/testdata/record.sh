#!/usr/bin/env bash
# Records the data of a release as RELEASE.tar.gz, with that release's own node and Go SDK.
#
#     record.sh RELEASE COMMIT [FORM]...        as in: record.sh 0.9 8944f46b secret
#
# The forms "stopped" and "killed" are always recorded; record/main.go describes the others. Set
# TREES to a directory to keep the checkouts, so that another run compiles only what has changed.
set -euo pipefail
release=$1
commit=$2
minor=${release#0.}
forms=(stopped killed "${@:3}")

cd "$(dirname "$0")"
here=$PWD
root=$(git rev-parse --show-toplevel)
package=$(git rev-parse --show-prefix)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

tree=${TREES:-$work/trees}/$release
if [ ! -d "$tree" ]; then
	mkdir -p "$tree"
	git -C "$root" archive "$commit" | tar -x -C "$tree"
	cp "$root"/go.{mod,sum} "$tree" # some libraries of old releases do not compile with today's Go
fi
rm -rf "${tree:?}/$package"
mkdir -p "$tree/$package/app"
cp -r record "$tree/$package"
cp app/app.go "$tree/$package/app"
for since in $(seq "$minor"); do
	[ ! -f "app/since$since.go" ] || cp "app/since$since.go" "$tree/$package/app"
done
if [ "$minor" -gt 9 ]; then
	cp app/upgraded.go "$tree/$package/app"
elif [ "$minor" -ge 4 ]; then
	cp app/original.go.txt "$tree/$package/app/original.go"
fi
build() {
	go -C "$tree" build -tags pebblegozstd -gcflags='github.com/fanfold/fanfold/...=-N -l' -ldflags='-s -w' "$@"
}
build -o fanfold ./cmd/fanfold
build -o recorder "./${package}record"

for form in "${forms[@]}"; do
	mkdir -p "$work/out/$form"
	cd "$work/out/$form"
	env -i FANFOLD_DATA="recorded://$release/$form" "$tree/recorder" "$tree/fanfold" "$minor" "$form"
	[ ! -d "$release" ] || { mv "$release/$form" store && rmdir "$release"; }
	rm -f data/ballast # up to 256 MiB without content, which a node creates again
done
tar -c --owner=0 --group=0 --numeric-owner -C "$work/out" "${forms[@]}" | gzip -9 >"$here/$release.tar.gz"
