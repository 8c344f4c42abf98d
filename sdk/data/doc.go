// Package data runs typed map-reduce jobs over files. Workers read the input, shuffle and merge.
// The cluster stores only the plan and the locations, sizes and checksums of files.
//
//	var Words = data.ReduceByKey("words",
//		func(_ context.Context, line string, emit func(string, int)) error {
//			for w := range strings.FieldsSeq(line) {
//				emit(w, 1)
//			}
//			return nil
//		},
//		func(a, b int) int { return a + b })
//
//	job, err := Words.Submit(ctx, client, data.Lines("books/**/*.txt"))
//	counts, err := job.Await(ctx)
//	for row, err := range counts.All(ctx) { ... } // in key order
//
// Such a job is an ordinary workflow, so retries, recovery from lost workers, queues, progress and
// cancellation work as for any job. Intermediate files are kept in a store that all workers must be
// able to reach; see [Address].
//
// # Jobs
//
//   - Sums and other aggregates, and top-N: [ReduceByKey], [FirstN].
//   - Map-reduce and distributed sort: [MapReduce], [Sort].
//   - Any number of rows for a key, and secondary sort: [Group], [OrderValues].
//   - Filters and conversions, without a shuffle: [Map].
//   - Joins: [Join], [OuterJoin], [SharedLookup].
//   - Parameters (side inputs): [Param], [Source.Given].
//   - Combiners and tuning: [Reduction.Combine], [Reduction.Partitions], [Reduction.MapWith].
//   - Counters: [Count], [Counters].
//   - Mappers and reducers that stream lines: [Streaming], [Pipeline].
//   - Incremental runs (caching): [Reduction.Reuse], [OpenShelf].
//   - One job per new file: [Watch].
//
// # Input
//
//   - Files: [Lines], [CSV], [JSONLines], [Files]. Package data/parquet reads Parquet.
//   - Options and bad records: [Source.With], [Source.SkipBad], [Reject], [InputFile].
//   - Values and earlier results: [List], [Table.Source], [From].
//   - Unions: [Source.And], [Both].
//   - Custom formats: [RegisterFormat], [Formatted].
//
// # Output
//
//   - Reading results: [Table.All], [Table.Top], [Reduction.Partial], [Stored.Print].
//   - Writing files: [Table.Write], [Reduction.Written], [Reduction.ReplacedRows], [Layout].
//   - Chaining jobs: [Reduction.Then].
//
// # Storage
//
//   - Stores: [Address], [Open], [Store], [Register]. Package data/s3 adds S3.
//   - Offloading large payloads (claim check): [LargeValues].
//   - Garbage collection: [Sweep], [Stored.KeepFor], [Table.Remove], [Forget].
package data
