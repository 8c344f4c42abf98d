# frozen_string_literal: true

module Fanfold
  # Runs tasks in a pool of threads that all its queues share. Create it with Client#worker.
  class Worker
    MAX_WAIT = 0.2 # of a prefetched job, in seconds

    # Queues are a list in strict order, or a hash of weights. Lease and drain are in seconds.
    def initialize(connection, namespace, handlers, queues: ["default"], concurrency: 5, lease: 15, drain: 25)
      raise Error.new("INVALID", "concurrency must be from 1 to 10,000") unless (1..10_000).cover?(concurrency)

      @connection = connection
      @handlers = handlers.transform_keys(&:to_s)
      @lease = lease
      @drain = drain
      @wait = [2, lease / 6.0].min # the lease must outlast two polls
      strict = !queues.is_a?(Hash)
      @hello = { namespace:, worker: "#{Socket.gethostname}-#{Process.pid}", tasks: @handlers.keys, strict:,
                 queues: strict ? queues.reverse.zip(1..).to_h : queues, slots: concurrency, isolate: true,
                 ttlMs: Messages.millis(lease), waitMs: Messages.millis(@wait) }
      # The cluster prefetches only for a queue with slots of its own.
      @hello.update(queues: @hello[:queues].transform_values { concurrency }, slots: 0, strict: false) if queues.one?
      @concurrency = concurrency
      @prefetch = Prefetch.new
      @nonce = { "Idempotency-Key" => SecureRandom.uuid } # a repeated first poll finds its session by it
      @reporter = Reporter.new(connection, namespace)
      @waiting = Queue.new
      @lock = Mutex.new
      @held = {} # attempts by lease, until their reports are answered
    end

    def inspect = "#<Fanfold::Worker #{@hello[:worker]}>"

    # Starts a graceful shutdown. It can be called from a signal handler.
    def stop
      @stopping_since = Fanfold.now if @stopping_since.nil?
    end

    # Works until it is stopped, and through outages. Handlers may still be running when it returns,
    # and their jobs go to other workers, so the process must then exit.
    def run
      @concurrency.times { background { work } }
      helpers = [background { @reporter.run { |done| forget(done) } }, background { watch }, background { drain }]
      helpers << background { adapt } if @hello[:slots].zero?
      poll until @stopping_since && (held.empty? || stopping_for > @drain)
      # Closing releases the jobs that are left. An exclusive one must end with the process first.
      heartbeat(held.any?(&:exclusive?) ? :stopped : :close)
    ensure
      @waiting.clear.close
      helpers&.each(&:kill)
    end

    private

    def background(&) = Thread.new(&).tap { |thread| thread.abort_on_exception = true }

    def held = @lock.synchronize { @held.values }

    def forget(attempts) = @lock.synchronize { attempts.each { |attempt| @held.delete(attempt.lease) } }

    def stopping_for = @stopping_since ? Fanfold.now - @stopping_since : 0

    def work
      while (attempt = @waiting.pop)
        @reporter.add(attempt, @prefetch.measure { attempt.run(@handlers) })
      end
    end

    # A poll is also a heartbeat.
    def poll
      sent = Fanfold.now
      request = @hello.merge(session: @session, running: held.map(&:lease))
      request[:waitMs] = 100 if @stopping_since
      _, response = @connection.request("/v1/worker/poll", JSON.generate(request), wait: @wait, headers: @nonce)
      @lease_until = sent + @lease
      @outage = false
      accept(response)
    rescue Error => e
      raise unless e.transient?

      Fanfold.log("waiting for the cluster: #{e.message}") unless @outage
      @outage = true
      sleep 0.1
    end

    def accept(response)
      reason = response["session"] == @session ? :canceled : :lost
      @session = response["session"]
      @lock.synchronize do
        response["cancel"].each { |lease| @held[lease]&.stop(reason) }
        response["tasks"].each { |task| @waiting << (@held[task["lease"]] = Attempt.new(task, @session)) }
      end
    end

    def watch
      loop do
        sleep 0.1
        release_waiting if held.size > @concurrency && held.any? { |attempt| attempt.waiting_for > MAX_WAIT }
        held.each do |attempt|
          attempt.stop(:shutdown) if stopping_for > @drain / 2.0
          # When the lease runs out, other workers may get the jobs. Only exclusive ones must stop.
          attempt.stop(:lost) if attempt.exclusive? && Fanfold.now > @lease_until
        end
      end
    end

    def release_waiting
      @prefetch.pause
      while (attempt = @waiting.pop(true))
        @reporter.add(attempt, JSON.generate({ lease: attempt.lease, release: true }))
      end
    rescue ThreadError
      nil # none is left
    end

    def adapt
      told = nil
      loop do
        sleep 0.1
        session, slots = wanted = [@session, @prefetch.wanted]
        next if session.nil? || wanted == told

        told = nil
        work = { prefetch: [{ queue: @hello[:queues].keys.first, slots: }] }
        body = JSON.generate({ session:, work:, namespace: @hello[:namespace] })
        @connection.request("/fanfold.v1.Fanfold/SendWork", body)
        told = wanted
      rescue Error
        sleep 1 # the poll reports it
      end
    end

    # Tells each session from the shutdown on to bring no more jobs.
    def drain
      drained = nil
      loop do
        sleep 0.05
        session = @session
        drained = session if @stopping_since && session != drained && heartbeat(:drain)
      end
    end

    def heartbeat(flag)
      body = JSON.generate({ session: @session, namespace: @hello[:namespace], flag => true })
      @connection.retrying(2) { @connection.request("/v1/worker/heartbeat", body) } if @session
    rescue Error
      nil # the session then expires
    end
  end
end
