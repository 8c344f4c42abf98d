#!/usr/bin/env bash
# Builds release archives, Debian packages, the packages of the SDKs and checksums from the current commit.
#
#   docs/deploy/release.sh [DIR]        DIR is the output directory (default: dist)
#
# The version is what `fanfold version` prints: the commit's tag, or else the release number and the commit.
# One commit gives the same bytes every time. PLATFORMS chooses systems, and RELEASE_GO=local the installed Go.
# Needs Go, Python 3.10, Node.js 26 with npm, Ruby 3.1, .NET 10, tar, zip, unzip and dpkg-deb.
set -euo pipefail
cd "$(dirname "$0")/../.."

for program in gem dotnet zip unzip; do # before the builds, which take minutes
	command -v "$program" >/dev/null || { echo "a release needs the program $program" >&2 && exit 1; }
done

out="$(mkdir -p "${1:-dist}" && cd "${1:-dist}" && pwd)"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
export CGO_ENABLED=0 SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}"
export GOTOOLCHAIN="${RELEASE_GO:-go1.27.5}"
platforms="${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64}"

build() { # SYSTEM ARCHITECTURE FILE
	GOOS="$1" GOARCH="$2" go build -buildvcs=true -trimpath -ldflags "-s -w" -o "$3" ./cmd/fanfold
}

build "$(go env GOHOSTOS)" "$(go env GOHOSTARCH)" "$work/fanfold"
version="$("$work/fanfold" version | cut -d' ' -f2)"
version="${version#v}"
[ ! -f .git ] || echo "warning: Go ignores the tag and commit of a git worktree; release from a clone" >&2
declared="$(sed -n 's/^version = "\(.*\)"$/\1/p' sdk/python/pyproject.toml)"
if [ "${version%%[+-]*}" != "$declared" ]; then
	echo "the tag says $version but the source says $declared: update cmd/fanfold/version.go and sdk/python/pyproject.toml" >&2
	exit 1
fi
echo "fanfold $version, into $out" >&2

# Messages name pages such as docs/backup.md, and the pages link to examples and manifests.
copy_manual() { # DIRECTORY
	git -c tar.umask=022 archive HEAD README.md docs | tar -xp --no-same-owner -C "$1"
}

package() { # ARCHITECTURE BINARY
	local root="$work/deb-$1"
	install -D -m 755 "$2" "$root/usr/bin/fanfold"
	install -D -m 644 LICENSE "$root/usr/share/doc/fanfold/copyright"
	copy_manual "$root/usr/share/doc/fanfold"
	for unit in fanfold{,-backup}.service; do
		install -D -m 644 /dev/stdin "$root/usr/lib/systemd/system/$unit" < <(sed 's,/usr/local/bin/,/usr/bin/,' "docs/deploy/$unit")
	done
	install -D -m 644 docs/deploy/systemd-tls.conf "$root/usr/share/fanfold/systemd-tls.conf"
	install -D -m 644 /dev/stdin "$root/usr/share/bash-completion/completions/fanfold" < <("$work/fanfold" completion bash)
	install -d -m 755 "$root/etc/fanfold" # for the secret
	install -D -m 644 /dev/stdin "$root/usr/share/fanfold/fanfold.env" <<-'END'
		# Settings for this node. After editing, run: systemctl enable --now fanfold
		# List the host names of all nodes, and put the cluster's secret in /etc/fanfold/secret.
		#HOSTS=a,b,c

		# Without HOSTS, the node has no secret, and uses these settings instead.
		ID=n1
		HOST=127.0.0.1
		# Identical on all nodes: n1=10.0.0.1:7401/10.0.0.1:7400,n2=... Leave empty for a single node.
		PEERS=
	END
	# Every cluster has edited /etc/fanfold.env. If it were a conffile, any change to the text above
	# would make dpkg stop an upgrade with a question, and one answer would delete the node's settings.
	install -D -m 755 /dev/stdin "$root/DEBIAN/postinst" <<-'END'
		#!/bin/sh -e
		if [ "$1" = configure ] && [ ! -e "$DPKG_ROOT/etc/fanfold.env" ] && [ ! -L "$DPKG_ROOT/etc/fanfold.env" ]; then
		  install -m 644 "$DPKG_ROOT/usr/share/fanfold/fanfold.env" "$DPKG_ROOT/etc/fanfold.env"
		fi
		# The bucket's keys go in this file. systemd reads it as root.
		backup="$DPKG_ROOT/etc/fanfold-backup.env"
		if [ "$1" = configure ] && [ -e "$backup" ]; then
		  chmod o-rwx,g-rwx "$backup" || echo "fanfold: make $backup readable only by root" >&2
		elif [ "$1" = configure ] && [ ! -L "$backup" ]; then
		  install -m 600 /dev/null "$backup"
		fi
	END
	install -D -m 755 /dev/stdin "$root/DEBIAN/postrm" <<-'END'
		#!/bin/sh -e
		[ "$1" != purge ] || rm -f "$DPKG_ROOT/etc/fanfold.env"
		[ "$1" != purge ] || [ -s "$DPKG_ROOT/etc/fanfold-backup.env" ] || rm -f "$DPKG_ROOT/etc/fanfold-backup.env"
	END
	install -D -m 644 /dev/stdin "$root/DEBIAN/control" <<-END
		Package: fanfold
		Version: $(tr - '~' <<<"$version")
		Architecture: $1
		Maintainer: ${MAINTAINER:-Fanfold <fanfold@fanfold.invalid>}
		Installed-Size: $(du -k -s "$root/usr" | cut -f1)
		Section: admin
		Priority: optional
		Homepage: https://github.com/fanfold/fanfold
		Description: durable workflow engine
		 The Fanfold server and command-line client. Fanfold runs background tasks and
		 workflows, and replicates them across a cluster with Raft.
	END
	find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
	dpkg-deb --root-owner-group -Z"${DEB_COMPRESSION:-xz}" --build "$root" "$out/fanfold_$(tr - '~' <<<"$version")_$1.deb" >&2
}

wheel() { # prints the file's name
	local python="$work/python"
	mkdir "$python"
	cp -R sdk/python/build sdk/python/fanfold "$python"
	# Python spells 0.3.0-rc.1 as 0.3.0rc1.
	sed "s/^version = .*/version = \"$(sed -E 's/-(a|b|rc)(lpha|eta)?\.?/\1/' <<<"$version")\"/" sdk/python/pyproject.toml >"$python/pyproject.toml"
	(cd "$python/build" && python3 -B -c 'import backend, sys; print(backend.build_wheel(sys.argv[1]))' "$out")
}

made=()
made[0]="$(wheel)"
made[1]="$(sdk/typescript/pack "$out" "$version")"
made[2]="$(sdk/ruby/pack "$out" "$version")"
made[3]="$(sdk/dotnet/pack "$out" "$version")"
for platform in $platforms; do
	system="${platform%/*}" architecture="${platform#*/}"
	name="fanfold-$version-$system-$architecture"
	mkdir "$work/$name"
	binary="$work/$name/fanfold"
	[ "$system" != windows ] || binary="$binary.exe"
	build "$system" "$architecture" "$binary"
	cp LICENSE "$work/$name"
	copy_manual "$work/$name"
	find "$work/$name" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
	if [ "$system" = windows ]; then
		rm -f "$out/$name.zip"
		(cd "$work" && find "$name" | LC_ALL=C sort | TZ=UTC zip -X -q -@ "$out/$name.zip")
		made+=("$name.zip")
	else
		tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -c "$name" | gzip -n >"$out/$name.tar.gz"
		made+=("$name.tar.gz")
	fi
	if [ "$system" = linux ]; then
		package "$architecture" "$binary"
		made+=("fanfold_$(tr - '~' <<<"$version")_$architecture.deb")
	fi
done
(cd "$out" && sha256sum "${made[@]}" | tee SHA256SUMS)
