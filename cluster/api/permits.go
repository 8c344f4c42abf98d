package api

import (
	"net/http"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// roles is a set of them, by bit.
type roles uint8

func of(all ...fsm.Role) (r roles) {
	for _, role := range all {
		r |= 1 << role
	}
	return r
}

func (r roles) has(role fsm.Role) bool { return r&(1<<role) != 0 }

// Who may make a call.
var (
	admin   = of(fsm.RoleAdmin)
	operate = admin | of(fsm.RoleOperate)
	submit  = operate | of(fsm.RoleSubmit)
	see     = submit | of(fsm.RoleRead)
	join    = admin | of(fsm.RoleJoin)
	backup  = admin | of(fsm.RoleBackup)
	work    = backup | of(fsm.RoleWork)
)

// permit says who may make a call, what of the cluster it is about, and whether it is kept who has made it.
type permit struct {
	who   roles
	about scope
	audit bool
}

const (
	noted = true  // it is a change that people make
	quiet = false // it reads, or is what programs do all day
)

// scope is what somebody whose token is bounded is asked for, beside the role.
type scope uint8

const (
	ofCluster   scope = iota // all of it: not for who is bounded to namespaces
	ofNamespace              // what the call names: see server.place
	ofEachJob                // the same of each job of the call, which is refused by itself
	ofNothing                // nothing that one namespace keeps from another
)

// permits has a row for every call. One without a row is for admins.
var permits = map[string]permit{
	apiv1connect.FanfoldSubmitJobsProcedure:         {submit, ofEachJob, quiet},
	apiv1connect.FanfoldSubmitStreamProcedure:       {submit, ofEachJob, quiet},
	apiv1connect.FanfoldAwaitJobsProcedure:          {see, ofNamespace, quiet},
	apiv1connect.FanfoldGetJobProcedure:             {see, ofNamespace, quiet},
	apiv1connect.FanfoldListJobsProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldCountJobsProcedure:          {see, ofNamespace, quiet},
	apiv1connect.FanfoldListRetriesProcedure:        {see, ofNamespace, quiet},
	apiv1connect.FanfoldGetHistoryProcedure:         {see, ofNamespace, quiet},
	apiv1connect.FanfoldListTasksProcedure:          {see, ofNamespace, quiet},
	apiv1connect.FanfoldWatchJobProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldCancelJobProcedure:          {submit, ofNamespace, noted},
	apiv1connect.FanfoldRetryJobProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldRetryNowProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldStartJobProcedure:           {submit, ofNamespace, noted},
	apiv1connect.FanfoldPauseJobProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldResumeJobProcedure:          {operate, ofNamespace, noted},
	apiv1connect.FanfoldChangeInputProcedure:        {operate, ofNamespace, noted},
	apiv1connect.FanfoldForkJobProcedure:            {operate, ofNamespace, noted},
	apiv1connect.FanfoldPreviewRerunProcedure:       {operate, ofNamespace, quiet},
	apiv1connect.FanfoldBindJobProcedure:            {operate, ofNamespace, noted},
	apiv1connect.FanfoldRollJobsProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldListVersionsProcedure:       {see, ofNamespace, quiet},
	apiv1connect.FanfoldListShownProcedure:          {see, ofNamespace, quiet},
	apiv1connect.FanfoldSetMapProcedure:             {operate, ofNamespace, noted},
	apiv1connect.FanfoldSendSignalProcedure:         {submit, ofNamespace, quiet},
	apiv1connect.FanfoldCreateLinkProcedure:         {submit, ofNamespace, quiet},
	apiv1connect.FanfoldPurgeJobProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldPutChunkProcedure:           {submit | work, ofNothing, quiet},
	apiv1connect.FanfoldReadValueProcedure:          {see | work, ofNamespace, quiet},
	apiv1connect.FanfoldWorkProcedure:               {work, ofNamespace, quiet},
	apiv1connect.FanfoldPollWorkProcedure:           {work, ofNamespace, quiet},
	apiv1connect.FanfoldSendWorkProcedure:           {work, ofNamespace, quiet},
	apiv1connect.FanfoldPollJobsProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldListWorkersProcedure:        {see, ofNamespace, quiet},
	apiv1connect.FanfoldListQueuesProcedure:         {see, ofNamespace, quiet},
	apiv1connect.FanfoldClusterStatusProcedure:      {see | work | join, ofNothing, quiet},
	apiv1connect.FanfoldAddNodeProcedure:            {join, ofCluster, noted},
	apiv1connect.FanfoldRemoveNodeProcedure:         {admin, ofCluster, noted},
	apiv1connect.FanfoldTransferLeadershipProcedure: {operate, ofCluster, noted},
	apiv1connect.FanfoldFinishUpgradeProcedure:      {admin, ofCluster, noted},
	apiv1connect.FanfoldHashStateProcedure:          {operate, ofCluster, quiet},
	apiv1connect.FanfoldNodeHashProcedure:           {see, ofCluster, quiet},
	apiv1connect.FanfoldGetQueueProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldSetQueueProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldPauseQueueProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldResumeQueueProcedure:        {operate, ofNamespace, noted},
	apiv1connect.FanfoldDrainQueueProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldUndrainQueueProcedure:       {operate, ofNamespace, noted},
	apiv1connect.FanfoldPurgeQueueProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldListLimitsProcedure:         {see, ofNamespace, quiet},
	apiv1connect.FanfoldSetLimitProcedure:           {operate, ofNamespace, noted},
	apiv1connect.FanfoldDeleteLimitProcedure:        {operate, ofNamespace, noted},
	apiv1connect.FanfoldSetBudgetProcedure:          {operate, ofCluster, noted},
	apiv1connect.FanfoldGetBudgetProcedure:          {see, ofCluster, quiet},
	apiv1connect.FanfoldSetScheduleProcedure:        {operate, ofNamespace, noted},
	apiv1connect.FanfoldDeleteScheduleProcedure:     {operate, ofNamespace, noted},
	apiv1connect.FanfoldPauseScheduleProcedure:      {operate, ofNamespace, noted},
	apiv1connect.FanfoldResumeScheduleProcedure:     {operate, ofNamespace, noted},
	apiv1connect.FanfoldTriggerScheduleProcedure:    {operate, ofNamespace, noted},
	apiv1connect.FanfoldBackfillScheduleProcedure:   {operate, ofNamespace, noted},
	apiv1connect.FanfoldPreviewScheduleProcedure:    {see, ofNamespace, quiet},
	apiv1connect.FanfoldGetScheduleProcedure:        {see, ofNamespace, quiet},
	apiv1connect.FanfoldListSchedulesProcedure:      {see, ofNamespace, quiet},
	apiv1connect.FanfoldListAttemptsProcedure:       {see, ofNamespace, quiet},
	apiv1connect.FanfoldListDeadProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldListDeadGroupsProcedure:     {see, ofNamespace, quiet},
	apiv1connect.FanfoldStartRedriveProcedure:       {operate, ofNamespace, noted},
	apiv1connect.FanfoldStopRedriveProcedure:        {operate, ofNamespace, noted},
	apiv1connect.FanfoldListRedrivesProcedure:       {see, ofNamespace, quiet},
	apiv1connect.FanfoldDiscardJobProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldCreateBatchProcedure:        {submit, ofNamespace, quiet},
	apiv1connect.FanfoldCloseBatchProcedure:         {submit, ofNamespace, quiet},
	apiv1connect.FanfoldReopenBatchProcedure:        {submit, ofNamespace, quiet},
	apiv1connect.FanfoldCancelBatchProcedure:        {submit, ofNamespace, noted},
	apiv1connect.FanfoldPurgeBatchProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldGetBatchProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldListBatchesProcedure:        {see, ofNamespace, quiet},
	apiv1connect.FanfoldListBatchJobsProcedure:      {see, ofNamespace, quiet},
	apiv1connect.FanfoldSetWebhookProcedure:         {operate, ofNamespace, noted},
	apiv1connect.FanfoldChangeWebhookProcedure:      {operate, ofNamespace, noted},
	apiv1connect.FanfoldListWebhooksProcedure:       {see, ofNamespace, quiet},
	apiv1connect.FanfoldListDeliveriesProcedure:     {see, ofNamespace, quiet},
	apiv1connect.FanfoldReplayDeliveryProcedure:     {operate, ofNamespace, noted},
	apiv1connect.FanfoldSaveTaskProcedure:           {work, ofNamespace, quiet},
	apiv1connect.FanfoldTellJobProcedure:            {work, ofNamespace, quiet},
	apiv1connect.FanfoldListSavedProcedure:          {see | work, ofNamespace, quiet},
	apiv1connect.FanfoldKnownJobsProcedure:          {see | work, ofNamespace, quiet},
	apiv1connect.FanfoldListLogsProcedure:           {see, ofNamespace, quiet},
	apiv1connect.FanfoldExplainTaskProcedure:        {see, ofNamespace, quiet},
	apiv1connect.FanfoldCreateTokenProcedure:        {admin, ofCluster, noted},
	apiv1connect.FanfoldListTokensProcedure:         {admin, ofCluster, quiet},
	apiv1connect.FanfoldSetNamespaceProcedure:       {operate, ofCluster, noted},
	apiv1connect.FanfoldGetNamespaceProcedure:       {see, ofNamespace, quiet},
	apiv1connect.FanfoldListNamespacesProcedure:     {see, ofNothing, quiet}, // which leaves out what its caller may not see
	apiv1connect.FanfoldDeleteNamespaceProcedure:    {operate, ofCluster, noted},
	apiv1connect.FanfoldListAuditProcedure:          {operate, ofNamespace, quiet},
	apiv1connect.FanfoldDeleteTokenProcedure:        {admin, ofCluster, noted},
}

// permitsOf is the same table by the name of the call's message, in a form that costs a call little.
var permitsOf = func() map[protoreflect.FullName]permit {
	all := make(map[protoreflect.FullName]permit, len(permits))
	for path, p := range permits {
		all[protoreflect.FullName(packageName+path[strings.LastIndex(path, "/")+1:]+"Request")] = p
	}
	return all
}()

// packageName is what the names of all messages begin with.
const packageName = "fanfold.v1."

// permitted is the permit of a request, of the API or of what else a node answers. pages is the path of the dashboard, whose pages make calls of
// the API, and each of these is looked at by itself.
func permitted(r *http.Request, pages string) permit {
	path := r.URL.Path
	switch {
	case strings.HasPrefix(path, "/"+apiv1connect.FanfoldName+"/"):
		if p, ok := permits[path]; ok {
			return p
		}
	case path == "/backup", path == "/backup/changes":
		return permit{backup, ofCluster, quiet}
	case strings.HasPrefix(path, httpapi.Path): // it makes calls of the API, which are checked
		return permit{see | work, ofNothing, quiet}
	case path == "/metrics":
		return permit{see, ofCluster, quiet}
	case pages != "" && strings.HasPrefix(path, pages):
		return permit{see, ofNothing, quiet}
	}
	return permit{admin, ofCluster, quiet}
}

// openToStrangers reports what needs no token: probes, signed messages, and what is the same in every cluster.
func openToStrangers(r *http.Request, pages string) bool {
	return openToAll(r) || r.URL.Path == "/" || r.URL.Path == "/openapi.json" || isReflection(r.URL.Path) || pages != "" && strings.HasPrefix(r.URL.Path, pages+"assets/")
}
