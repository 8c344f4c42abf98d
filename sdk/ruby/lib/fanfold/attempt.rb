# frozen_string_literal: true

module Fanfold
  # One run of a handler. Ruby cannot interrupt a thread safely, so a long handler calls check!.
  class Attempt
    MAX_COUNT = 1 << 53
    CLOCK_LAG = 1 # a timeout begins a little earlier for the cluster, in seconds
    private_constant :MAX_COUNT, :CLOCK_LAG

    attr_reader :session, :latest_progress # :nodoc:

    def initialize(task, session, draining = nil)
      @task = task
      @session = session
      @draining = draining
      @received = Fanfold.now
      @deadline = @received + (task["timeoutMs"]&.fdiv(1000) || Float::INFINITY)
    end

    # The session is a secret.
    def inspect = "#<Fanfold::Attempt #{key}>"

    def job = @task["job"]
    def number = @task["attempt"]
    def headers = @task["headers"] || {}
    def lease = @task["lease"]
    def exclusive? = @task["exclusive"] == true
    def at_most_once? = @task["atMostOnce"] == true

    # Whether the handler should save its progress for another worker, which is so from the start of
    # a shutdown. It is false for a canceled or lost job, which that would revive or duplicate.
    def draining? = stop_reason ? stop_reason == :shutdown : @draining&.call == true

    # How long it has been waiting for a thread.
    def waiting_for = @received&.then { |time| Fanfold.now - time } || 0

    # The idempotency key, which is the same in every attempt.
    def key = @task["key"]

    # Why the attempt should end: :timeout, :canceled, :shutdown, :lost, or nil. A handler that has
    # learned of a timeout, a shutdown or a lost lease cannot succeed.
    def stopped
      reason = stop_reason
      @seen = true if reason
      reason
    end

    # The cluster also cancels an attempt at its timeout, but then still accepts a result.
    def revoked? = stop_reason == :canceled && Fanfold.now < @deadline - CLOCK_LAG # :nodoc:

    # Whether the handler has seen a stop, and so may have skipped the rest of its work.
    def interrupted? = @seen == true && !revoked? # :nodoc:

    def stop(reason)
      @stopped = reason if @stopped.nil?
    end

    def check!
      raise Stopped, stopped.to_s if stopped
    end

    # Reports progress. It may be called at any rate: the worker sends the latest once a second.
    def progress(done, total = 0, note = "")
      @latest_progress = { lease:, done: count(done), total: count(total), note: Fanfold.text(note)[0, 255] }
      nil
    end

    def report_of(json) = "#{result_prefix}#{json}}" # :nodoc:

    # Returns the JSON of a report's result, or nil.
    def result_in(report) # :nodoc:
      report.byteslice(result_prefix.bytesize...-1) if report.start_with?(result_prefix)
    end

    # Calls the handler, and returns the JSON of the report.
    def run(handlers)
      Thread.current.thread_variable_set(:fanfold_attempt, self)
      @received = nil
      check!
      result = handlers.fetch(@task["task"]).call(@task["input"], self)
      check! if interrupted?
      report_of(encode(result))
    rescue Exception => e # rubocop:disable Lint/RescueException -- LoadError and SystemExit are failures too
      JSON.generate({ lease:, **outcome_of(e) })
    ensure
      Thread.current.thread_variable_set(:fanfold_attempt, nil)
    end

    private

    def result_prefix = %({"lease":"#{lease}","result":)

    def stop_reason = Fanfold.now >= @deadline ? :timeout : @stopped

    # A percentage of nothing is NaN, which must not fail the job.
    def count(number) = number.to_f.nan? ? 0 : number.to_f.clamp(0, MAX_COUNT).round

    # The work is done, and another attempt would only repeat it.
    def encode(result)
      Messages.document(result)
    rescue StandardError, SystemStackError => e
      raise Permanent, "the result cannot be serialized: #{Fanfold.text(e.message)}"
    end

    def outcome_of(error)
      if error.is_a?(Stopped) ? stopped : interrupted? && !error.is_a?(Permanent)
        return { release: true, leaseLost: stopped == :lost } unless stopped == :timeout

        return { error: { type: "fanfold.Timeout", message: "the attempt has exceeded its timeout" } }
      end
      described = describe(error)
      Fanfold.log("job #{job} failed in attempt #{number}: #{described[:type]}: #{described[:message][0, 500]}")
      described[:retryAfterMs] = Messages.millis(error.seconds).clamp(1, MAX_COUNT) if error.is_a?(RetryAfter)
      described[:noEffect] = true if error.is_a?(NoEffect)
      { error: described.update(permanent: error.is_a?(Permanent)) }
    end

    def describe(error)
      declared = error.respond_to?(:fanfold_code)
      { type: Fanfold.text(declared ? error.fanfold_code : error.class), message: Fanfold.text(error.message),
        stack: Fanfold.text(error.backtrace&.join("\n")),
        details: (JSON.parse(JSON.generate(error.details)) if declared && error.respond_to?(:details)) }.compact
    rescue StandardError
      { type: Fanfold.text(error.class), message: "the error cannot be described" }
    end
  end
end
