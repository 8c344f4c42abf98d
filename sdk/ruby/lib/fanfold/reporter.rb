# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  class Reporter
    BATCH_BYTES = 256 << 10
    # With these statuses, a proxy may object to the size or content of one request.
    CONTENT_STATUSES = [400, 403, 406, 413].freeze
    QUIET_SECONDS = 15 # a failover is shorter, and logs nothing
    WARNING_SECONDS = 60

    def initialize(connection, namespace)
      @connection = connection
      @namespace = JSON.generate(namespace)
      @queue = Queue.new # a worker's slots limit its length
      @next_warning = 0
    end

    def add(attempt, report) = @queue.push([attempt, report])

    # Yields the attempts whose reports were answered. It does not return.
    def run
      loop do
        batch = [@queue.pop]
        batch << @queue.pop until @queue.empty? || batch.sum { |_, report| report.bytesize } > BATCH_BYTES
        batch.group_by { |attempt, _| attempt.session }.each { |session, some| deliver(session, some) }
        yield batch.map(&:first)
      end
    end

    private

    # A job whose report is dropped runs again, so this waits for a proxy that rejects everything.
    def deliver(session, batch)
      while (error = post(session, batch))
        if !Connection.from_proxy?(error) || CONTENT_STATUSES.include?(error.status)
          return batch.each { |one| deliver(session, [one]) } if batch.size > 1

          attempt, report = batch.first
          return unless Connection.from_proxy?(post(session, [[attempt, failure(attempt, report, error)]]))
        end
        warn_of(batch, error)
        sleep 0.5
      end
    end

    # Replaces a report that cannot be delivered. Work that has a result is not repeated.
    def failure(attempt, report, error)
      permanent = JSON.parse(report, max_nesting: false).key?("result")
      message = "the report was rejected: #{Fanfold.text(error.message)}"
      JSON.generate({ lease: attempt.lease, error: { message:, permanent: } })
    end

    # Returns the error with which the request was rejected, unless its session has ended.
    def post(session, batch)
      body = %({"session":"#{session}","namespace":#{@namespace},"reports":[#{batch.map(&:last).join(",")}]})
      _, response = @connection.retrying(QUIET_SECONDS) { @connection.request("/v1/worker/report", body) }
      response["rejected"].each { |one| Fanfold.log("a report was rejected: #{one["message"]}") }
      nil
    rescue Error => e
      if e.transient?
        warn_of(batch, e)
        retry
      end
      e unless e.code == "STALE"
    end

    # Without this warning, the jobs would seem to hang in their handlers.
    def warn_of(batch, error)
      return if Fanfold.now < @next_warning

      @next_warning = Fanfold.now + WARNING_SECONDS
      attempt, = batch.first
      Fanfold.log("the outcome of job #{attempt.job} is not reported yet; the worker keeps trying: #{error.message}")
    end
  end
  private_constant :Reporter
end
