# frozen_string_literal: true

module Fanfold
  # Delivers results in chunks that a proxy has rejected as too large, because their work is done. They
  # take turns, so that their retries do not add up to exceed a proxy's rate limit.
  class ChunkSender
    PAUSE = 0.25
    TURN_STEP = 0.02
    # An error counts as final if it comes this often both before and after an empty report has passed.
    CONFIRMATIONS = 4
    # Chunks are not tried for this long after they were refused. A proxy may block a client that
    # causes many errors.
    REFUSED_SECONDS = 60
    # The cluster repeats a task that is not reported 10 s after its timeout, so its job must fail sooner.
    OVERTIME_SECONDS = 5

    # The callbacks make one try of a request, tell whether an empty report passes, and warn of an error.
    def initialize(namespace, request:, probe:, warn:)
      @namespace = namespace
      @request = request
      @probe = probe
      @warn = warn
      @turn = Mutex.new
      @refused_until = 0
    end

    # Returns whether a node has answered the report.
    def deliver(attempt, report)
      return false unless (chunked = ChunkedReport.of(attempt, report, @namespace))

      overdue = overdue_check(attempt)
      sleep TURN_STEP until (has_turn = @turn.try_lock) || overdue.call
      has_turn && Fanfold.now >= @refused_until && send_all(attempt, chunked, overdue)
    ensure
      @turn.unlock if has_turn
    end

    private

    def overdue_check(attempt)
      timed_out = nil
      lambda do
        timed_out ||= Fanfold.now if attempt.stopped == :timeout
        !timed_out.nil? && Fanfold.now - timed_out > OVERTIME_SECONDS
      end
    end

    def send_all(attempt, chunked, overdue)
      failures = 0
      until overdue.call
        begin
          return true if chunked.advance(&@request)

          failures = 0
        rescue Error => e
          return true if e.code == "STALE" && !Connection.from_proxy?(e)

          failures = count(attempt, e, failures)
          return give_up(attempt, e) if e.status == 413 || failures == 2 * CONFIRMATIONS

          @warn.call(attempt, e) if failures.zero?
          sleep PAUSE
        end
      end
      false
    end

    # Returns how often in a row a request has failed for another reason than an outage.
    def count(attempt, error, failures)
      return 0 if error.transient? && [nil, *Reporter::BUSY_STATUSES].include?(error.status)
      return 0 if failures == CONFIRMATIONS && !@probe.call(attempt.session)

      failures + 1
    end

    def give_up(attempt, error)
      @refused_until = Fanfold.now + REFUSED_SECONDS if error.status && !error.transient?
      Fanfold.log("the result of job #{attempt.job} cannot be sent in chunks either: #{Fanfold.text(error.message)}")
      false
    end
  end
  private_constant :ChunkSender
end
