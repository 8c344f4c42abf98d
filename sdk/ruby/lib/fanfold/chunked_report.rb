# frozen_string_literal: true

module Fanfold
  # The requests that report a result in chunks, through the full API. That needs the fields of the
  # lease, whose encoding is in cluster/internal/httpapi/lease.go.
  class ChunkedReport
    CHUNK_BYTES = 256 << 10
    MAX_RESULT_BYTES = 64 << 20
    LEASE_BYTES = 40
    SERVICE = "/fanfold.v1.Fanfold/"

    # Whether the report has a result that chunks could deliver.
    def self.fit?(attempt, report)
      prefix = prefix_of(attempt)
      bytes = report.bytesize - prefix.bytesize - 1
      bytes.between?(CHUNK_BYTES + 1, MAX_RESULT_BYTES) && report.start_with?(prefix) &&
        lease_of(attempt).bytesize == LEASE_BYTES
    end

    def self.prefix_of(attempt) = %({"lease":"#{attempt.lease}","result":)
    def self.lease_of(attempt) = attempt.lease.tr("-_", "+/").unpack1("m")
    def self.step_of(attempt) = lease_of(attempt).unpack1("N", offset: 16)

    def initialize(attempt, report, namespace)
      @session = attempt.session
      @lease = ChunkedReport.lease_of(attempt)
      @result = report.byteslice(ChunkedReport.prefix_of(attempt).bytesize...-1)
      @namespace = namespace
      @blob = Messages.base64(SecureRandom.bytes(16))
      @sums = [] # of the chunks that are stored
    end

    # Yields the path, body and headers of the next request, and the block returns its response. This
    # returns whether the report is answered. After an error, the next call repeats the request.
    def advance
      chunk = @result.byteslice(@sums.size * CHUNK_BYTES, CHUNK_BYTES)
      return answered?(yield("#{SERVICE}SendWork", report, {})) if chunk.nil? || chunk.empty?

      request = { blob: @blob, index: @sums.size, data: Messages.base64(chunk), result: true }
      response = yield("#{SERVICE}PutChunk", JSON.generate(request), { "X-Fanfold-Namespace" => @namespace })
      Connection.expect_from_node(response, "index", String)
      @sums << OpenSSL::Digest::SHA256.digest(chunk)
      false
    end

    private

    def report
      job, step, shard, index, pos = @lease.unpack("a16NQ>Q>N")
      sha256 = Messages.base64(OpenSSL::Digest::SHA256.digest(@sums.join))
      report = { fence: { index: index.to_s, pos: }, task: { job: Messages.base64(job), step:, shard: shard.to_s },
                 result: { blob: { id: @blob, size: @result.bytesize, sha256: } } }
      JSON.generate({ session: @session, namespace: @namespace, work: { reports: [report] } })
    end

    def answered?(response)
      Connection.expect_from_node(response, "acks")
      ack = response["acks"].first || {}
      return true if ack["accepted"]

      if %w[STALE CANCELED].include?(ack["code"])
        Fanfold.log("a report was rejected: #{ack["message"]}")
        return true
      end
      @sums.clear if ack["code"] == "NOT_FOUND" && !@repeated # the cluster keeps chunks for an hour
      @repeated ||= @sums.empty?
      raise Error.new(ack["code"].to_s, ack["message"].to_s)
    end
  end
  private_constant :ChunkedReport
end
