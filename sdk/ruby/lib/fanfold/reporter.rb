# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  # They stay together during an outage. If their request fails while an empty one passes, each gets a
  # thread, so that the others overtake one that never passes. A worker's slots limit those threads.
  class Reporter
    BATCH_BYTES = 256 << 10
    MAX_REQUESTS = 32 # at once, so that the threads do not use up the file descriptors
    # These say nothing about a request's content, and an empty request needs no leader.
    BUSY_STATUSES = [429, 503].freeze
    BUSY_SECONDS = 2 # of retries, so that a rate limit does not make a confirmation start over
    # With these statuses, a proxy may object to the content of one request, or may reject all for a moment.
    CONTENT_STATUSES = [400, 403, 406, 413].freeze
    # A report's content is blamed if this many empty requests pass, and it is then rejected as often.
    # The two kinds do not alternate, in case the proxy takes turns among its backends. They are few and
    # slow, because a proxy may block a client that causes many errors.
    CONFIRMATIONS = 3
    PAUSE = 0.25 # between two rejections
    # After an empty request was rejected, no content is blamed for this long. A report that is sent
    # alone needs no further one meanwhile, so it gets the turn of each backend.
    UNRELIABLE_SECONDS = 5
    # When not even a poll has passed for this long, retries could keep a proxy's rate limit exceeded
    # until the lease has ended. So each failed request is followed by a pause.
    OUTAGE_SECONDS = 3
    OUTAGE_PAUSE = 1
    THROTTLED_PAUSE = 3 # after a response 429 in an outage that is longer than a failover
    QUIET_SECONDS = 15 # a failover is shorter, and logs nothing
    WARNING_SECONDS = 60
    MAX_NAMED = 20

    # The result is the JSON that could still be uploaded. Lost means that the leader lacks the upload.
    Entry = Struct.new(:attempt, :report, :result, :uploaded, :thread, :lost)

    attr_reader :uploader

    # Background runs a block in a thread.
    def initialize(connection, session, background)
      @connection = connection
      @namespace = JSON.generate(session.namespace)
      @queue = Queue.new
      @requests = SizedQueue.new(MAX_REQUESTS) # a semaphore
      @uploader = Uploader.new(connection, session, self, background)
      @turn = Mutex.new
      @next_warning = @unreliable_until = @rejected_in_a_row = 0
      @lock = Mutex.new
      @unanswered = {} # entries by lease
    end

    # It ignores an attempt's second report: the release at a shutdown must not overtake the result.
    def add(attempt, report)
      entry = Entry.new(attempt, report, attempt.result_in(report))
      return unless @lock.synchronize { @unanswered[attempt.lease] ||= entry }.equal?(entry)

      entry.result.nil? || @uploader.admit(attempt, entry.result.bytesize) ? @queue.push(entry) : upload(entry)
    end

    # Queues the report with which an upload has ended.
    def resume(attempt, report, uploaded:)
      @queue.push(@lock.synchronize { @unanswered[attempt.lease] = Entry.new(attempt, report, nil, uploaded) })
    end

    # Yields the attempts whose reports were answered, from any thread. It does not return.
    def run(&done)
      loop do
        batch = [@queue.pop]
        batch << @queue.pop until @queue.empty? || batch.sum { |entry| entry.report.bytesize } > BATCH_BYTES
        batch.group_by { |entry| entry.attempt.session }.each do |session, some|
          next done.call(answered(some)) if deliver_together(session, some)

          some.each { |entry| entry.thread = deliver_apart(entry, done) }
        end
      end
    ensure
      @lock.synchronize { @unanswered.values }.each { |entry| entry.thread&.kill }
    end

    # Names the jobs whose reports a shutdown abandons.
    def warn_of_unanswered
      jobs = @lock.synchronize { @unanswered.values.map { |entry| entry.attempt.job } }
      return if jobs.empty?

      Fanfold.log("the worker stops with #{jobs.size} unreported jobs, which may run again or fail as interrupted: " \
                  "#{jobs.first(MAX_NAMED).join(", ")}")
    end

    def idle? = @lock.synchronize { @unanswered.empty? }

    # Without this warning, the job would seem to hang in its handler.
    def warn_of(attempt, error)
      due = @lock.synchronize { @next_warning = Fanfold.now + WARNING_SECONDS if Fanfold.now >= @next_warning }
      return unless due

      Fanfold.log("the outcome of job #{attempt.job} is not reported yet; the worker keeps trying: #{error.message}")
    end

    private

    def upload(entry)
      entry.report = nil # it would double the memory
      @uploader.start(entry.attempt, entry.result)
    end

    # Returns the attempts that are over.
    def answered(entries)
      lost, over = entries.partition { |entry| entry.lost && entry.uploaded }
      lost.each { |entry| @uploader.restart(entry.attempt) }
      over.map(&:attempt).each do |attempt|
        @uploader.forget(attempt)
        @lock.synchronize { @unanswered.delete(attempt.lease) }
      end
    end

    # Returns whether an empty request passes.
    def probe(session)
      error = post(session, [], retry_for: BUSY_SECONDS)
      @unreliable_until = Fanfold.now + UNRELIABLE_SECONDS if error && !error.transient?
      error.nil?
    end

    # Returns whether a node has answered, or false if the content of some report is in the way. A job
    # whose report is dropped runs again, so this outlasts a proxy that rejects everything.
    def deliver_together(session, entries)
      reports = entries.map(&:report)
      while (error = post(session, reports, retry_for: QUIET_SECONDS))
        return false if error.status == 413
        # The outage may have ended just before the empty request.
        return !post(session, reports) if !BUSY_STATUSES.include?(error.status) && probe(session)

        warn_of(entries.first.attempt, error)
        sleep 0.5
      end
      true
    end

    # Returns the thread. Its error is raised by run.
    def deliver_apart(entry, done)
      runner = Thread.current
      Thread.new do
        deliver_alone(entry) ? done.call(answered([entry])) : upload(entry)
      rescue Exception => e # rubocop:disable Lint/RescueException
        runner.raise(e)
      end
    end

    # Returns true when a node has answered the report or its replacement, or false if its result must be
    # uploaded.
    def deliver_alone(entry)
      attempt = entry.attempt
      report = entry.report
      (1..).each do |round|
        error = round == 1 && !unreliable? ? post(attempt.session, [report]) : post_in_turn(attempt.session, report)
        return false if error&.status == 413 && entry.result.to_s.bytesize > Uploader::SMALL

        error, blamed = confirm(attempt, report, error)
        return true if !error || (blamed && replace(attempt, report, error))

        warn_of(attempt, error)
        # Tries come in threes, because the first after a poll may always meet the same bad backend.
        rest(attempt, [round / 2.0, 4].min) if error.transient? || (round % 3).zero?
      end
    end

    # A shutdown cuts the pause short, because it waits only briefly for the last reports.
    def rest(attempt, seconds)
      (seconds / PAUSE).round.times do
        sleep PAUSE
        break if attempt.stopped == :shutdown
      end
    end

    # The threads share one pace of rejections, or many of them would keep a proxy's rate limit exceeded.
    # While some requests pass, a pause would only hold up the reports.
    def post_in_turn(session, report)
      @turn.synchronize do
        error = post(session, [report])
        @rejected_in_a_row = error ? @rejected_in_a_row + 1 : 0
        sleep PAUSE if @rejected_in_a_row > CONFIRMATIONS
        error
      end
    end

    # Returns the last error of a report, and whether its size or content is to blame.
    def confirm(attempt, report, error)
      return [error, false] if !suspect?(attempt, error) || unreliable?
      return [error, false] unless CONFIRMATIONS.times.all? { probe(attempt.session) }

      CONFIRMATIONS.times do
        sleep PAUSE
        error = post(attempt.session, [report], retry_for: BUSY_SECONDS)
        return [error, false] unless suspect?(attempt, error)
      end
      [error, !unreliable?]
    end

    def unreliable? = Fanfold.now < @unreliable_until

    # Whether the report's content may have caused the error. What looks like a node's rejection needs
    # the same confirmation, because a proxy can send it too. A proxy's 200 is no rejection, so the
    # report is held for as long as its attempt may last.
    def suspect?(attempt, error)
      return !attempt.stopped.nil? if error&.status == 200
      return false if error.nil? || error.transient?

      CONTENT_STATUSES.include?(error.status) || !Connection.from_proxy?(error)
    end

    # Fails a job whose report cannot be delivered, and returns whether a node has answered. Work that
    # has a result or a permanent error is not repeated.
    def replace(attempt, report, error)
      outcome = JSON.parse(report, max_nesting: false)
      permanent = outcome.key?("result") || outcome.key?("blob") || outcome.dig("error", "permanent") == true
      # A proxy that filters content may reject its own error page too.
      reason = Connection.from_proxy?(error) ? "HTTP #{error.status}" : Fanfold.text(error.message)
      failure = { lease: attempt.lease, error: { message: "the report was rejected: #{reason}", permanent: } }
      if @connection.retrying(BUSY_SECONDS) { accepted?(attempt.session, [JSON.generate(failure)]) }
        Fanfold.log("the attempt of job #{attempt.job} counts as failed, because the report was rejected: " \
                    "#{Fanfold.text(error.message)}")
      end
      true
    rescue Error => e
      e.code == "STALE"
    end

    # Returns the error with which the request was rejected, unless its session has ended.
    def post(session, reports, retry_for: 0)
      failures = 0
      @connection.retrying(retry_for) do
        accepted?(session, reports)
      rescue Error => e
        failures += 1 if e.status == 500 && e.transient?
        raise if failures <= CONFIRMATIONS

        # A proxy's repeated 500 often concerns one body. More retries would hold up the later reports.
        raise Error.new("HTTP", e.message, status: 500)
      end
      nil
    rescue Error => e
      e unless e.code == "STALE"
    end

    # Makes one try, and returns whether the cluster has accepted all the reports.
    def accepted?(session, reports)
      body = %({"session":"#{session}","namespace":#{@namespace},"reports":[#{reports.join(",")}]})
      response = request(body)
      Connection.expect_from_node(response, "rejected")
      response["rejected"].each do |one|
        next Fanfold.log("a report was rejected: #{one["message"]}") unless one["code"] == "NOT_FOUND"

        @lock.synchronize { @unanswered[one["lease"]]&.lost = true }
      end
      response["rejected"].empty?
    end

    def request(body)
      entered = @requests.push(nil)
      wait = body.bytesize > Uploader::SMALL ? Uploader::PIECE_WAIT : 0
      @connection.request("/v1/worker/report", body, wait:).last
    rescue Error => e
      pause_in_outage(e)
      raise
    ensure
      entered&.pop
    end

    def pause_in_outage(error)
      silence = @connection.silent_for
      return if silence < OUTAGE_SECONDS

      sleep(error.status == 429 && silence > QUIET_SECONDS ? THROTTLED_PAUSE : OUTAGE_PAUSE)
    end
  end
  private_constant :Reporter
end
