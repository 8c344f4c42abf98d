# frozen_string_literal: true

module Fanfold
  # Delivers large results in chunks if a proxy has rejected their reports, or left them unanswered. They
  # take turns, so that their retries do not add up to exceed a proxy's rate limit. A job whose result is
  # not delivered in time must fail, or the cluster would run it again.
  class ChunkSender
    PAUSE = 0.25
    TURN_STEP = 0.01
    CHECK_SECONDS = 0.05 # whether the time is over
    # An error is final if it comes this often both before and after an empty report has passed. That
    # leaves time to find that the link is slow.
    CONFIRMATIONS = 6
    # The cluster's own errors, which an empty report does not get.
    OUTAGE_CODES = %w[NO_LEADER NOT_LEADER OVERLOADED].freeze
    # Chunks are not tried for this long after they were refused. A proxy may block a client that
    # causes many errors.
    REFUSED_SECONDS = 60
    OVERTIME_SECONDS = 7 # the cluster repeats a task that is not reported 10 s after its timeout
    AFTER_DRAIN_SECONDS = 0.5 # the worker waits 2 s for its last reports, which must include the failures

    def initialize(namespace, reporter, drain_end)
      @namespace = namespace
      @reporter = reporter
      @drain_end = drain_end
      @turn = Mutex.new
      @refused_until = 0
    end

    def refused? = Fanfold.now < @refused_until

    def fit?(attempt, report) = !refused? && ChunkedReport.fit?(attempt, report)

    # Returns whether a node has answered the report. The chunks have a thread of their own, so that no
    # request, lock or pause outlasts the deadline.
    def deliver(attempt, report)
      sender = Thread.new do
        Thread.current.report_on_exception = false # join raises it
        @turn.synchronize { !refused? && send_all(attempt, ChunkedReport.new(attempt, report, @namespace)) }
      end
      ended = sender.join(CHECK_SECONDS) until ended || over?(attempt)
      warn_of_revocation(attempt) if !ended && attempt.stopped == :canceled
      ended&.value
    ensure
      sender&.kill
    end

    private

    def deadline(attempt) = [attempt.deadline + OVERTIME_SECONDS, @drain_end.call + AFTER_DRAIN_SECONDS].min

    def over?(attempt) = attempt.stopped == :canceled || Fanfold.now > deadline(attempt)

    # A worker is not told of a hard timeout in advance, so it cannot fail the job before that.
    def warn_of_revocation(attempt)
      Fanfold.log("job #{attempt.job} was canceled or timed out during the upload of its result, and may run " \
                  "again: a hard timeout must leave time for the upload")
    end

    def send_all(attempt, chunked)
      failures = 0
      loop do
        sleep TURN_STEP if @reporter.uploading? # or this thread would take the link again ahead of others
        begin
          return true if chunked.advance { |*request| @reporter.request(*request) }

          failures = 0
        rescue Error => e
          return true if e.code == "STALE" && !Connection.from_proxy?(e)

          failures = outage?(attempt, e, failures) ? 0 : failures + 1
          return give_up(attempt, e) if e.status == 413 || failures == 2 * CONFIRMATIONS

          @reporter.warn_of(attempt, e) if failures.zero?
          sleep PAUSE
        end
      end
    end

    def outage?(attempt, error, failures)
      OUTAGE_CODES.include?(error.code) || (failures == CONFIRMATIONS && !@reporter.probe(attempt.session))
    end

    def give_up(attempt, error)
      @refused_until = Fanfold.now + REFUSED_SECONDS if error.status
      Fanfold.log("the result of job #{attempt.job} cannot be sent in chunks either: #{Fanfold.text(error.message)}")
      false
    end
  end
  private_constant :ChunkSender
end
