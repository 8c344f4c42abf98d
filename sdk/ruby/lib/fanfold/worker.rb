# frozen_string_literal: true

module Fanfold
  # Runs tasks in a pool of threads that all its queues share. Create it with Client#worker.
  class Worker
    MAX_WAIT = 0.2 # of a prefetched job, in seconds
    RELEASE_WAIT = 2 # for the releases at the end of a shutdown, in seconds
    PROGRESS_BATCH = 500 # it keeps a request below a proxy's limit of 1 MB
    STOP_MARGIN = 5 # between the request to stop and the end of a shutdown, in seconds
    private_constant :STOP_MARGIN, :RELEASE_WAIT, :PROGRESS_BATCH

    # Queues are a list in strict order, or a hash of weights. Lease and drain are in seconds.
    def initialize(connection, namespace, handlers, queues: ["default"], concurrency: 5, lease: 15, drain: 25)
      raise Error.new("INVALID", "concurrency must be from 1 to 10,000") unless (1..10_000).cover?(concurrency)

      @handlers = handlers.transform_keys(&:to_s)
      @drain = drain
      strict = !queues.is_a?(Hash)
      @hello = { namespace:, worker: "#{Socket.gethostname}-#{Process.pid}", tasks: @handlers.keys, strict:,
                 queues: strict ? queues.reverse.zip(1..).to_h : queues, slots: concurrency, isolate: true }
      # The cluster prefetches only for a queue with slots of its own.
      @hello.update(queues: @hello[:queues].transform_values { concurrency }, slots: 0, strict: false) if queues.one?
      @concurrency = concurrency
      @prefetch = Prefetch.new
      @session = Session.new(connection, @hello, lease)
      @reporter = Reporter.new(connection, @session, method(:background))
      @uploader = @reporter.uploader
      @waiting = Queue.new
      @lock = Mutex.new
      @held = {} # attempts by lease, until their reports are answered
    end

    def inspect = "#<Fanfold::Worker #{@hello[:worker]}>"

    # Takes no further jobs, and keeps running until stop. It can be called from a signal handler.
    def quiet
      @quiet = true
    end

    # Starts a graceful shutdown. It can be called from a signal handler.
    def stop
      quiet
      @stopping_since = Fanfold.now if @stopping_since.nil?
    end

    # Works until it is stopped, and through outages. It raises an Error if the cluster rejects the
    # worker. Handlers may still be running when it returns. Their jobs go to other workers, except
    # exclusive and at-most-once jobs, which keep their leases until they or the process end.
    def run
      @concurrency.times { background { work } }
      @helpers = [background { @reporter.run { |done| forget(done) } }, background { watch }, background { drain }]
      @helpers << background { send_progress } << background { @uploader.run }
      @helpers << background { adapt } if @hello[:slots].zero?
      poll until @stopping_since && (held.empty? || stopping_for > @drain)
      release_unfinished
      @reporter.warn_of_unanswered
      kept = held.any? { |attempt| keeps_lease?(attempt) }
      @session.tell(kept ? :stopped : :close)
      lingering = background { linger } if kept
      nil
    rescue Error
      @reporter.warn_of_unanswered
      raise
    ensure
      finish unless lingering
    end

    private

    # The error of a thread is raised by run. In the main thread, it would end the host's process.
    def background
      Thread.new do
        yield
      rescue Exception => e # rubocop:disable Lint/RescueException
        @failure = e
      end
    end

    def held = @lock.synchronize { @held.values }

    def forget(attempts) = @lock.synchronize { attempts.each { |attempt| @held.delete(attempt.lease) } }

    def stopping_for = @stopping_since ? Fanfold.now - @stopping_since : 0

    def work
      while (attempt = @waiting.pop)
        @reporter.add(attempt, @prefetch.measure { attempt.run(@handlers) })
      end
    end

    def poll
      raise @failure if @failure

      previous = @session.id
      response = @session.poll(held.map(&:lease), @stopping_since ? @session.pace(stopping_for) : @session.interval)
      return unless response

      reason = @session.id == previous ? :canceled : :lost
      draining = -> { @quiet }
      @lock.synchronize do
        response["cancel"].each { |lease| @held[lease]&.stop(reason) }
        response["tasks"].each { |task| @waiting << (@held[task["lease"]] = Attempt.new(task, @session.id, draining)) }
      end
    end

    def watch
      loop do
        sleep 0.1
        release_waiting if held.size > @concurrency && held.any? { |attempt| attempt.waiting_for > MAX_WAIT }
        ending = stopping_for > [@drain / 2.0, @drain - STOP_MARGIN].max
        held.each do |attempt|
          # Stopping an at-most-once job would only make it fail.
          attempt.stop(:shutdown) if ending && !attempt.at_most_once?
          # When the lease runs out, other workers may get the jobs. Only exclusive ones must stop.
          attempt.stop(:lost) if attempt.exclusive? && @session.expired?
        end
      end
    end

    def release(attempt) = @reporter.add(attempt, JSON.generate({ lease: attempt.lease, release: true }))

    def release_waiting
      @prefetch.pause
      @waiting.size.times do
        attempt = @waiting.pop(true)
        # An at-most-once job is never prefetched, but can wait behind the jobs of a lost session.
        attempt.at_most_once? ? @waiting.push(attempt) : release(attempt)
      end
    rescue ThreadError
      nil # none is left
    end

    def adapt
      told = nil
      loop do
        sleep 0.1
        session, slots = wanted = [@session.id, @prefetch.wanted]
        next if session.nil? || wanted == told

        told = nil
        @session.prefetch(slots)
        told = wanted
      rescue Error
        sleep 1 # the poll reports it
      end
    end

    # Progress also counts against a heartbeat timeout, so each report is sent only once.
    def send_progress
      sent = {}
      loop do
        sleep 1
        latest = held.select(&:latest_progress).to_h { |attempt| [attempt.lease, attempt.latest_progress] }
        fresh = latest.values.reject { |entry| entry.equal?(sent[entry[:lease]]) }
        sent = latest if fresh.each_slice(PROGRESS_BATCH).all? { |some| @session.progress(some) }
      end
    end

    # Tells each session of a quiet worker to bring no more jobs.
    def drain
      drained = failing_since = nil
      loop do
        sleep(failing_since ? @session.pace(Fanfold.now - failing_since) : 0.05)
        session = @session.id
        next if !@quiet || session == drained

        drained = session if @session.tell(:drain, retry_for: 0)
        failing_since = session == drained ? nil : failing_since || Fanfold.now
      end
    end

    # A release would start a second copy of an exclusive job, and fail an at-most-once job.
    def keeps_lease?(attempt) = (attempt.exclusive? || attempt.at_most_once?) && attempt.waiting_for.zero?

    def release_unfinished
      release_waiting
      held.select { |attempt| attempt.waiting_for.zero? }.each do |attempt|
        attempt.stop(:shutdown) unless attempt.at_most_once?
        release(attempt) unless keeps_lease?(attempt)
      end
      await_reports
    end

    # The work of finished handlers is done, so this waits for as long as their uploads advance. Those
    # renew the lease.
    def await_reports
      uploads = @uploader.advancing?
      Fanfold.log("the shutdown waits for uploads: the grace period of its supervisor must cover them") if uploads
      deadline = Fanfold.now + RELEASE_WAIT
      until all_reported? || Fanfold.now > deadline
        raise @failure if @failure

        deadline = Fanfold.now + RELEASE_WAIT if @uploader.advancing?
        sleep 0.02
      end
    end

    # An attempt that keeps its lease counts too once its handler has ended.
    def all_reported?
      @reporter.idle? && held.all? { |attempt| keeps_lease?(attempt) }
    end

    # It does not poll, because a poll could open another session and take new jobs.
    def linger
      until held.empty?
        sleep @session.interval
        @session.tell(:stopped)
      end
      @session.tell(:close)
    ensure
      finish
    end

    def finish
      @waiting.clear.close
      @helpers&.each(&:kill)
      held.each { |attempt| attempt.stop(:shutdown) }
    end
  end
end
