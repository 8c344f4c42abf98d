# frozen_string_literal: true

module Fanfold
  # Builds the JSON form of the API's messages.
  module Messages
    MAX_VALUE = 64 << 20
    # Most requests have a namespace field at the top. Some have it in a nested message, or not at all.
    NESTED = { /^SubmitJobs/ => :jobs, /^SetSchedule/ => :schedule, /^PollWork/ => :hello, /Limit$/ => :limit,
               /(Queue|Webhook)$/ => :name }.freeze
    WITHOUT = /Budget|Node|Token|Namespace|PutChunk|SaveTask|TellJob|Append|ClusterStatus|Leadership|FinishUpgrade|
               HashState|ResumeCluster/x

    class << self
      def base64(bytes) = [bytes].pack("m0")

      def millis(seconds) = seconds && [(seconds.to_f * 1000).ceil, 0].max

      def document(value)
        json = JSON.generate(value, max_nesting: 1000)
        json.bytesize > MAX_VALUE ? raise(Error.new("TOO_LARGE", "a value can have at most 64 MiB")) : json
      end

      # A ULID. A submission with an ID is safe to repeat.
      def new_id
        number = (Process.clock_gettime(Process::CLOCK_REALTIME, :millisecond) << 80) | SecureRandom.rand(1 << 80)
        number.to_s(32).rjust(26, "0").tr("a-v", "A-HJKMNP-TV-Z")
      end

      # Whether the cluster may answer a submission with another job, and not recognize a repeat.
      def may_leave_no_trace?(job)
        unique = job.dig(:options, :unique)
        return false if unique.nil? || job[:key]

        unique.fetch(:onConflict, "existing") == "existing" && !%w[debounce keep-latest].include?(unique[:mode])
      end

      def job(task, id: nil, key: nil, delay: nil, unique: nil, **rest)
        fields = template(task, **rest)
        unique = { key: unique.to_s } unless unique.nil? || unique.is_a?(Hash)
        fields[:options].update({ startInMs: millis(delay), unique: }.compact)
        fields.update({ id: id || new_id, key: }.compact)
      end

      # The fields that a job and a schedule have in common.
      def template(task, name: task, queue: nil, priority: nil, attempts: nil, timeout: nil, at_most_once: false)
        raise Error.new("INVALID", "priority must be from 0 to 9") unless (0..9).cover?(priority || 0)
        raise Error.new("INVALID", "attempts include the first, so must be positive") unless (attempts || 1).positive?

        options = { queue:, timeout_ms: millis(timeout), retry: attempts && { max_attempts: attempts } }.compact
        options[:at_most_once] = true if at_most_once
        step = { name:, kind: "task", task:, input: { op: "input" }, options: }
        graph = { v: 1, name:, steps: [step], output: { op: "step", step: name } }
        { graph: base64(JSON.generate(graph)), options: { priority: priority && (priority + 1) }.compact }
      end

      def in_namespace(method, request, namespace)
        return request if WITHOUT.match?(method)

        fill = ->(part) { part.is_a?(Array) ? part.map(&fill) : { namespace:, **part.to_h.transform_keys(&:to_sym) } }
        _, field = NESTED.find { |methods, _| methods.match?(method) }
        return fill.call(request) unless field

        request.transform_keys(&:to_sym).tap { |copy| copy[field] = fill.call(copy[field]) }
      end
    end
  end
  private_constant :Messages
end
