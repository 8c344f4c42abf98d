# frozen_string_literal: true

module Fanfold
  # What a worker has learned about the time that its large requests need. The timeout of a try is
  # short, so that a frozen node holds up no result. But on a slow uplink, every try of a large request
  # would time out. So once such requests have done nothing else for a while, they get more time, for as
  # long as they need it.
  #
  # Such a stall can also mean that requests are being lost. A long try would then miss the route's
  # recovery, and its job could time out and run again. So only a probe can grant that time: a padded
  # request that changes nothing must get a late answer. A long try is abandoned if a probe or another
  # try shows that it should have passed.
  class Uplink
    LARGE_REQUEST = 32 << 10
    SLOW_AFTER = 10 # outlasts a failover
    SLOW_AFTER_TIMEOUTS = 8 # a proxy hardly chooses one frozen node so often in a row
    MAX_ALLOWANCE = 120 # a node waits no longer for the body of a request
    SLOW_TRY = 2 # a quicker try ends the allowance, and a slower one renews it
    ALLOWANCE_LASTS = 60
    HEADROOM = 4 # an allowance is this many times what a request has needed
    SLOW_PROBE = 3 # longer than the round trips of a new connection to a distant node
    PROBE_TIMEOUT = 60
    PROBE_PAUSE = 5
    PROBE_TICK = 0.25 # at which a long try checks whether a probe is due, and whether it is lost
    LOST_AFTER = 2 # times what the try needs at the speed of a probe
    # The first size passes a full link soon, and the last is below the usual body limit.
    PROBE_SIZES = [LARGE_REQUEST, 128 << 10, 512 << 10].freeze
    QUICK_PROBE = 1 # its time may be all round trips, so a larger probe tells more
    PROBE_SCALE = 8 # a probe can stand for a request that is this many times as large
    WHITESPACE = " \t\r\n".bytes.freeze

    Probe = Struct.new(:began, :took, :bytes)

    def self.usual_timeout(bytes) = 3 + (bytes / 1e6)

    # The block sends a probe with the given padding and timeout, and raises Error unless it is answered.
    def initialize(&send_probe)
      @send_probe = send_probe
      @lock = Mutex.new
      @timeouts = 0 # in a row
      @stalled_since = @stalled_bytes = 0 # of the first of them
      @allowance = 0 # unless a probe has granted it
      @slow_until = @next_probe = @probe_sent = @allowance_ended = -Float::INFINITY
      @latest_probe = Probe.new(-Float::INFINITY, 0, LARGE_REQUEST) # that was answered
    end

    # Yields the seconds to add to the timeout of a try.
    def measure(bytes)
      return yield(0) if bytes < LARGE_REQUEST

      began = Fanfold.now
      wait = began > @slow_until ? 0 : @allowance
      begin
        response = wait.zero? ? yield(0) : probing(bytes, began) { yield(wait) }
        response.tap { note_answer(bytes, began) }
      rescue Error => e
        e.cause.is_a?(Timeout::Error) ? note_timeout(bytes, began) : note_answer(bytes, began)
        raise
      end
    end

    # Whether a request of that size currently stalls or needs more time.
    def slow?(bytes) = bytes >= LARGE_REQUEST && Fanfold.now < @slow_until

    # Learns of any request's timeout. If a small one times out, a node is to blame, and not the link.
    def timed_out(bytes)
      @lock.synchronize { @timeouts = 0 } if bytes < LARGE_REQUEST
    end

    private

    def note_timeout(bytes, began)
      @lock.synchronize do
        if @timeouts.zero?
          @stalled_since = began
          @stalled_bytes = bytes
        end
        @timeouts += 1
        age = Fanfold.now - @stalled_since
        was_slow = began < @slow_until
        @allowance = was_slow && @allowance.positive? ? age.clamp(@allowance, MAX_ALLOWANCE) : 0
        @slow_until = Fanfold.now + ALLOWANCE_LASTS if was_slow || (stalled? && age >= SLOW_AFTER)
        start_stall_probes if stalled? && @allowance.zero? && Fanfold.now >= @next_probe
      end
    end

    def stalled? = @timeouts >= SLOW_AFTER_TIMEOUTS

    def start_stall_probes
      @next_probe = Fanfold.now + PROBE_TIMEOUT
      Thread.new do
        needed = probe_stall
        @lock.synchronize do
          # Meanwhile, the stall may have ended, or a node may have turned out to be its cause.
          allow(needed, MAX_ALLOWANCE) if needed && stalled?
          @next_probe = Fanfold.now + PROBE_PAUSE
        end
      end
    end

    # Sends ever larger probes, until one is late or as large as the stalled request. After a late one, it
    # returns the time that the stalled request needs.
    def probe_stall
      PROBE_SIZES.map { |bytes| [bytes, @stalled_bytes].min }.uniq.each do |bytes|
        took = probe(bytes)
        return nil unless took
        return project(bytes, took) if took >= SLOW_PROBE
      end
      nil
    end

    # Makes a long try, and probes the link meanwhile. The try has a thread, so that it can be abandoned.
    def probing(bytes, began)
      try = Thread.new do
        Thread.current.report_on_exception = false # join raises it
        yield
      end
      watch(try, bytes, began)
      try.value
    ensure
      try&.kill
    end

    def watch(try, bytes, began)
      deadline = Float::INFINITY
      until try.join(PROBE_TICK)
        deadline = [deadline, deadline_of(bytes, began)].min
        @lock.synchronize { end_allowance } if Fanfold.now >= [deadline, began + Uplink.usual_timeout(bytes)].max
        raise Error.new("OUTCOME_UNKNOWN", "no response, but another request passed") if @allowance_ended > began

        Thread.new { probe_beside_try(bytes) } if take_probe_turn # a probe can be lost with the try
      end
    end

    # Returns when a try ends unless it is lost. Only a probe that began after the try can tell.
    def deadline_of(bytes, try_began)
      probe = @latest_probe
      probe.began > try_began ? probe.began + (LOST_AFTER * probe.took * bytes / probe.bytes) : Float::INFINITY
    end

    # Slow probes must not pile up.
    def take_probe_turn
      @lock.synchronize { @probe_sent = Fanfold.now if Fanfold.now >= @probe_sent + @latest_probe.took + PROBE_PAUSE }
    end

    def probe_beside_try(try_bytes)
      PROBE_SIZES.each do |bytes|
        took = probe(bytes)
        break if took.nil? || took >= QUICK_PROBE || bytes * PROBE_SCALE >= try_bytes
      end
    end

    def end_allowance
      @slow_until = -Float::INFINITY
      @allowance_ended = Fanfold.now
    end

    # Returns the duration of one probe, or nil if no node has answered it.
    def probe(bytes)
      # A tunnel would compress spaces.
      padding = Random.urandom(bytes).bytes.map { |byte| WHITESPACE[byte % WHITESPACE.size] }.pack("C*")
      began = Fanfold.now
      @send_probe.call(padding, PROBE_TIMEOUT)
      took = Fanfold.now - began
      @lock.synchronize { @latest_probe = Probe.new(began, took, bytes) if began >= @latest_probe.began }
      took
    rescue Error
      nil
    end

    def note_answer(bytes, began)
      @lock.synchronize do
        took = Fanfold.now - began
        projected = project(bytes, took)
        is_fast = projected < SLOW_TRY
        # A slow answer says little about much larger requests.
        next if !is_fast && @timeouts.positive? && bytes < @stalled_bytes / 2

        @timeouts = 0
        end_allowance if is_fast
        allow(projected, @allowance) if took > SLOW_TRY && began < @slow_until
      end
    end

    # Returns what the stalled request would have taken at the speed of another one.
    def project(bytes, took) = took * [@stalled_bytes / bytes, 1].max

    def allow(needed, most)
      @allowance = (HEADROOM * needed).clamp(SLOW_AFTER..).clamp(..most)
      @slow_until = Fanfold.now + ALLOWANCE_LASTS
    end
  end
  private_constant :Uplink
end
