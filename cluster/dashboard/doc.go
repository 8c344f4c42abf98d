// Package dashboard shows what a cluster does, and steers it, in a browser.
//
// Pages are made here, from the answers of the API that everybody uses; a small script only puts newer ones in their place. All pages
// are files of one folder and link to each other by relative addresses, with all that they show in the query: a link shows somebody
// else the same, and a proxy may put the folder anywhere.
//
// Where to start reading: dashboard.go lists the pages and what is served; overview.go, jobs.go, queue.go and views.go ask for what they show, actions.go is what their
// buttons do, live.go sends what has changed. To add a page: a view, a template in pages/, a line in dashboard.go.
package dashboard
