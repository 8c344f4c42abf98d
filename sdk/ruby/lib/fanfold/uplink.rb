# frozen_string_literal: true

module Fanfold
  # What a worker has learned about the time that its large requests need. The timeout of a try is
  # short, so that a frozen node holds up no result. But on a slow uplink, every try of a large request
  # would time out. So once such requests have done nothing else for a while, they get more time, for as
  # long as they need it. Such a stall can also mean that requests are being lost. So a try gets only as
  # much time as the stall has lasted.
  class Uplink
    LARGE_REQUEST = 32 << 10
    SLOW_AFTER = 10 # outlasts a failover
    SLOW_AFTER_TIMEOUTS = 8 # a proxy hardly chooses one frozen node so often in a row
    MAX_ALLOWANCE = 120 # a node waits no longer for the body of a request
    QUICK_TRY = 0.25 # ends the allowance
    SLOW_TRY = 2 # renews it
    ALLOWANCE_LASTS = 60
    HEADROOM = 4 # a renewed allowance is at most this many times what the try has needed

    def initialize
      @lock = Mutex.new
      @timeouts = 0 # in a row
      @stalled_since = @stalled_bytes = 0 # of the first of them
      @allowance = 0
      @slow_until = -Float::INFINITY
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

    # Whether a request of that size gets more time.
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
        next if !was_slow && (@timeouts < SLOW_AFTER_TIMEOUTS || age < SLOW_AFTER)

        @allowance = age.clamp(was_slow ? @allowance : 0, MAX_ALLOWANCE)
        @slow_until = Fanfold.now + ALLOWANCE_LASTS
      end
    end

    def note_answer(bytes, began)
      @lock.synchronize do
        took = Fanfold.now - began
        projected = took * [@stalled_bytes / bytes, 1].max # what the stalled request would have taken
        is_fast = projected < (@timeouts >= SLOW_AFTER_TIMEOUTS ? SLOW_TRY : QUICK_TRY)
        # A slow answer says little about much larger requests.
        next if !is_fast && @timeouts.positive? && bytes < @stalled_bytes / 2

        @timeouts = 0
        @slow_until = -Float::INFINITY if is_fast
        renew(projected) if took > SLOW_TRY && began < @slow_until
      end
    end

    def renew(needed)
      @allowance = (HEADROOM * needed).clamp(SLOW_AFTER, @allowance)
      @slow_until = Fanfold.now + ALLOWANCE_LASTS
    end
  end
  private_constant :Uplink
end
