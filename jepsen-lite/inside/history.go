package inside

import "context"

// InHistory reports whether the clone contains a commit. A shallow clone lacks most commits.
func InHistory(ctx context.Context, commit string) bool {
	source, err := Source(ctx)
	return err == nil && runIn(ctx, source, "", "git", "cat-file", "-e", commit+"^{tree}") == nil
}
