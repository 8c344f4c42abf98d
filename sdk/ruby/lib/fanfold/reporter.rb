# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  class Reporter
    BATCH_BYTES = 256 << 10
    # With these statuses, a proxy may object to the content of one request, or may reject all for a moment.
    CONTENT_STATUSES = [200, 400, 403, 406].freeze
    # After an empty request has passed, a report is sent this often before its content is blamed. No further
    # empty request comes between, in case the proxy takes turns among its backends.
    CONFIRMATIONS = 8
    QUIET_SECONDS = 15 # a failover is shorter, and logs nothing
    WARNING_SECONDS = 60
    MAX_NAMED = 20

    def initialize(connection, namespace)
      @connection = connection
      @namespace = JSON.generate(namespace)
      @queue = Queue.new # a worker's slots limit its length
      @next_warning = 0
      @lock = Mutex.new
      @unanswered = {}.compare_by_identity
    end

    def add(attempt, report)
      @lock.synchronize { @unanswered[attempt] = true }
      @queue.push([attempt, report])
    end

    # Yields the attempts whose reports were answered. It does not return.
    def run
      loop do
        batch = [@queue.pop]
        batch << @queue.pop until @queue.empty? || batch.sum { |_, report| report.bytesize } > BATCH_BYTES
        batch.group_by { |attempt, _| attempt.session }.each { |session, some| deliver(session, some) }
        attempts = batch.map(&:first)
        @lock.synchronize { attempts.each { |attempt| @unanswered.delete(attempt) } }
        yield attempts
      end
    end

    # Names the jobs whose reports a shutdown abandons.
    def warn_of_unanswered
      jobs = @lock.synchronize { @unanswered.keys.map(&:job) }
      return if jobs.empty?

      Fanfold.log("the worker stops with #{jobs.size} unreported jobs, which may run again or fail as interrupted: " \
                  "#{jobs.first(MAX_NAMED).join(", ")}")
    end

    private

    # A job whose report is dropped runs again, so this waits for a proxy that rejects everything.
    def deliver(session, batch)
      confirmed = 0
      while (error = post(session, batch))
        suspect = CONTENT_STATUSES.include?(error.status)
        if !Connection.from_proxy?(error) || error.status == 413 || (suspect && confirmed == CONFIRMATIONS)
          return batch.each { |one| deliver(session, [one]) } if batch.size > 1
          return if replace(session, *batch.first, error)

          confirmed = 0
        elsif suspect && (confirmed.positive? || !post(session, batch, probe: true))
          confirmed += 1
        else
          confirmed = 0
        end
        warn_of(batch, error)
        sleep(confirmed.positive? ? 0.1 : 0.5)
      end
    end

    # Fails a job whose report cannot be delivered, and returns whether a node has answered. Work that
    # has a result is not repeated.
    def replace(session, attempt, report, error)
      permanent = JSON.parse(report, max_nesting: false).key?("result")
      message = "the report was rejected: #{Fanfold.text(error.message)}"
      failure = JSON.generate({ lease: attempt.lease, error: { message:, permanent: } })
      return false if Connection.from_proxy?(post(session, [[attempt, failure]]))

      Fanfold.log("the attempt of job #{attempt.job} counts as failed, because #{message}")
      true
    end

    # Returns the error with which the request was rejected, unless its session has ended.
    def post(session, batch, probe: false)
      reports = probe ? "" : batch.map(&:last).join(",")
      body = %({"session":"#{session}","namespace":#{@namespace},"reports":[#{reports}]})
      _, response = @connection.retrying(QUIET_SECONDS) { @connection.request("/v1/worker/report", body) }
      from_node = response.is_a?(Hash) && response["rejected"].is_a?(Array)
      return Error.new("HTTP", "the response is not from a node", status: 200) unless from_node

      response["rejected"].each { |one| Fanfold.log("a report was rejected: #{one["message"]}") }
      nil
    rescue Error => e
      if e.transient?
        warn_of(batch, e)
        retry
      end
      e unless e.code == "STALE"
    end

    # Without this warning, the jobs would seem to hang in their handlers.
    def warn_of(batch, error)
      return if Fanfold.now < @next_warning

      @next_warning = Fanfold.now + WARNING_SECONDS
      attempt, = batch.first
      Fanfold.log("the outcome of job #{attempt.job} is not reported yet; the worker keeps trying: #{error.message}")
    end
  end
  private_constant :Reporter
end
