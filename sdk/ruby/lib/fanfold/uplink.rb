# frozen_string_literal: true

module Fanfold
  # What a worker has learned about the time that its large requests need. The timeout of a try is
  # short, so that a frozen node holds up no result. But on a slow uplink, every try of a large request
  # would time out. So once such requests have done nothing else for a while, they get more time, for as
  # long as they need it. Such a stall can also mean that requests are being lost. So that time starts
  # short, and doubles with each try.
  class Uplink
    LARGE_REQUEST = 32 << 10
    SLOW_AFTER = 10 # outlasts a failover
    SLOW_AFTER_TIMEOUTS = 8 # a proxy hardly chooses one frozen node so often in a row
    # The kernel goes on sending what an abandoned try has written, so few tries may be that short.
    MIN_ALLOWANCE = 10
    MAX_ALLOWANCE = 120 # a node waits no longer for the body of a request
    QUICK_TRY = 0.25 # ends the allowance
    SLOW_TRY = 2 # renews it
    ALLOWANCE_LASTS = 60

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
        yield(began > @slow_until ? 0 : next_allowance).tap { note_answer(bytes, began) }
      rescue Error => e
        e.cause.is_a?(Timeout::Error) ? note_timeout(bytes, began) : note_answer(bytes, began)
        raise
      end
    end

    # Learns of any request's timeout. If a small one times out, a node is to blame, and not the link.
    def timed_out(bytes)
      @lock.synchronize { @timeouts = 0 } if bytes < LARGE_REQUEST
    end

    private

    def next_allowance
      @lock.synchronize do
        @allowance *= 2 if @timeouts.positive?
        @allowance = @allowance.clamp(MIN_ALLOWANCE, MAX_ALLOWANCE)
      end
    end

    def note_timeout(bytes, began)
      @lock.synchronize do
        if @timeouts.zero?
          @stalled_since = began
          @stalled_bytes = bytes
          @allowance = 0 if began > @slow_until
        end
        @timeouts += 1
        next if @timeouts < SLOW_AFTER_TIMEOUTS || Fanfold.now - @stalled_since < SLOW_AFTER

        @slow_until = Fanfold.now + ALLOWANCE_LASTS
      end
    end

    def note_answer(bytes, began)
      @lock.synchronize do
        next if @timeouts.positive? && bytes < @stalled_bytes / 2 # it says little about much larger requests

        took = Fanfold.now - began
        were_lost = @timeouts >= SLOW_AFTER_TIMEOUTS && took < SLOW_TRY
        @timeouts = 0
        @slow_until = -Float::INFINITY if were_lost || took < QUICK_TRY
        @slow_until = Fanfold.now + ALLOWANCE_LASTS if took > SLOW_TRY && began < @slow_until
      end
    end
  end
  private_constant :Uplink
end
