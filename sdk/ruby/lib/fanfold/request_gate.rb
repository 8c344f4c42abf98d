# frozen_string_literal: true

module Fanfold
  # Decides when each request of a reporter may use the link, and whether it must ask a proxy first.
  class RequestGate
    LARGE_BYTES = 256 << 10
    # A larger request asks first whether it may be sent. Otherwise the worker would read a response 413
    # only after the upload, for which a shutdown may leave no time.
    USUAL_BODY_LIMIT = 1 << 20
    MAX_REQUESTS = 32 # at once, so that the threads do not use up the file descriptors

    def initialize
      @requests = SizedQueue.new(MAX_REQUESTS) # a semaphore
      @large_request = Mutex.new
      @next_large_request = Mutex.new
      @large_requests = Queue.new # one item for each that runs or waits
      @last_answer = nil # to a request above the usual body limit: :too_large or :other
    end

    # Whether a large request runs or waits.
    def uploading? = !@large_requests.empty?

    # Yields when a request of that size may start.
    def admit(bytes, &)
      large = bytes > LARGE_BYTES
      entered = (large ? @large_requests : @requests).push(nil)
      large ? in_turn(bytes, &) : yield
    ensure
      entered&.pop
    end

    # Yields the headers with which a request asks whether it may be sent. Some proxies ignore or reject
    # that question, so a worker asks only at first, and while the answer is 413.
    def asking(bytes)
      return yield({}) if bytes <= USUAL_BODY_LIMIT

      begin
        response = yield(@last_answer == :other ? {} : { "Expect" => "100-continue" })
        @last_answer = :other
        response
      rescue Error => e
        @last_answer = e.status == 413 ? :too_large : :other
        raise
      end
    end

    private

    # Large requests take turns, because the timeout of each assumes that it has the link to itself.
    # If the next one will most likely be rejected before its upload, it does not wait for the current one.
    def in_turn(bytes)
      @next_large_request.synchronize do
        return yield if bytes > USUAL_BODY_LIMIT && @last_answer == :too_large

        @large_request.lock
      end
      yield
    ensure
      @large_request.unlock if @large_request.owned?
    end
  end
  private_constant :RequestGate
end
