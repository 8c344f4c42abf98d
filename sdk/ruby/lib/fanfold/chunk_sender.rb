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
    FAILURE_SECONDS = 1.5 # kept for the failure before a hard timeout, but at most half of the time left
    GRAPH_PAUSE = 1

    def initialize(namespace, reporter, drain_end)
      @namespace = namespace
      @reporter = reporter
      @drain_end = drain_end
      @turn = Mutex.new
      @graph_turn = Mutex.new
      @refused_until = 0
    end

    def refused? = Fanfold.now < @refused_until

    def fit?(attempt, report) = !refused? && ChunkedReport.fit?(attempt, report)

    # Returns whether a node has answered the report. The chunks have a thread of their own, so that no
    # request, lock or pause outlasts the deadline.
    def deliver(attempt, report)
      return false if attempt.revoked?

      hard_deadline = Float::INFINITY
      reader = Thread.new { hard_deadline = read_hard_deadline(attempt) }
      sender = Thread.new do
        Thread.current.report_on_exception = false # join raises it
        @turn.synchronize { !refused? && send_all(attempt, ChunkedReport.new(attempt, report, @namespace)) }
      end
      ended = nil
      until ended || over?(attempt, hard_deadline)
        attempt.repeat_progress # the handler has ended, so it does not hang
        ended = sender.join(CHECK_SECONDS)
      end
      warn_of_revocation(attempt) if !ended && attempt.revoked?
      ended&.value
    ensure
      sender&.kill
      reader&.kill
    end

    private

    def over?(attempt, hard_deadline)
      deadline = [attempt.deadline + OVERTIME_SECONDS, @drain_end.call + AFTER_DRAIN_SECONDS, hard_deadline].min
      attempt.revoked? || Fanfold.now > deadline
    end

    # Returns when the chunks must end because of a hard timeout, which only the job's graph tells.
    def read_hard_deadline(attempt)
      graph = read_graph(attempt.job)
      timeout_ms = graph.dig("steps", ChunkedReport.step_of(attempt), "options", "hard_timeout_ms") if graph.is_a?(Hash)
      return Float::INFINITY unless timeout_ms

      timeout = attempt.leased_after + timeout_ms.fdiv(1000)
      timeout - ((timeout - Fanfold.now) / 2).clamp(0, FAILURE_SECONDS)
    end

    # Tries until its thread is killed. In an outage, only one result at a time repeats the request.
    def read_graph(job)
      graph = request_graph(job)
      return graph if graph

      @graph_turn.synchronize do
        sleep GRAPH_PAUSE until (graph = request_graph(job))
        graph
      end
    end

    # Returns nil after an error.
    def request_graph(job)
      @reporter.request(*ValueStream.request(id: job, namespace: @namespace, graph: true))
    rescue Error
      nil
    end

    def warn_of_revocation(attempt)
      Fanfold.log("job #{attempt.job} was canceled or has timed out during the upload of its result; " \
                  "after a timeout, it may run again")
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
