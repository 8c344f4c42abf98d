package link

// The errors of a misconfigured data store contain one of these texts. Await logs such an error at
// once, because the retries take minutes.
const (
	StoreAdvice       = "set FANFOLD_DATA on all workers"
	CredentialsAdvice = "check the AWS credentials and settings"
)
