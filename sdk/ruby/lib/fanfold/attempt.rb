# frozen_string_literal: true

module Fanfold
  # One run of a handler. Ruby cannot interrupt a thread safely, so a long handler calls check!.
  class Attempt
    attr_reader :session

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
    def draining? = stopped ? stopped == :shutdown : @draining&.call == true

    # How long it has been waiting for a thread.
    def waiting_for = @received&.then { |time| Fanfold.now - time } || 0

    # The idempotency key, which is the same in every attempt.
    def key = @task["key"]

    # Why the attempt should end: :timeout, :canceled, :shutdown, :lost, or nil.
    def stopped = Fanfold.now >= @deadline ? :timeout : @stopped

    def stop(reason)
      @stopped = reason if @stopped.nil?
    end

    def check!
      raise Stopped, stopped.to_s if stopped
    end

    # Calls the handler, and returns the JSON of the report.
    def run(handlers)
      Thread.current.thread_variable_set(:fanfold_attempt, self)
      @received = nil
      check!
      result = handlers.fetch(@task["task"]).call(@task["input"], self)
      %({"lease":"#{lease}","result":#{encode(result)}})
    rescue Exception => e # rubocop:disable Lint/RescueException -- LoadError and SystemExit are failures too
      JSON.generate({ lease:, **outcome_of(e) })
    ensure
      Thread.current.thread_variable_set(:fanfold_attempt, nil)
    end

    private

    # The work is done, and another attempt would only repeat it.
    def encode(result)
      Messages.document(result)
    rescue StandardError, SystemStackError => e
      raise Permanent, "the result cannot be serialized: #{Fanfold.text(e.message)}"
    end

    def outcome_of(error)
      if error.is_a?(Stopped) && stopped
        return { release: true, leaseLost: stopped == :lost } unless stopped == :timeout

        return { error: { type: "fanfold.Timeout", message: "the attempt has exceeded its timeout" } }
      end
      described = describe(error)
      Fanfold.log("job #{job} failed in attempt #{number}: #{described[:type]}: #{described[:message][0, 500]}")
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
