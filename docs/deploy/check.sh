#!/usr/bin/env bash
# Has the files beside it checked by the programs that read them, and follows the manual's recipes with
# them. It needs no container engine and no registry.
#
#   docs/deploy/check.sh [CHECK...]        all of them by default
#
#   unit        needs Debian's systemd
#   package     needs dpkg, and the history of the repository
#   access      needs Go, and the history of the repository
#   guide       needs nginx, haproxy, prometheus and openssl
#   compose     needs conda-forge's docker-compose
#   kubernetes  needs conda-forge's etcd, kubernetes-server, kubernetes-client and seaweedfs, and openssl
#   image       needs root, and Debian's buildah and iproute2
#
# package, access, guide, compose and kubernetes test the fanfold on the PATH. The last four also need
# root or sudo, iproute2 and curl.
#
# PORT is the first of three on 127.0.0.1 that are free.
set -euo pipefail
cd "$(dirname "$0")/../.."
. .ci/lib

work="$(mktemp -d)"
port="${PORT:-22379}"
started=()
stop() {
	for pid in "${started[@]}"; do kill -KILL "$pid" && wait "$pid" || true; done 2>/dev/null
	started=()
}
trap 'stop; rm -rf "$work"' EXIT

# silent COMMAND...: what it says is a complaint, though it may end well.
silent() {
	local said
	said="$("$@" 2>&1)" && [ -z "$said" ] || { echo "$1: $said" >&2 && return 1; }
}

# await COMMAND...: repeats it until it ends well.
await() {
	for _ in $(seq 180); do
		"$@" >"$work/await.log" 2>&1 && return
		sleep 1
	done
	tail -n 10 "$work"/*.log >&2
	return 1
}

# follow_recipes PATTERN [FLAG...] runs tests that create network namespaces.
follow_recipes() {
	local binary
	binary="$(realpath "$(command -v fanfold)")"
	go_test -exec "$(printf "'%s' " "${as_root[@]}")" -tags pebblegozstd,full ./jepsen-lite/internal/deploytest -count 1 -v \
		-timeout 30m -run "$1" -fanfold "$binary" "${@:2}"
}

# In a root of its own, so that the units of this machine have no say.
check_unit() {
	for unit in fanfold{,-backup}.service; do
		install -D -m 644 "docs/deploy/$unit" "$work/root/etc/systemd/system/$unit"
		install -D -m 644 docs/deploy/systemd-tls.conf "$work/root/etc/systemd/system/$unit.d/tls.conf"
	done
	install -D -m 755 /bin/true "$work/root/bin/sh"
	printf '[Unit]\n' >"$work/root/etc/systemd/system/sysinit.target"
	silent systemd-analyze verify --root="$work/root" fanfold{,-backup}.service
}

# build_package VERSION SCRIPT runs only the packaging of a release.sh, which would take minutes to compile.
build_package() {
	mkdir "$work/$1"
	ln -s "$(command -v fanfold)" "$work/$1/fanfold"
	env version="$1" work="$work/$1" out="$work" SOURCE_DATE_EPOCH=0 DEB_COMPRESSION=none bash -euc "
		copy_manual() { :; }
		$(sed -n '/^package() {/,/^}/p' <<<"$2")
		package all '$work/$1/fanfold'"
}

# Without a terminal, as in a scripted upgrade, a question about /etc/fanfold.env makes dpkg fail.
check_package() {
	local root="$work/machine" old="$work/fanfold_0.8.0_all.deb" new="$work/fanfold_99_all.deb" edit force
	local settings="$root/etc/fanfold.env"
	local dpkg=(env "PATH=$PATH:/usr/sbin:/sbin" dpkg --root="$root" --log="$work/dpkg.log"
		"--force-not-root,script-chrootless" "--refuse-confold,confdef") # whatever this machine has configured
	build_package 0.8.0 "$(git show 91878987:docs/deploy/release.sh)"
	build_package 99 "$(cat docs/deploy/release.sh)"
	mkdir -p "$root"/var/lib/dpkg/{info,updates}
	touch "$root/var/lib/dpkg/status"
	for edit in "" HOSTS=x,y,z; do
		for force in --refuse-confnew --force-confnew; do
			"${dpkg[@]}" -i "$old"
			[ -z "$edit" ] || echo "$edit" >>"$settings"
			cp "$settings" "$work/settings"
			"${dpkg[@]}" "$force" -i "$new" </dev/null
			cmp "$work/settings" "$settings"
			"${dpkg[@]}" -i "$old" </dev/null # a rollback
			cmp "$work/settings" "$settings"
			"${dpkg[@]}" --purge fanfold
		done
	done
	"${dpkg[@]}" -i "$new"
	grep -x '#HOSTS=a,b,c' "$settings"
	[ "$(stat -c %a "$root/etc/fanfold-backup.env")" = 600 ]
	chmod 644 "$root/etc/fanfold-backup.env"
	"${dpkg[@]}" -i "$new"
	[ "$(stat -c %a "$root/etc/fanfold-backup.env")" = 600 ]
	"${dpkg[@]}" --purge fanfold
	[ ! -e "$settings" ]
}

check_access() {
	mkdir "$work/previous"
	git archive 8944f46b | tar -x -C "$work/previous" # release 0.9
	go build -C "$work/previous" -tags pebblegozstd -buildvcs=false -o "$work/fanfold-0.9" ./cmd/fanfold
	follow_recipes TestAccess -previous "$work/fanfold-0.9"
}

check_guide() {
	follow_recipes TestGuide
}

check_compose() {
	silent docker-compose -f docs/deploy/compose-secure.yaml config --quiet
	follow_recipes TestCompose
}

check_kubernetes() {
	validate_manifests
	follow_recipes TestKubernetes
}

# An API server takes the manifests, and its controllers make pods of them, in a namespace of the strictest kind.
validate_manifests() {
	local token
	token="$(openssl rand -hex 16)"
	echo "$token,check,check,system:masters" >"$work/tokens"
	openssl genrsa -out "$work/key" 2048 2>/dev/null
	etcd --data-dir "$work/etcd" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
		--listen-peer-urls "http://127.0.0.1:$((port + 1))" >"$work/etcd.log" 2>&1 &
	started+=($!)
	kube-apiserver --etcd-servers "http://127.0.0.1:$port" --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port $((port + 2)) \
		--endpoint-reconciler-type none --cert-dir "$work" --token-auth-file "$work/tokens" --service-cluster-ip-range 10.0.0.0/24 \
		--service-account-issuer check --service-account-key-file "$work/key" --service-account-signing-key-file "$work/key" >"$work/api.log" 2>&1 &
	started+=($!)
	cat >"$work/kubeconfig" <<-END
		clusters: [{name: check, cluster: {server: "https://127.0.0.1:$((port + 2))", certificate-authority: "$work/apiserver.crt"}}]
		users: [{name: check, user: {token: "$token"}}]
		contexts: [{name: check, context: {cluster: check, user: check, namespace: check}}]
		current-context: check
	END
	local kubectl=(kubectl --kubeconfig "$work/kubeconfig" --cache-dir "$work/cache")
	await "${kubectl[@]}" create namespace check
	kube-controller-manager --kubeconfig "$work/kubeconfig" --secure-port 0 --leader-elect=false \
		--controllers statefulset,disruption,serviceaccount >"$work/controllers.log" 2>&1 &
	started+=($!)
	"${kubectl[@]}" label namespace check pod-security.kubernetes.io/{enforce,warn}=restricted
	for file in kubernetes-secure{-restore,}.yaml; do
		"${kubectl[@]}" apply --validate=strict --warnings-as-errors -f "docs/deploy/$file"
	done
	"${kubectl[@]}" wait --timeout 3m --for 'jsonpath={.status.expectedPods}=3' poddisruptionbudget/fanfold-secure
	await "${kubectl[@]}" get pod/fanfold-secure-{0,1,2} persistentvolumeclaim/data-fanfold-secure-{0,1,2}
	stop
}

# The image is built with this machine's /usr and Go in place of the image golang. Its own command runs as its own user, in a network of its own.
check_image() {
	local buildah=(buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs) root user command
	root="$("${buildah[@]}" mount "$("${buildah[@]}" from scratch)")"
	for dir in bin lib lib64; do ln -s "usr/$dir" "$root/$dir"; done
	mkdir "$root/tmp"
	install -D -m 644 {,"$root"}/etc/ssl/certs/ca-certificates.crt
	"${buildah[@]}" config --env PATH=/goroot/bin:/usr/bin --env GOCACHE=/cache --env GOMODCACHE=/modules --env GOPROXY=off working-container
	"${buildah[@]}" commit --quiet working-container localhost/go
	go mod download
	"${buildah[@]}" build --isolation chroot --pull-never --from localhost/go -v /usr:/usr:ro -v "$(go env GOROOT):/goroot:ro" \
		-v "$(go env GOCACHE):/cache" -v "$(go env GOMODCACHE):/modules" -f docs/deploy/Containerfile -t localhost/fanfold .
	root="$("${buildah[@]}" mount "$("${buildah[@]}" from --pull-never localhost/fanfold)")"
	read -r user command <<<"$("${buildah[@]}" inspect --type image --format \
		'{{with .OCIv1.Config}}{{.User}}{{range .Entrypoint}} {{.}}{{end}}{{range .Cmd}} {{.}}{{end}}{{end}}' localhost/fanfold)"
	FANFOLD_CONFIG_INSECURE=true unshare --net sh -c "ip link set lo up && touch '$work/apart' && exec chroot --userspec '$user' '$root' $command" >"$work/node.log" 2>&1 &
	started+=($!)
	await test -e "$work/apart"
	local inside=(nsenter --net --target "$!" chroot --userspec "$user" "$root" /fanfold)
	await "${inside[@]}" cluster status --address 127.0.0.1:7400
	"${inside[@]}" backup /data/backup --address 127.0.0.1:7400
	"${inside[@]}" backup verify /data/backup
	stop
}

checks=(unit package access guide compose kubernetes image)
[ $# -gt 0 ] || set -- "${checks[@]}"
for what; do
	declare -F "check_$what" >/dev/null || { echo "$what: say one of ${checks[*]}" >&2 && exit 2; }
	"check_$what"
	echo "$what: good"
done
