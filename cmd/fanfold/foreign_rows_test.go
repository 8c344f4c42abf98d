//go:build unix

package main

import (
	"path"
	"slices"
)

// foreignRows returns the table of TestForeignFiles_Survive.
func foreignRows() []foreignRow {
	return slices.Concat(
		nodeRows(), repairRows(), backupRows(), certificateRows(), storeRows(), outputRows(), toolRows(),
	)
}

func steps(all ...plotStep) []plotStep { return all }

// below returns names inside dir.
func below(dir string, names ...string) (all []string) {
	for _, name := range names {
		all = append(all, dir+"/"+name)
	}
	return all
}

// inDataDir has likely files of an application whose own directory is given to a node.
var inDataDir = []string{
	"notes.txt", "lost+found/1234", "history.txt", "ballast.go", "node.json.bak", "tmp/upload",
	"state/state.go", "state/photos/a.jpg", "state/2024/report.csv", "state/000001.bak/000004.sst",
	"state/CURRENT.bak", "state/draft.tmp", "raft/raft.go", "raft/snapshots/notes.txt", "raft/log/README",
}

// inStore has likely files in a directory that is also used as the data store.
var inStore = below("store",
	"orders.csv", "tmp/upload", "jobs/notes.txt", "jobs/etl/run.sh", "jobs/01HZX3J8Q4M7T2V9B6N5K1R0CD/cv.pdf",
	"reuse/README", "reuse/templates/letter.docx", "large/video.mp4", "large/7/photo.jpg",
)

// inJobDir has likely files of a task that writes its output under its job's ID.
var inJobDir = below("$JOB", "invoice.pdf", "out/part-00000.csv", "tmp/draft", "held/orders.csv")

func nodeRows() (rows []foreignRow) {
	server := inChild("server --id n1 --data data --api $API --raft $RAFT")
	dev := inProcess("dev --data $DIR/data --api $API --raft $RAFT").untilReady
	cluster := inChild("dev --nodes 3 --data data --api $API --raft $RAFT").untilItPrints("nodes are running")
	for _, node := range []struct {
		name   string
		covers []string
		start  plotStep
		dir    string
		slow   bool
	}{
		{name: "server", covers: []string{"server --data"}, start: server.untilReady, dir: "data"},
		{name: "dev", covers: []string{"dev --data"}, start: dev, dir: "data"},
		{name: "embedded", start: openEmbedded, dir: "data"},
		{name: "dev with three nodes", start: cluster, dir: "data/n1", slow: true},
	} {
		first := foreignRow{
			name:    node.name + " starts",
			covers:  node.covers,
			foreign: below(node.dir, inDataDir...),
			linked:  append([]string{node.dir}, below(node.dir, "state", "raft")...),
			act:     steps(node.start),
			made:    below(node.dir, "node.json", "state/CURRENT"),
			costly:  node.name != "embedded",
			slow:    node.slow,
		}
		again := first
		again.name = node.name + " restarts"
		again.gone = below(node.dir, "state/000002/000004.sst") // of a snapshot that a crash interrupted
		again.before = steps(node.start, leftovers(again.gone...))
		again.slow = node.slow || node.name == "dev"
		again.traps = below(node.dir, "state/000003/")
		rows = append(rows, first, again)
	}
	needed := func(name string, start plotStep, file, refusal string) foreignRow {
		return foreignRow{
			name:    name + " finds " + path.Base(file),
			foreign: below("data", file),
			act:     steps(start),
			refusal: refusal,
			costly:  true,
		}
	}
	return append(rows,
		// The ballast is written only after the node is ready.
		needed("server", server.untilItPrints("ballast"), "ballast", "ballast"),
		needed("embedded", openEmbedded, "history", "history"),
		needed("embedded", openEmbedded, "LOCK", "LOCK"),
		needed("embedded", openEmbedded, "node.json", "node.json"),
		needed("embedded", openEmbedded, "state", "state"),
		needed("embedded", openEmbedded, "state/CURRENT", "state"),
		needed("embedded", openEmbedded, "state/202401/report.csv", "state"), // a month has six digits too
		needed("dev with three nodes", cluster, "nodes.json", "nodes.json"),
		foreignRow{
			name:    "the demo",
			foreign: below("data", "notes.txt", "n1/state/state.go"),
			act:     steps(inProcess("dev --demo $DIR --data $DIR/data").toEnd),
			refusal: "not empty",
		},
	)
}

// repairRows has the commands that work on a stopped node's directory, or create one.
func repairRows() []foreignRow {
	return []foreignRow{{
		name:    "commands on a stopped node",
		covers:  []string{"debug replay --data", "doctor --data", "backup --data", "debug bundle --data"},
		before:  steps(openEmbedded),
		foreign: append(below("data", inDataDir...), "b/.backup-notes", "b/state/state.go"),
		linked:  []string{"data", "data/state", "b"},
		act: steps(
			inProcess("debug replay --data $DIR/data").toEnd,
			inProcess("backup $DIR/b/ --data $DIR/data").toEnd,
			inProcess("debug bundle $DIR/b/bundle.tar.gz --data $DIR/data --address $NODE").toEnd,
			inProcess("doctor --data $DIR/data --address $NODE").toEnd,
		),
		made:   []string{datedBackups, "b/bundle.tar.gz", "data/history"},
		costly: true,
	}, {
		name:    "debug skip",
		covers:  []string{"debug skip --data"},
		before:  steps(openEmbedded, removed("data/state")), // an applied entry cannot be skipped
		foreign: below("data", inDataDir...),
		linked:  []string{"data"},
		act:     steps(inProcess("debug skip --data $DIR/data 4").toEnd),
		made:    []string{"data/amended.json"},
		costly:  true,
	}, {
		name:    "restore into a directory",
		covers:  []string{"restore --data"},
		before:  steps(backUp),
		foreign: below("data", inDataDir...),
		linked:  []string{"data"},
		act:     steps(inProcess("restore $DIR/b/ --id n1 --data $DIR/data").toEnd),
		refusal: "not empty",
	}, {
		name:    "resume a restored directory",
		covers:  []string{"cluster resume --data"},
		before:  steps(backUp, inProcess("restore $DIR/b/ --id n1 --data $DIR/data").toEnd),
		foreign: below("data", "notes.txt"),
		act: steps(inProcess("cluster resume --data $DIR/data --yes").toEnd,
			inProcess("cluster resume --data $DIR/data").toEnd), // fails if it is still paused
		made: []string{"data/raft/log/*"},
	}, {
		name:   "restore and verify with files",
		covers: []string{"restore ARGUMENT", "restore --files", "backup verify ARGUMENT", "backup verify --scratch"},
		before: steps(
			leftovers(storedValue, storedValue2),
			inProcess("backup $DIR/b/ --files $DIR/store --address $NODE").toEnd,
			adopted(datedBackups), removed(storedValue), removed(storedValue2),
		),
		// The user has put another file in the place of one that the backup has.
		foreign: slices.Concat(inStore, inBackups, []string{storedValue2, "scratch/fanfold-verify-notes/a"}),
		linked:  []string{"b", "store", "scratch"},
		act: steps(
			inProcess("backup verify $DIR/b/ --scratch $DIR/scratch").toEnd,
			inProcess("restore $DIR/b/ --id n1 --data $DIR/data --files $DIR/store").toEnd,
		),
		made: []string{storedValue, "data/node.json"},
	}}
}

const (
	datedBackups = "b/fanfold-????????T??????.???Z.backup"
	storedValue  = "store/large/30/2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
	storedValue2 = "store/large/30/486ea46224d1bb4fb680f34f7c9ad96a8f24ec88be73ea8e5a6c65260e9cb8a7"
)

var backUp = inProcess("backup $DIR/b/ --address $NODE").toEnd

// inBackups has likely files in a directory of backups.
var inBackups = below("b",
	"README", "postgres.backup", "fanfold-notes.txt", "fanfold-20200101T000000.000Z.backup.sha256",
	"old/fanfold-20200101T000000.000Z.backup", "changes/CHANGELOG.md", "files/report.pdf", "gone/list.txt",
)

func backupRows() []foreignRow {
	// byHand takes backups that the operator has named. One sorts before the dated names, one after.
	byHand := steps(
		inProcess("backup $DIR/b/fanfold-2020-01-01T00:00:00Z.backup --address $NODE").toEnd,
		inProcess("backup $DIR/b/fanfold-before-upgrade-2020-01-01T00:00:00Z.backup --address $NODE").toEnd,
		adopted("b/fanfold-*:00Z.backup"),
	)
	ofStaging := steps(
		inProcess("backup $DIR/b/ --address $STAGING").toEnd,
		eachMatch(datedBackups, func(p *plot, path string) { // its clock is ahead
			p.must(moved(p.relative(path), "b/fanfold-29990101T000000.000Z.backup")(p))
		}),
		adopted(datedBackups),
	)
	keep := inProcess("backup $DIR/b/ --keep 1 --address $NODE").toEnd
	keepFiles := inProcess("backup $DIR/b/ --keep 1 --files $DIR/store --address $NODE").toEnd
	submit := inProcess("submit --task t --namespace $SPACE --address $NODE").toEnd
	keepRow := func(name string, before []plotStep, act ...plotStep) foreignRow {
		return foreignRow{
			name:    name,
			covers:  []string{"backup ARGUMENT"},
			before:  before,
			foreign: inBackups,
			linked:  []string{"b", "b/changes"},
			act:     act,
			gone:    []string{datedBackups},
			made:    []string{datedBackups},
		}
	}
	mixed := slices.Concat(steps(backUp), byHand)
	return []foreignRow{
		keepRow("backup keep", mixed, keep),
		keepRow("backup keep in a bucket", mixed, inChild("backup bucket://b/ --keep 1 --address $NODE").toEnd),
		keepRow("backup keep beside another cluster", slices.Concat(ofStaging, steps(backUp, backUp)), keep),
		keepRow("backup follow", slices.Concat(steps(ownCluster), mixed, steps(submit)),
			inProcess("backup $DIR/b/ --follow --every 1ms --keep 1 --address $NODE").until(ownFilesAreGone)),
		{
			name:    "backup files",
			covers:  []string{"backup --files"},
			before:  steps(leftovers(storedValue), keepFiles, removed(storedValue)),
			foreign: slices.Concat(inStore, inBackups, below("b/files", "jobs/offer.pdf", "large/map.png")),
			linked:  []string{"b", "b/files", "store"},
			act:     steps(keepFiles, keepFiles), // a copy is deleted one backup after its file
			gone:    []string{"b/files/large/30/*"},
		}, {
			name:    "backup onto its key",
			covers:  []string{"backup --key-file"},
			foreign: []string{"secret.key"},
			act:     steps(inProcess("backup $DIR/secret.key --key-file $DIR/secret.key --address $NODE").toEnd),
			refusal: "key",
		}, {
			name: "backup to a file",
			before: steps(
				backUp, adopted(datedBackups),
				inProcess("backup $DIR/b/nightly.backup --address $NODE").toEnd,
			),
			foreign: append(below("b", "nightly.backup.tmp", ".nightly.backup-old"), inBackups...),
			linked:  []string{"b"},
			act:     steps(inProcess("backup $DIR/b/nightly.backup --address $NODE").toEnd),
			gone:    []string{"b/nightly.backup"},
		},
	}
}

func certificateRows() []foreignRow {
	initialize := inProcess("tls init $DIR/pki n1=127.0.0.1").toEnd
	add := inProcess("tls add $DIR/pki web=127.0.0.1").toEnd
	renew := inProcess("tls renew $DIR/pki").toEnd
	rotate := inProcess("tls rotate $DIR/pki").toEnd
	inPKI := below("pki", "ca.pem", "ca.key.bak", "openssl.cnf", "private/ca.key", "n1/notes.txt", "mail/tls.key")
	ofAnotherCA := steps(
		initialize,
		inProcess("tls init $DIR/other web=127.0.0.1").toEnd,
		moved("other/web", "pki/web"),
		adopted("pki/web/*"),
	)
	rows := []foreignRow{{
		name:    "tls init and add",
		covers:  []string{"tls init ARGUMENT", "tls add ARGUMENT"},
		foreign: inPKI,
		linked:  []string{"pki"},
		act:     steps(initialize, add),
		made:    below("pki", "ca.key", "n1/tls.key", "web/tls.key"),
	}, {
		name:    "tls renew and rotate",
		covers:  []string{"tls renew ARGUMENT", "tls rotate ARGUMENT"},
		before:  steps(initialize),
		foreign: inPKI,
		linked:  []string{"pki"},
		act:     steps(renew, rotate, rotate, rotate),
		gone:    below("pki", "ca.key", "n1/tls.key", "n1/ca.crt"),
	}, {
		name:    "tls add finds tls.key",
		before:  steps(initialize),
		foreign: []string{"pki/web/tls.key"},
		act:     steps(add),
		refusal: "web",
	}, {
		name:    "tls rotate finds ca-next.key",
		before:  steps(initialize),
		foreign: []string{"pki/ca-next.key"},
		act:     steps(rotate),
		refusal: "ca-next.key",
	},
		{name: "tls add finds a member of another CA", before: ofAnotherCA, act: steps(add), refusal: "web"},
		{name: "tls renew finds a member of another CA", before: ofAnotherCA, act: steps(renew), refusal: "web"},
		{name: "tls rotate finds a member of another CA", before: ofAnotherCA, act: steps(rotate), refusal: "web"},
	}
	rows = append(rows, foreignRow{
		name:    "secret create finds a file",
		covers:  []string{"secret create ARGUMENT"},
		foreign: []string{"secret"},
		act:     steps(inProcess("secret create $DIR/secret").toEnd),
		refusal: "secret",
	})
	for _, file := range []string{"ca.key", "ca.crt", "n1/tls.key", "n1/ca.crt", "client/tls.crt"} {
		rows = append(rows, foreignRow{
			name:    "tls init finds " + file,
			foreign: below("pki", file),
			act:     steps(initialize),
			refusal: "pki",
		})
	}
	return rows
}

// storeRows has the SDK's uses of FANFOLD_DATA.
func storeRows() []foreignRow {
	inJob := slices.Concat(inStore, inJobDir, below("$STEP", "notes.txt", "part-list.csv"))
	rows := []foreignRow{{
		name:    "Sweep",
		before:  steps(withTable(purgeAndSweep)),
		foreign: inJob,
		traps:   []string{"store/jobs/01HZX3J8Q4M7T2V9B6N5K1R0CE/"},
		act:     steps(finishRunning),
		gone:    []string{"$STEP/part-*"},
	}, {
		name:    "Table.Remove",
		before:  steps(withTable(removeTable)),
		foreign: inJob,
		act:     steps(finishRunning),
		gone:    []string{"$STEP/part-*"},
	}, {
		name:    "Forget",
		before:  steps(withTable(forgetTheCluster)),
		foreign: inJob,
		act:     steps(finishRunning),
		gone:    []string{"$JOB/held/*"},
	}, {
		name:    "a map-reduce finishes",
		before:  steps(pausedInMapper, named("JOB", "store/jobs/*"), named("STEP", "$JOB/*-*")),
		foreign: append(below("$STEP", "tmp/notes.txt"), inJob...),
		act:     steps(finishRunning),
		gone:    []string{"$STEP/tmp/*"},
	}, {
		name:    "a restored copy runs the same job",
		before:  steps(restoredCopy, adopted("store/jobs/*/*/*")),
		foreign: inStore,
		act:     steps(finishRunning),
		made:    []string{"copy/node.json"},
		costly:  true,
	}, {
		name:    "LargeValues",
		before:  steps(largeValue, aged("store/large/30/*")),
		foreign: append(below("store/large/30", "photo.jpg", "raw/photo.jpg"), inStore...),
		act:     steps(largeValue),
		gone:    []string{"store/large/30/*[0-9a-f]"},
	}, {
		name:    "OpenShelf",
		before:  steps(cachedResult, aged("store/reuse/thumbnails/*")),
		foreign: append(below("store/reuse/thumbnails", "cat.png", "2024-01.zip"), inStore...),
		act:     steps(cachedResult),
		gone:    []string{"store/reuse/thumbnails/*[0-9a-f]"},
	}}
	for i := range rows {
		rows[i].ownStore = true
		rows[i].linked = []string{"store", "store/jobs", "store/reuse", "store/large"}
	}
	return rows
}

// inOutput has likely files beside the partitions of a table.
var inOutput = below("out",
	"notes.txt", "part-list.csv", "part-7.csv", "old-part-00007.csv", "old/part-00007.csv", "old/_SUCCESS",
	"_SUCCESS.txt", "_skipped.jsonl.bak", ".new-idea.txt", ".fanfold-notes/todo", "tmp/draft",
)

func outputRows() []foreignRow {
	const (
		// The state of a command line that was abandoned.
		oldMap       = "$CACHE/fanfold-map/0123456789abcdef01234567"
		oldMapReduce = "$CACHE/fanfold-mapreduce/0123456789abcdef01234567/checkpoint"

		oldReuse   = "store/reuse/map/0123456789abcdef0123456789abcdef"
		inOwnStore = "FANFOLD_DATA=$DIR/store"
	)
	input := steps(leftovers("in/a.txt"), adopted("in/a.txt"))
	worker := inChild("worker exec --allow-commands --address $NODE", inOwnStore)
	return []foreignRow{{
		name:     "Table.Write",
		before:   steps(withTable(writeTable), leftovers("out/part-00007.csv")),
		foreign:  inOutput,
		traps:    below("out", "part-00000.csv", "_SUCCESS"),
		linked:   []string{"out"},
		act:      steps(finishRunning),
		gone:     []string{"out/part-00007.csv"},
		ownStore: true,
	}, {
		name:     "Reduction.Written",
		before:   steps(leftovers("out/part-00007.csv")),
		foreign:  inOutput,
		traps:    below("out", "part-00000.csv", "_SUCCESS"),
		linked:   []string{"out"},
		act:      steps(runWritten),
		gone:     []string{"out/part-00007.csv"},
		ownStore: true,
	}, {
		name:    "map",
		covers:  []string{"map --input", "map --output", "map --joblog"},
		before:  append(steps(leftovers(oldMap, oldReuse)), input...),
		foreign: slices.Concat(inOutput, inStore, below("$CACHE/fanfold-map", "notes.txt", "saved/journal")),
		traps:   []string{"out/a.txt", oldMap + ".run/"},
		linked:  []string{"out", "store", "$CACHE/fanfold-map"},
		act: steps(
			inChild("map --input in --output out --joblog out/log --reuse -- cp {} {out}", inOwnStore).toEnd,
		),
		gone:   []string{oldMap, oldReuse, "out/a.txt"},
		made:   []string{"out/log"},
		costly: true,
	}, {
		name:    "mapreduce",
		covers:  []string{"mapreduce --input", "mapreduce --output"},
		before:  append(steps(leftovers(oldMapReduce, "out/part-00007.txt")), input...),
		foreign: slices.Concat(inOutput, inStore, below("$CACHE/fanfold-mapreduce", "notes.txt", "saved/checkpoint")),
		traps:   below("out", "part-00000.txt", "_SUCCESS"),
		linked:  []string{"out", "store", "$CACHE/fanfold-mapreduce"},
		act:     steps(inChild("mapreduce --input in --output out --reducer count", inOwnStore).toEnd),
		gone:    []string{oldMapReduce, "out/part-00007.txt"},
		costly:  true,
	}, {
		name:    "map and mapreduce into a bucket",
		before:  append(steps(leftovers("out/a.txt", "out/part-00007.txt")), input...),
		foreign: append(below("out2", "a.txt", "part-00007.txt"), inOutput...),
		linked:  []string{"out"},
		act: steps(
			inChild("map --input in --output bucket://out -- cat").toEnd,
			inChild("mapreduce --input in --output bucket://out --reducer count").toEnd,
		),
		gone: below("out", "a.txt", "part-00007.txt"),
		slow: true,
	}, {
		name: "mapreduce discards a failed job",
		before: append(slices.Clone(input),
			inChild("mapreduce --input in --attempts 1 --reducer false", inOwnStore).toFailure,
			named("JOB", "store/jobs/*"),
		),
		foreign: slices.Concat(inStore, inJobDir),
		linked:  []string{"store", "store/jobs"},
		act:     steps(inChild("mapreduce --input in --attempts 1 --reducer cat --fresh", inOwnStore).toEnd),
		gone:    []string{"$JOB/*/tmp/*"},
		slow:    true,
	}, {
		name: "map on remote workers",
		before: append(slices.Clone(input),
			ownCluster, // so that no other row's worker takes the job
			inChild("map --remote --input in --output out --address $NODE -- cat", inOwnStore).
				leftRunning("store/jobs/*/*/in/[^.]*"),
			named("JOB", "store/jobs/*"),
		),
		foreign: slices.Concat(inStore, inJobDir, inOutput),
		linked:  []string{"out", "store", "store/jobs"},
		act:     steps(worker.during(finishRunning)),
		gone:    []string{"$JOB/*/in/*"},
		made:    []string{"out/a.txt"},
		slow:    true,
	}}
}

// toolRows has contexts, support bundles, benchmarks and chaos tests.
func toolRows() []foreignRow {
	const contexts = "FANFOLD_CONTEXTS=$DIR/config/contexts.json"
	inWorkDir := below("work", "notes.txt", "fanfold-bench-results/run.json", "n1/state/state.go", "store/a.csv")
	rows := []foreignRow{{
		name:    "context set",
		foreign: below("config", "config.yaml", "contexts.json.bak", "contexts.json.tmp", ".contexts-old"),
		linked:  []string{"config"},
		act:     steps(inChild("context set production --address $NODE", contexts).toEnd),
		made:    []string{"config/contexts.json"},
		costly:  true,
	}, {
		name:    "context set finds contexts.json",
		foreign: []string{"config/contexts.json"},
		act:     steps(inChild("context set production --address $NODE", contexts).toEnd),
		refusal: "contexts.json",
		costly:  true,
	}, {
		name:    "debug bundle",
		covers:  []string{"debug bundle ARGUMENT"},
		foreign: []string{"node.log"},
		act:     steps(inProcess("debug bundle $DIR/node.log --log $DIR/node.log --address $NODE").toEnd),
		refusal: "node.log",
	}, {
		name:    "bench",
		covers:  []string{"bench --data", "bench curves --data", "bench curves --dir"},
		before:  steps(leftovers("out/concurrency.svg")),
		foreign: append(below("out", "notes.txt", "concurrency.png"), inWorkDir...),
		linked:  []string{"work", "out"},
		act: steps(
			inChild("bench drain --span 1ms --tasks 200 --data work").toEnd,
			inChild("bench curves concurrency --for 100ms --to 1 --data work --dir out").toEnd,
		),
		gone: []string{"out/concurrency.svg"},
		slow: true,
	}, {
		name:    "bench data",
		covers:  []string{"bench data --data", "bench data --profile"},
		before:  steps(leftovers("in/a.txt"), adopted("in/a.txt")),
		foreign: append(below("out", "cpu.pprof", "worker-old.pprof"), inWorkDir...),
		linked:  []string{"work", "out"},
		act:     steps(inChild("bench data sort --size 1 --nodes 1 --text in --data work --profile out").toEnd),
		made:    []string{"out/worker-*.pprof"},
		slow:    true,
	}}
	for command, flags := range map[string]string{"run": "", "matrix": "", "bugbank": "", "app": " --worker true"} {
		rows = append(rows, foreignRow{
			name:    "chaos " + command,
			covers:  []string{"chaos " + command + " --dir"},
			foreign: append(below("work", "summary.json", "report.html"), inWorkDir...),
			linked:  []string{"work"},
			act:     steps(inChild("chaos " + command + " --dir work" + flags).toEnd),
			refusal: "not empty",
			slow:    true,
		})
	}
	return rows
}
