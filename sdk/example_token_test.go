package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// A scoped token has access only to its namespaces.
func ExampleClient_CreateToken() {
	ctx := context.Background()
	cluster, err := sdktest.Start() // a separate cluster: the first token turns on authentication
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	with := func(secret, namespace string) *sdk.Client {
		cluster.ConfigureClients(func(c *sdk.ClientConfig) { c.Token, c.Namespace = secret, namespace })
		return cluster.NewClient("example")
	}
	root, err := cluster.Client().CreateToken(ctx, sdk.Token{Name: "root", Role: sdk.RoleAdmin})
	if err != nil {
		log.Fatal(err)
	}
	admin := with(root, "")
	eu, err := admin.CreateToken(ctx, sdk.Token{Name: "eu", Role: sdk.RoleOperate, Namespaces: []string{"eu"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(with(eu, "eu").SetQueue(ctx, "mail", sdk.QueueSettings{}))
	fmt.Println(errors.Is(with(eu, "us").SetQueue(ctx, "mail", sdk.QueueSettings{}), sdk.ErrDenied))
	fmt.Println(admin.RevokeToken(ctx, "eu"))
	all, err := admin.Tokens(ctx)
	fmt.Println(len(all), err)
	// Output:
	// <nil>
	// true
	// <nil>
	// 1 <nil>
}

// A worker uses its own token, and its tasks submit jobs with the application's token.
func ExampleClientOf_workerToken() {
	ctx := context.Background()
	cluster, err := sdktest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	create := func(c *sdk.Client, role sdk.Role) string {
		secret, err := c.CreateToken(ctx, sdk.Token{Name: string(role), Role: role})
		if err != nil {
			log.Fatal(err)
		}
		return secret
	}
	root := create(cluster.Client(), sdk.RoleAdmin)
	cluster.ConfigureClients(func(c *sdk.ClientConfig) { c.Token = root })
	admin := cluster.NewClient("admin")
	submit, work := create(admin, sdk.RoleSubmit), create(admin, sdk.RoleWork)
	cluster.ConfigureClients(func(c *sdk.ClientConfig) { c.Token, c.WorkerToken = submit, work })

	send := sdk.NewTask("send", func(_ context.Context, to string) (string, error) { return "sent to " + to, nil })
	signUp := sdk.NewTask("sign-up", func(ctx context.Context, user string) (string, error) {
		job, err := send.Submit(ctx, sdk.ClientOf(ctx), user)
		if err != nil {
			return "", err
		}
		return job.Await(ctx)
	})
	cluster.StartWorker(sdk.WorkerConfig{}, send, signUp)
	job, err := signUp.Submit(ctx, cluster.NewClient("app"), "ann", sdk.NoRetry())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))
	// Output: sent to ann <nil>
}
