//go:build full && linux

package operatortest

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// TestGuide follows the manual for a cluster with a secret, with the commands that its pages print.
func TestGuide(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	g := newGuideSite(t, "d")
	g.start()
	g.stage("before the first token")
	g.startBackup()
	g.deployApplication()
	g.stage("with an application")
	g.rebuildLeader()
	g.stage("after a rebuilt machine")
	g.changeSecret()
	g.stage("after a changed secret")
	g.loseEverything()
	g.stage("after a restore")
	g.checkLedger()
	for _, name := range []string{"app", "worker", "root"} {
		if out := g.must(g.admin("token revoke " + name)); strings.Contains(out, "authentication is off") {
			t.Errorf("revoking %s: %s", name, out)
		}
	}
	g.stage("after the last revocation")
	g.createToken("root")
}

func (g *guideSite) start() {
	g.must(g.office.command(g.quote("operations.md", "fanfold secret create")))
	g.must(g.office.command("cp /etc/fanfold/secret old.secret; fanfold secret create other.secret"))
	g.install("old.secret")
	g.must(g.office.command("cp other.secret " + g.hosts["c"].secret()))
	g.startNode("a")
	g.startNode("c")
	g.await("a to name b and c", func() bool {
		out, _ := g.office.command("fanfold cluster status --hosts a --secret-file /etc/fanfold/secret").CombinedOutput()
		return strings.Contains(string(out), "waiting for b, c (which has another secret)")
	})
	g.install("old.secret")
	g.startNode("b")
	g.awaitVoters()
	g.must(g.office.command(g.quote("operations.md", "mkdir -p certs")))
}

// application submits and runs jobs with what the guide gives it, and records them in a ledger.
type application struct {
	client   *sdk.Client
	jobs     ledger
	failures atomic.Int64 // of submissions
	stop     func()       // ends the submissions
}

// createToken follows the guide's step 5, which starts with the context. Repeating that is harmless.
func (g *guideSite) createToken(name string) string {
	g.must(g.office.command(g.quote("operations.md", "fanfold context set")))
	g.must(g.office.command(g.quote("operations.md", "fanfold context use")))
	out, err := g.office.command(g.quote("operations.md", "fanfold token create "+name)).Output()
	g.check(err)
	return strings.TrimSpace(string(out))
}

func (g *guideSite) deployApplication() {
	g.createToken("root")
	client, err := sdk.NewClient(sdk.ClientConfig{
		Addresses:    []string{"a:7400", "b:7400", "c:7400"},
		Certificates: filepath.Join(g.office.dir, "certs"),
		Token:        g.createToken("app"),
		WorkerToken:  g.createToken("worker"),
		Logger:       quiet,
	})
	g.check(err)
	submitting, stop := context.WithCancel(g.t.Context())
	var submitter, working sync.WaitGroup
	g.app = &application{client: client, stop: func() { stop(); submitter.Wait() }}
	g.t.Cleanup(func() { submitter.Wait(); working.Wait(); _ = client.Close() })
	worker := sdk.NewWorker(client, sdk.WorkerConfig{DrainTimeout: time.Second, Logger: quiet})
	worker.Register(task)
	working.Go(func() { _ = worker.Run(g.t.Context()) }) // if it stops early, checkLedger finds unfinished jobs
	submitter.Go(func() {
		for submitting.Err() == nil {
			began := time.Now()
			if job, err := task.Submit(submitting, client, []byte("order")); err == nil {
				g.app.jobs.add(receipt{id: job.ID(), submitted: began, acknowledged: time.Now()})
			} else {
				g.app.jobs.noteFailure(err)
				g.app.failures.Add(1)
			}
			sleep(submitting, 100*time.Millisecond)
		}
	})
	g.awaitService()
}

func (g *guideSite) awaitService() {
	since := time.Now()
	g.await("a job to be accepted", func() bool { return g.app.jobs.servedSince(since) })
}

func (g *guideSite) rebuildLeader() {
	leader := g.leader()
	g.destroy(leader)
	g.awaitService()
	g.stage("after a lost leader")
	g.install("old.secret")
	g.startNode(leader)
	g.awaitVoters()
}

func (g *guideSite) changeSecret() {
	failures := g.app.failures.Load()
	g.must(g.office.command(g.quote("security.md", "fanfold secret create new.secret")))
	g.must(g.office.command(g.quote("security.md", "(umask 077")))
	g.rollOut("both.secret")
	g.stage("while applications have the old CA")
	g.await("a backup with the new secret", func() bool {
		return g.office.command(g.quote("security.md", "fanfold backup verify")).Run() == nil
	})
	if out, _ := g.admin("doctor").CombinedOutput(); strings.Count(string(out), "trusts several") != len(guideHosts) {
		g.t.Errorf("doctor does not report the unfinished change:\n%s", out)
	}
	g.must(g.office.command("fanfold secret ca new.secret > ca.crt && mv ca.crt certs/"))
	g.rollOut("new.secret")
	g.awaitService()
	if g.app.failures.Load() != failures {
		_, err := g.app.jobs.latest()
		g.t.Errorf("a submission failed while the secret was changed: %v", err)
	}
	g.intruder = "old.secret"
}

// rollOut installs a secret file on one machine after another, while the application works.
func (g *guideSite) rollOut(file string) {
	for _, h := range append(g.nodes(), g.office) {
		loads := h.logged("secret file loaded")
		g.installOn(h, file)
		g.await(h.name+" to load "+file, func() bool { return h.logged("secret file loaded") > loads })
		g.awaitService()
	}
}

// loseEverything destroys the three nodes, and restores from the backup with the new secret alone.
func (g *guideSite) loseEverything() {
	g.awaitService()
	point := time.Now()
	g.await("the backup to be restorable until now", func() bool {
		found := regexp.MustCompile(`restorable until (\S+)`).FindStringSubmatch(g.status())
		if found == nil {
			return false
		}
		until, err := time.Parse(time.RFC3339, found[1])
		return err == nil && until.After(point)
	})
	for _, name := range guideHosts {
		g.destroy(name)
	}
	g.office.kill()
	g.app.jobs.restoredTo(point)
	g.install("new.secret")
	g.must(g.hosts["a"].command(g.quote("backup.md", "fanfold restore /backups/ --secret-file")))
	for _, name := range slices.Backward(guideHosts) {
		g.startNode(name)
	}
	g.awaitVoters()
	g.must(g.hosts["a"].command(g.quote("backup.md", "fanfold cluster resume --hosts") + " --yes"))
	g.awaitService()
}

// checkLedger checks that every acknowledged job exists, and finishes with the right result.
func (g *guideSite) checkLedger() {
	g.app.stop()
	ctx, cancel := context.WithTimeout(g.t.Context(), guideTimeout)
	defer cancel()
	ids := g.app.jobs.required()
	for _, id := range ids {
		if size, err := task.Attach(g.app.client, id).Await(ctx); err != nil || size != len("order") {
			g.t.Fatalf("job %s: %d, %v", id, size, err)
		}
	}
	g.t.Logf("all %d jobs of the ledger have their result", len(ids))
}
