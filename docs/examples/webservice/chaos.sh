#!/bin/sh
# The three commands of `fanfold chaos app` for ./webservice; see docs/guides/web-service.md.
set -eu
dir=$FANFOLD_CHAOS_DIR
export USERS=ann:secret

# serve runs a replica on a free port.
serve() { exec ./webservice -listen 127.0.0.1:0 -dir "$dir"; }

# start_replica starts one that gets no faults, in place of a load balancer, and sets url.
start_replica() {
	: >"$dir/replica.log"
	serve >>"$dir/replica.log" 2>&1 &
	replica=$!
	trap 'kill $replica' EXIT
	until url=$(sed -n 's/.*listening on //p' "$dir/replica.log") && [ -n "$url" ]; do
		kill -0 $replica
		sleep 0.1
	done
}

request() { curl --silent --show-error --fail --max-time 60 "$@"; }

# mails SUBJECT lists the files of the messages with that subject.
mails() { grep -lsx "Subject: $1" "$dir"/mail/*.txt; }

# accept TITLE answers the mailed link, if there is one yet.
accept() {
	mail=$(mails "Review: $1" | head -n 1)
	[ -n "$mail" ] && request -o /dev/null -d answer=1 "$url$(grep -o '/fanfold/answer/.*' "$mail")"
}

load() {
	start_replica
	n=0
	while sleep 0.2; do
		n=$((n + 1))
		if page=$(request -u ann:secret -d "title=$n" -d text=Hello -w '%{redirect_url}' "$url/articles"); then
			echo "$n ${page#*=}" >>"$dir/submitted"
		fi
		accept $((n - 3)) || true # the check answers the rest
	done
}

check() {
	start_replica
	while read -r title _; do
		until mails "Accepted: $title" >/dev/null || accept "$title"; do sleep 0.2; done
	done <"$dir/submitted"
	while read -r title id; do
		progress=$(request -u ann:secret "$url/articles/$id/progress")
		echo "$progress" | grep -q 'data: Accepted' || { echo "the page of job $id shows $progress" && exit 1; }
		for subject in "Review: $title" "Accepted: $title"; do
			count=$(mails "$subject" | wc -l)
			[ "$count" -eq 1 ] || { echo "job $id has $count messages with the subject $subject" && exit 1; }
		done
	done <"$dir/submitted"
}

"$1"
