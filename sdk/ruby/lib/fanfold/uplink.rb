# frozen_string_literal: true

module Fanfold
  # What a worker has learned about the time that its large requests need. The timeout of a try is
  # short, so that a frozen node holds up no result. But on a slow uplink, every try of a large request
  # would time out. So once such requests have done nothing else for a while, they get more time, for as
  # long as they need it.
  class Uplink
    LARGE_REQUEST = 32 << 10
    SLOW_AFTER = 10 # outlasts a failover
    SLOW_AFTER_TIMEOUTS = 8 # a proxy hardly chooses one frozen node so often in a row
    # The kernel goes on sending what an abandoned try has written, so each one delays the next.
    ALLOWANCE_STEP = 10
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
        yield(began > @slow_until ? 0 : @allowance).tap { note_answer(bytes, began) }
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

    def note_timeout(bytes, began)
      @lock.synchronize do
        if @timeouts.zero?
          @stalled_since = began
          @stalled_bytes = bytes
        end
        @timeouts += 1
        next if @timeouts < SLOW_AFTER_TIMEOUTS || Fanfold.now - @stalled_since < SLOW_AFTER

        @allowance = [@timeouts * ALLOWANCE_STEP, MAX_ALLOWANCE].min
        @slow_until = Fanfold.now + ALLOWANCE_LASTS
      end
    end

    def note_answer(bytes, began)
      @lock.synchronize do
        next if @timeouts.positive? && bytes < @stalled_bytes / 2 # it says little about much larger requests

        @timeouts = 0
        took = Fanfold.now - began
        @slow_until = -Float::INFINITY if took < QUICK_TRY
        @slow_until = Fanfold.now + ALLOWANCE_LASTS if took > SLOW_TRY && began < @slow_until
      end
    end
  end
  private_constant :Uplink
end
