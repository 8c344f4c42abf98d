# frozen_string_literal: true

module Fanfold
  # Delivers results in chunks that a proxy has rejected as too large, because their work is done. They
  # take turns, so that their retries do not add up to exceed a proxy's rate limit. A job whose result is
  # not delivered in time must fail, or the cluster would run it again.
  class ChunkSender
    PAUSE = 0.25
    TURN_STEP = 0.01
    # An error is final if it comes this often both before and after an empty report has passed. That
    # leaves time to find that the link is slow.
    CONFIRMATIONS = 6
    # The cluster's own errors, which an empty report does not get.
    OUTAGE_CODES = %w[NO_LEADER NOT_LEADER OVERLOADED].freeze
    # Chunks are not tried for this long after they were refused. A proxy may block a client that
    # causes many errors.
    REFUSED_SECONDS = 60
    OVERTIME_SECONDS = 5 # the cluster repeats a task that is not reported 10 s after its timeout
    SHUTDOWN_SECONDS = 2 # at the end of a drain, for the last chunk and the failures

    def initialize(namespace, reporter, drain_end)
      @namespace = namespace
      @reporter = reporter
      @drain_end = drain_end
      @turn = Mutex.new
      @refused_until = 0
    end

    def refused? = Fanfold.now < @refused_until

    def fit?(attempt, report) = !refused? && ChunkedReport.fit?(attempt, report)

    # Returns whether a node has answered the report.
    def deliver(attempt, report)
      sleep TURN_STEP until (has_turn = @turn.try_lock) || over?(attempt)
      has_turn && !refused? && send_all(attempt, ChunkedReport.new(attempt, report, @namespace))
    ensure
      @turn.unlock if has_turn
    end

    private

    def deadline(attempt) = [attempt.deadline + OVERTIME_SECONDS, @drain_end.call - SHUTDOWN_SECONDS].min

    def over?(attempt) = attempt.stopped == :canceled || Fanfold.now > deadline(attempt)

    def send_all(attempt, chunked)
      failures = 0
      until over?(attempt)
        sleep TURN_STEP if @reporter.uploading? # or this thread would take the link again ahead of others
        begin
          return true if chunked.advance { |*request| @reporter.request(*request, deadline: deadline(attempt)) }

          failures = 0
        rescue Error => e
          return true if e.code == "STALE" && !Connection.from_proxy?(e)

          failures = outage?(attempt, e, failures) ? 0 : failures + 1
          return give_up(attempt, e) if e.status == 413 || failures == 2 * CONFIRMATIONS

          @reporter.warn_of(attempt, e) if failures.zero?
          sleep PAUSE
        end
      end
      false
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
