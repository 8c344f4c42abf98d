# frozen_string_literal: true

module Fanfold
  # A failed call. Its code is one of the API's, UNAVAILABLE, TLS, HTTP, JOB_FAILED or JOB_CANCELED.
  class Error < StandardError
    TRANSIENT = %w[UNAVAILABLE NO_LEADER NOT_LEADER OUTCOME_UNKNOWN OVERLOADED].freeze

    # With JOB_FAILED, type and details are those of the task's error.
    attr_reader :code, :type, :details
    # The HTTP status with which the request was rejected, or nil.
    attr_reader :status
    # With OUTCOME_UNKNOWN from a submission: the id with which to repeat each job, in their order.
    attr_reader :job_ids

    def initialize(code, message, type: nil, details: nil, status: nil, job_ids: nil)
      super(message)
      @code = code
      @type = type
      @details = details
      @status = status
      @job_ids = job_ids
    end

    def transient? = TRANSIENT.include?(code)
  end

  # Fails a job without further attempts.
  class Permanent < StandardError; end

  # Like Permanent, and states that the attempt was cleanly rejected and has changed nothing. At a
  # task's only attempt, that skips its compensation.
  class NoEffect < Permanent; end

  # Fails an attempt, and sets the delay before the next one.
  class RetryAfter < StandardError
    attr_reader :seconds

    def initialize(seconds, message = "retry after #{seconds} s")
      super(message)
      @seconds = Float(seconds)
      raise ArgumentError, "the delay must be finite" unless @seconds.finite?
    end
  end

  # Ends an attempt that was told to stop. It is no StandardError, so retry_on does not count it.
  class Stopped < Exception; end # rubocop:disable Lint/InheritException
end
