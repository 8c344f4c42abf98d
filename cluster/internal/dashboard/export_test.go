//go:build full

package dashboard

// ActionsWithForms returns the table of actions, and whether each has a form.
func ActionsWithForms() map[string]bool {
	all := map[string]bool{}
	for do, a := range actions {
		all[do] = a.edit != nil
	}
	return all
}
