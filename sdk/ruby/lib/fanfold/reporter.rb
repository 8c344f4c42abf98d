# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  # If that request fails, a second thread sends its reports one by one, so that a report which never
  # passes holds up no other.
  class Reporter
    BATCH_BYTES = 256 << 10
    # With these statuses, a proxy may object to the content of one request, or may reject all for a moment.
    CONTENT_STATUSES = [400, 403, 406].freeze
    # After an empty request has passed, a report is sent this often before its content is blamed. No further
    # empty request comes between, in case the proxy takes turns among its backends.
    CONFIRMATIONS = 8
    QUIET_SECONDS = 5 # a failover is shorter, and logs nothing
    WARNING_SECONDS = 60
    MAX_NAMED = 20

    Entry = Struct.new(:attempt, :report, :revoked)

    def initialize(connection, namespace)
      @connection = connection
      @namespace = JSON.generate(namespace)
      @queue = Queue.new # a worker's slots limit the length of both
      @undelivered = Queue.new
      @next_warning = 0
      @lock = Mutex.new
      @unanswered = {}.compare_by_identity # entries by attempt
    end

    # It ignores an attempt's second report: the release at a shutdown must not overtake the result.
    def add(attempt, report)
      @lock.synchronize do
        @queue.push(@unanswered[attempt] = Entry.new(attempt, report)) unless @unanswered.key?(attempt)
      end
    end

    def release(attempt) = add(attempt, release_of(attempt))

    # The cluster no longer wants this attempt's outcome, so a release can replace a report that does not pass.
    def revoke(attempt) = @lock.synchronize { @unanswered[attempt]&.revoked = true }

    # Yields the attempts whose reports were answered. It does not return.
    def run
      loop do
        batch = [@queue.pop]
        batch << @queue.pop until @queue.empty? || batch.sum { |entry| entry.report.bytesize } > BATCH_BYTES
        batch.group_by { |entry| entry.attempt.session }.each do |session, some|
          if post(session, some.map(&:report), retry_for: QUIET_SECONDS)
            some.each { |entry| @undelivered.push(entry) }
          else
            yield answered(some)
          end
        end
      end
    end

    # Like run, for the reports whose first request has failed. A job whose report is dropped runs
    # again, so this outlasts a proxy that rejects everything.
    def redeliver
      loop do
        entry = @undelivered.pop
        next yield answered([entry]) if deliver(entry)

        @undelivered.push(entry)
        sleep [0.5 / @undelivered.size, 0.02].max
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

    def release_of(attempt) = JSON.generate({ lease: attempt.lease, release: true })

    def answered(entries)
      attempts = entries.map(&:attempt)
      @lock.synchronize { attempts.each { |attempt| @unanswered.delete(attempt) } }
    end

    # Returns whether a node has answered the report, or the failure that replaces it.
    def deliver(entry)
      session = entry.attempt.session
      entry.report = release_of(entry.attempt) if entry.revoked
      error = post(session, [entry.report])
      confirmed = 0
      others_pass = suspect?(error) && !post(session, [])
      while others_pass && suspect?(error) && confirmed < CONFIRMATIONS
        sleep 0.1
        error = post(session, [entry.report])
        confirmed += 1
      end
      return true unless error

      blamed = error.status == 413 || (others_pass && suspect?(error))
      return true if blamed && replace(entry, error)

      warn_of(entry.attempt, error)
      false
    end

    # Whether the report's content may have caused the error. What looks like a node's rejection needs
    # the same confirmation, because a proxy can send it too.
    def suspect?(error)
      return false if error.nil? || error.transient? || error.status == 413

      CONTENT_STATUSES.include?(error.status) || !Connection.from_proxy?(error)
    end

    # Fails a job whose report cannot be delivered, and returns whether a node has answered. Work that
    # has a result is not repeated.
    def replace(entry, error)
      attempt = entry.attempt
      permanent = JSON.parse(entry.report, max_nesting: false).key?("result")
      message = "the report was rejected: #{Fanfold.text(error.message)}"
      failure = JSON.generate({ lease: attempt.lease, error: { message:, permanent: } })
      accepted = accepted?(attempt.session, [failure])
      Fanfold.log("the attempt of job #{attempt.job} counts as failed, because #{message}") if accepted
      true
    rescue Error => e
      e.code == "STALE"
    end

    # Returns the error with which the request was rejected, unless its session has ended.
    def post(session, reports, retry_for: 0)
      @connection.retrying(retry_for) { accepted?(session, reports) }
      nil
    rescue Error => e
      e unless e.code == "STALE"
    end

    # Makes one try, and returns whether the cluster has accepted all the reports.
    def accepted?(session, reports)
      body = %({"session":"#{session}","namespace":#{@namespace},"reports":[#{reports.join(",")}]})
      _, response = @connection.request("/v1/worker/report", body)
      Connection.expect_from_node(response, "rejected")
      response["rejected"].each { |one| Fanfold.log("a report was rejected: #{one["message"]}") }
      response["rejected"].empty?
    end

    # Without this warning, the job would seem to hang in its handler.
    def warn_of(attempt, error)
      return if Fanfold.now < @next_warning

      @next_warning = Fanfold.now + WARNING_SECONDS
      Fanfold.log("the outcome of job #{attempt.job} is not reported yet; the worker keeps trying: #{error.message}")
    end
  end
  private_constant :Reporter
end
