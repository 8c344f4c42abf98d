// Package dashboard serves the web UI for monitoring and managing a cluster.
//
// Pages are rendered on the server from responses of the public API, and a small script swaps in
// updates from a server-sent event stream. Pages link to each other with relative URLs and keep all
// their state in the query, so a link can be shared, and a proxy may serve them under any prefix.
//
// dashboard.go lists the pages and routes, actions.go lists what their buttons do, forms.go shows and
// receives their forms, and live.go streams the updates. Most other files load the data of a group
// of pages. A new page needs a view function, a template in pages/, and a line in dashboard.go.
package dashboard
