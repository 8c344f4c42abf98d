# frozen_string_literal: true

module Fanfold
  # What a worker has learned about the time that its large requests need. The timeout of a try is
  # short, so that a frozen node holds up no result. But on a slow uplink, every try of a large request
  # would time out. So once such requests have done nothing else for a while, they get more time, for as
  # long as they need it.
  #
  # Such a stall can also mean that requests are being lost. A long try would then miss the route's
  # recovery, and its job could time out and run again. So only a probe can grant that time: a padded
  # request that changes nothing must get a late answer.
  class Uplink
    LARGE_REQUEST = 32 << 10
    SLOW_AFTER = 10 # outlasts a failover
    SLOW_AFTER_TIMEOUTS = 8 # a proxy hardly chooses one frozen node so often in a row
    MAX_ALLOWANCE = 120 # a node waits no longer for the body of a request
    QUICK_TRY = 0.25 # ends the allowance
    SLOW_TRY = 2 # renews it
    ALLOWANCE_LASTS = 60
    HEADROOM = 4 # an allowance is this many times what a request has needed
    SLOW_PROBE = 1 # longer than the round trips to a distant node
    PROBE_TIMEOUT = 60
    PROBE_PAUSE = 10
    PROBE_SIZES = [LARGE_REQUEST, 256 << 10].freeze # the first passes a full link soon, the second is that of a chunk
    WHITESPACE = " \t\r\n".bytes.freeze

    # The block sends a probe with the given padding and timeout, and raises Error unless it is answered.
    def initialize(&send_probe)
      @send_probe = send_probe
      @lock = Mutex.new
      @timeouts = 0 # in a row
      @stalled_since = @stalled_bytes = 0 # of the first of them
      @allowance = 0 # unless a probe has granted it
      @slow_until = @next_probe = -Float::INFINITY
    end

    # Yields the seconds to add to the timeout of a try.
    def measure(bytes)
      return yield(0) if bytes < LARGE_REQUEST

      began = Fanfold.now
      begin
        yield(began > @slow_until ? 0 : @allowance).tap { note_answer(bytes, began) }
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
        start_probe if stalled? && @allowance.zero? && Fanfold.now >= @next_probe
      end
    end

    def stalled? = @timeouts >= SLOW_AFTER_TIMEOUTS

    def start_probe
      @next_probe = Fanfold.now + PROBE_TIMEOUT
      Thread.new do
        bytes, took = probe
        @lock.synchronize do
          # Meanwhile, the stall may have ended, or a node may have turned out to be its cause.
          allow(project(bytes, took), MAX_ALLOWANCE) if took && stalled?
          @next_probe = Fanfold.now + PROBE_PAUSE
        end
      end
    end

    # Returns the size and the duration of a probe that was answered late, or nil.
    def probe
      PROBE_SIZES.each do |bytes|
        # A tunnel would compress spaces.
        padding = Random.urandom(bytes).bytes.map { |byte| WHITESPACE[byte % WHITESPACE.size] }.pack("C*")
        began = Fanfold.now
        @send_probe.call(padding, PROBE_TIMEOUT)
        took = Fanfold.now - began
        return [bytes, took] if took >= SLOW_PROBE
      end
      nil
    rescue Error
      nil
    end

    def note_answer(bytes, began)
      @lock.synchronize do
        took = Fanfold.now - began
        projected = project(bytes, took)
        is_fast = projected < (stalled? ? SLOW_TRY : QUICK_TRY)
        # A slow answer says little about much larger requests.
        next if !is_fast && @timeouts.positive? && bytes < @stalled_bytes / 2

        @timeouts = 0
        @slow_until = -Float::INFINITY if is_fast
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
