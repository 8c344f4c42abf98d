#!/usr/bin/env bash
# Replaces the outdated pods of a StatefulSet one at a time, and returns when all pods are current and
# ready. It evicts them, so the disruption budget keeps the quorum. You can interrupt it and run it again.
#
#   [TIMEOUT=SECONDS] rollout.sh [STATEFULSET]
set -euo pipefail
name="${1:-fanfold-secure}"

of_set() { kubectl get statefulset "$name" -o jsonpath="$1"; }

# state POD prints its revision and whether it is ready, or nothing if it does not exist.
state() {
	kubectl get pod "$1" --ignore-not-found \
		-o jsonpath='{.metadata.labels.controller-revision-hash} {.status.conditions[?(@.type=="Ready")].status}'
}

is_observed() { [ "$(of_set '{.status.observedGeneration}')" = "$(of_set '{.metadata.generation}')" ]; }

# `kubectl wait` could match the old pod, which has the same name.
is_current() { [ "$(state "$1")" = "$revision True" ]; }

evict() {
	kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" -f - >/dev/null \
		<<<'{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'"$1"'"}}'
}

await() {
	local end=$((SECONDS + ${TIMEOUT:-600}))
	until "$@"; do
		[ "$SECONDS" -lt "$end" ] || { echo "stopped at '$*': check \`kubectl get pods\`" >&2 && exit 1; }
		sleep 2
	done
}

await is_observed
revision="$(of_set '{.status.updateRevision}')"
namespace="$(of_set '{.metadata.namespace}')"
replicas="$(of_set '{.spec.replicas}')"
down=() new=() serving=()
for ((i = 0; i < replicas; i++)); do
	found="$(state "$name-$i")"
	case "$found" in
	"" | "$revision "*) new+=("$name-$i") ;;
	*" True") serving+=("$name-$i") ;;
	*) down+=("$name-$i") ;;
	esac
done

replace() {
	for pod; do
		echo "replacing $pod"
		await evict "$pod"
		await is_current "$pod"
	done
}

# No serving pod is touched before all others are ready.
replace ${down[@]+"${down[@]}"}
for pod in ${new[@]+"${new[@]}"}; do await is_current "$pod"; done
replace ${serving[@]+"${serving[@]}"}
echo "all $replicas pods are current and ready"
