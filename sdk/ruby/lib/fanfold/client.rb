# frozen_string_literal: true

module Fanfold
  # Submits jobs. It can be shared by threads, and repeats failed calls without creating duplicates.
  # Durations are in seconds.
  class Client
    CHUNK_BYTES = 256 << 10
    BATCH_JOBS = 1000
    BATCH_BYTES = 512 << 10
    MAX_NOTES = 1000

    attr_reader :namespace

    # The timeout is that of one call, including its retries.
    def initialize(address: env("ADDR") || "127.0.0.1:7400", namespace: "default", certificates: env("TLS"),
                   token: env("TOKEN"), worker_token: env("WORKER_TOKEN"), timeout: 30)
      @connection = Connection.new(address, certificates, token || worker_token)
      @for_workers = [address, certificates, worker_token || token]
      @namespace = namespace
      @timeout = timeout
      @batcher = Batcher.new { |jobs| post_shared(jobs) }
    end

    # The default would show the tokens.
    def inspect = "#<Fanfold::Client #{namespace}>"

    # Returns the job's ID once it is durable. That of a duplicate is the existing job's.
    def submit(task, input = nil, **options) = submit_all([[task, input, options]]).first

    # Submits a list of [task, input, options], and returns the IDs. It is not atomic, so it also
    # yields the position and ID of each job that is stored. Jobs that share a unique key keep their order.
    def submit_all(list)
      jobs = list.map { |task, input, options| Messages.job(task, **options.to_h).update(input: value(input)) }
      batches(jobs).each_with_object([]) do |batch, ids|
        results = send_jobs(batch)
        results.each do |result|
          yield ids.size, result["id"] if block_given? && !result["error"]
          ids << result["id"]
        end
        errors = results.map { |result| error_of(result) }
        unknown = errors.index { |error| error&.code == "OUTCOME_UNKNOWN" }
        raise unknown_outcome(errors[unknown], batch[unknown], jobs) if unknown
        raise errors.compact.first if errors.any?
      end
    end

    # Waits for a job's result. It raises an Error with JOB_FAILED or JOB_CANCELED.
    def result(id)
      query = URI.encode_www_form(namespace:, waitMs: 5000)
      loop do
        path = "/v1/jobs/#{URI.encode_www_form_component(id)}/result?#{query}"
        status, value = @connection.retrying(@timeout) { @connection.request(path, wait: 5) }
        next unless status == 200

        id = JobResult.retry_of(value)
        return value unless id
      rescue Error => e
        outlast(id, e)
      end
    end

    def cancel(id) = call("CancelJob", id:)

    # Creates or updates a schedule, with either cron or every. It needs the role operate.
    # Overlap is :skip (the default), :allow, :queue_one or :cancel_old.
    def schedule(id, task, input = nil, cron: nil, zone: nil, every: nil, overlap: nil, **options)
      overlap &&= overlap.to_s.upcase.tr("-", "_")
      times = { name: id, cron:, zone:, everyMs: Messages.millis(every), overlap:, input: value(input) }.compact
      call("SetSchedule", schedule: Messages.template(task, **options).update(times))
    end

    # Calls any unary method of the API, by default in the client's namespace.
    def call(method, request = {}) = @connection.retrying(@timeout) { post(method, request) }

    def worker(handlers, **options) = Worker.new(Connection.new(*@for_workers), namespace, handlers, **options)

    private

    def env(name) = ENV.fetch("FANFOLD_#{name}", "").then { |value| value unless value.empty? }

    # Pauses after an error of a wait, or raises what ends the wait. A handler outlasts a rejected
    # token, because its retry would submit the job a second time.
    def outlast(id, error)
      denied = %w[UNAUTHENTICATED FORBIDDEN].include?(error.code)
      raise error unless denied || @connection.route_lost?(error)

      attempt = Fanfold.current
      if denied && !attempt
        advice = "job #{id} continues, so do not submit it again, but wait for it with valid credentials"
        raise Error.new(error.code, "#{error.message}; #{advice}", status: error.status)
      end
      attempt&.check!
      Warnings.once("still waiting for jobs, which continue: #{error.message}")
      sleep(1)
    end

    def post(method, request)
      raise Error.new("INVALID", "#{method.inspect} is not a method of the API") unless method.match?(/\A\w+\z/)

      @connection.request("/fanfold.v1.Fanfold/#{method}", body_of(method, request), wait: 2).last
    end

    def body_of(method, request) = JSON.generate(Messages.in_namespace(method, request, namespace))

    def value(input)
      json = Messages.document(input)
      return { inline: Messages.base64(json) } if json.bytesize <= CHUNK_BYTES

      blob = SecureRandom.base64(16)
      sums = (0...json.bytesize).step(CHUNK_BYTES).each_with_index.map do |offset, index|
        chunk = json.byteslice(offset, CHUNK_BYTES)
        call("PutChunk", blob:, index:, data: Messages.base64(chunk))
        OpenSSL::Digest.digest("SHA256", chunk)
      end
      { blob: { id: blob, size: json.bytesize, sha256: Messages.base64(OpenSSL::Digest.digest("SHA256", sums.join)) } }
    end

    def batches(jobs)
      return [jobs] if jobs.size == 1

      bytes = 0
      jobs.chunk { |job| (bytes += size_of(job)) / BATCH_BYTES }
          .flat_map { |_, some| some.each_slice(BATCH_JOBS).to_a }
    end

    def size_of(job) = job[:graph].size + job[:input][:inline].to_s.size

    def may_share?(jobs)
      return false if jobs.size > 1 || size_of(jobs.first) > BATCH_BYTES / Batcher::MAX_JOBS
      # A signal's trap suspends the main thread, and may wait for the threads that wait for its request.
      return false if Thread.current == Thread.main
      return false if !@connection.busy? || @connection.traced?

      !Messages.may_leave_no_trace?(jobs.first) # it would be repeated if the sending thread were interrupted
    end

    def post_shared(jobs)
      _, response = @connection.request("/fanfold.v1.Fanfold/SubmitJobs", wait: 2) do
        body_of("SubmitJobs", jobs: jobs.call)
      end
      response.fetch("results")
    end

    # Returns a result for each job. Only those that have failed temporarily are sent again.
    def send_jobs(jobs)
      results = {}.compare_by_identity
      unknown = false
      @connection.retrying(@timeout) do
        left = jobs.reject { |job| results.key?(job) }
        answers = may_share?(left) ? [@batcher.submit(left.first)] : post("SubmitJobs", jobs: left).fetch("results")
        left.zip(answers) { |job, result| results[job] = result unless error_of(result)&.transient? }
        # A note says why no worker can run a job yet.
        answers.each { |result| result["notes"]&.each { |note| Warnings.once(note) } }
        raise answers.filter_map { |result| error_of(result) }.find(&:transient?) if results.size < jobs.size
      rescue Error => e
        unknown ||= e.code == "OUTCOME_UNKNOWN"
        raise
      end
      Warnings.late_jobs(results) if unknown
      jobs.map { |job| results[job] }
    rescue Error => e
      code = unknown ? "OUTCOME_UNKNOWN" : e.code # a rejected request says nothing about an earlier try
      jobs.map { |job| results[job] || { "error" => { "code" => code, "message" => e.message } } }
    end

    def unknown_outcome(error, job, jobs)
      option = job[:key] ? "the same key" : "id: #{job[:id].inspect}"
      advice = "to avoid a second job, submit it again with #{option}"
      advice += ", and the others with their IDs from this error's job_ids" if jobs.size > 1
      if Messages.may_leave_no_trace?(job)
        advice += "; if the unique key returned another job, a repeat can still create one: " \
                  "only an idempotency key on the first call prevents that"
      end
      message = "#{error.message}; job #{job[:id]} may exist: #{advice}"
      Error.new(error.code, message, job_ids: jobs.map { |one| one[:id] })
    end

    def error_of(result) = result["error"] && Error.new(*result["error"].values_at("code", "message"))
  end
end
