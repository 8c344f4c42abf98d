# frozen_string_literal: true

require "json"
require "net/http"
require "openssl"
require "securerandom"
require_relative "fanfold/errors"
require_relative "fanfold/warnings"
require_relative "fanfold/connection"
require_relative "fanfold/messages"
require_relative "fanfold/job_result"
require_relative "fanfold/batcher"
require_relative "fanfold/client"
require_relative "fanfold/attempt"
require_relative "fanfold/prefetch"
require_relative "fanfold/upload_window"
require_relative "fanfold/uploader"
require_relative "fanfold/reporter"
require_relative "fanfold/session"
require_relative "fanfold/worker"

# The client and worker of Fanfold, and its adapter for Active Job.
module Fanfold
  class << self
    attr_writer :client
    # Receives warnings. Without one, they go to standard error.
    attr_accessor :logger

    # The client that Active Job uses. By default, the environment configures it.
    def client = @client ||= Client.new

    # The Attempt that this thread is running, or nil.
    def current = Thread.current.thread_variable_get(:fanfold_attempt)

    def log(message)
      line = "fanfold: #{text(message).gsub(/[[:cntrl:]]/, " ")}"
      logger ? logger.warn(line) : warn(line)
    end

    # JSON needs valid UTF-8, and an exception's message can hold any bytes.
    def text(value) = value.to_s.byteslice(0, 16_000).force_encoding("UTF-8").scrub

    def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)
  end
end

require_relative "active_job/queue_adapters/fanfold_adapter" if defined?(ActiveJob)
