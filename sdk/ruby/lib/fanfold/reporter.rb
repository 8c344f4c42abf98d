# frozen_string_literal: true

module Fanfold
  # Sends the reports of attempts. Those that end while a request is under way share the next one.
  class Reporter
    BATCH_BYTES = 256 << 10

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

    def deliver(session, batch)
      error = post(session, batch.map(&:last))
      return unless error
      return batch.each { |one| deliver(session, [one]) } if batch.size > 1

      # A proxy may reject its size. The job would otherwise run again at once.
      failure = { lease: batch.first.first.lease, error: { message: "the report was rejected: #{error.message}" } }
      post(session, [JSON.generate(failure)])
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
