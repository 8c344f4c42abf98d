# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  class Reporter
    BATCH_BYTES = 256 << 10
    # With these statuses, a proxy may object to the size or content of one request.
    CONTENT_STATUSES = [400, 403, 406, 413].freeze

    def initialize(connection, namespace)
      @connection = connection
      @namespace = JSON.generate(namespace)
      @queue = Queue.new # a worker's slots limit its length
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
      while (error = post(session, batch.map(&:last)))
        if !Connection.from_proxy?(error) || CONTENT_STATUSES.include?(error.status)
          return batch.each { |one| deliver(session, [one]) } if batch.size > 1
          return unless Connection.from_proxy?(post(session, [failure(*batch.first, error)]))
        end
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
    def post(session, reports)
      body = %({"session":"#{session}","namespace":#{@namespace},"reports":[#{reports.join(",")}]})
      _, response = @connection.retrying(Float::INFINITY) { @connection.request("/v1/worker/report", body) }
      response["rejected"].each { |one| Fanfold.log("a report was rejected: #{one["message"]}") }
      nil
    rescue Error => e
      e unless e.code == "STALE"
    end
  end
  private_constant :Reporter
end
