# frozen_string_literal: true

module Fanfold
  # Keeps a worker's session alive. When the cluster has ended it, the next poll opens another.
  class Session
    # The interval is the time between two heartbeats, in seconds.
    attr_reader :id, :interval, :lease

    def initialize(connection, hello, lease)
      @connection = connection
      @lease = lease
      @interval = [2, lease / 6.0].min # the lease must outlast two polls
      @hello = hello.merge(ttlMs: Messages.millis(lease))
      @nonce = { "Idempotency-Key" => SecureRandom.uuid } # a repeated first poll finds its session by it
    end

    # The ID is a secret.
    def inspect = "#<Fanfold::Session>"

    def namespace = @hello[:namespace]

    def expired? = Fanfold.now > @renewed + @lease

    # Is called when a node has answered a request of that session.
    def renew(session, sent)
      @renewed = [@renewed, sent].compact.max if session == id
    end

    # The time between two polls when an outage or a shutdown has lasted that many seconds. Most are
    # short. Later, quick polls would only use up a proxy's rate limit. The time varies, because a
    # report that is retried in step with the polls would always meet the same backend.
    def pace(elapsed) = [(elapsed / 4.0).clamp(0.1, rand(0.5..0.7)), interval].min

    # Returns the response, or nil during an outage. A poll is also a heartbeat.
    def poll(running, wait)
      sent = Fanfold.now
      body = JSON.generate(@hello.merge(session: id, running:, waitMs: Messages.millis(wait)))
      _, response = @connection.request("/v1/worker/poll", body, wait: interval, headers: @nonce)
      Connection.expect_from_node(response, "tasks")
      log_loss if id && id != response["session"]
      @id = response["session"]
      renew(id, sent)
      @outage_since = nil
      response
    rescue Error => e
      raise unless e.transient? || Connection.from_proxy?(e) || may_pass?(e)

      Fanfold.log("waiting for the cluster: #{e.message}") unless @outage_since
      @outage_since ||= Fanfold.now
      outage = Fanfold.now - @outage_since
      sleep(e.status == 429 && outage > @lease ? interval : pace(outage)) # then haste saves no job
      nil
    end

    # Sends a heartbeat with :drain, :stopped or :close. Returns whether it was answered.
    def tell(flag, retry_for: 2)
      return false unless id

      body = JSON.generate({ session: id, namespace:, flag => true })
      @connection.retrying(retry_for) { @connection.request("/v1/worker/heartbeat", body) }
      true
    rescue Error
      false # the session then expires
    end

    # Returns whether the entries have arrived. They have a request of their own, because a poll
    # may be waiting for jobs.
    def progress(entries)
      body = JSON.generate({ session: id, namespace:, progress: entries })
      @connection.request("/v1/worker/heartbeat", body)
      true
    rescue Error
      false
    end

    # Says that the handlers of these leases have returned. Returns the leases that are revoked.
    def finished(session, leases)
      body = JSON.generate({ session:, namespace:, running: leases, finished: leases })
      _, response = @connection.request("/v1/worker/heartbeat", body)
      Connection.expect_from_node(response, "cancel")
      response["cancel"]
    end

    # Asks for that many jobs beyond the slots of the only queue.
    def prefetch(slots)
      work = { prefetch: [{ queue: @hello[:queues].keys.first, slots: }] }
      body = JSON.generate({ session: id, work:, namespace: })
      @connection.request("/fanfold.v1.Fanfold/SendWork", body)
    end

    private

    # A proxy's 403 can look like a node's, which seldom forbids a worker that it has accepted. The wait
    # ends well before the lease, so that the process has exited when its jobs go to other workers.
    def may_pass?(error) = error.code == "FORBIDDEN" && !id.nil? && Fanfold.now < @renewed + (@lease / 2.0)

    def log_loss
      Fanfold.log("the worker has lost its lease of #{@lease} s after #{(Fanfold.now - @renewed).round} s without " \
                  "a heartbeat, so its jobs may run again. Unless the network was down or the process suspended, " \
                  "a native call has held Ruby's global lock: set --lease above the duration of that call")
    end
  end
  private_constant :Session
end
