# frozen_string_literal: true

module Fanfold
  # Decides whether a report is too large for every route to the cluster. One response 413 does not
  # show that, because a proxy's backends can have different limits. But most proxies have one limit.
  # Repeats then only occupy the link and a slot, and a proxy may block a client that causes many errors.
  # So all reports share a few repeats, unless their size has passed before.
  class BodyLimit
    SHARED_REPEATS = 3
    PERIOD = 60
    WINDOW = 1 # for shared repeats, from a report's first try
    TRIES_OF_KNOWN_SIZE = 12
    PAUSE = 0.2 # before a report gives up, it waits to see whether others pass

    def initialize
      @lock = Mutex.new
      @largest_passed = @repeats_left = 0
      @refill_at = -Float::INFINITY
    end

    def passed(bytes) = @lock.synchronize { @largest_passed = [@largest_passed, bytes].max }

    # Repeats the block, which uploads a report and returns its error or nil. The result is an error
    # 413 only if the report counts as too large. An earlier error stands for the first try.
    def upload(attempt, bytes, earlier_error)
      began = Fanfold.now
      (1..).each do |tries|
        error = tries == 1 && earlier_error ? earlier_error : yield
        @lock.synchronize { @repeats_left = SHARED_REPEATS } if !error && tries > 1 # the limits do differ
        return error unless error&.status == 413 && await_repeat(attempt, bytes, tries, began)
      end
    end

    private

    # Returns whether a report that was rejected this often gets another try.
    def await_repeat(attempt, bytes, tries, began)
      if tries >= TRIES_OF_KNOWN_SIZE
        @lock.synchronize { @largest_passed = 0 } # the limit has been lowered
        return false
      end
      quick = Fanfold.now - began < WINDOW
      return quick || !attempt.stopped if passed?(bytes)
      return true if quick && take_repeat

      sleep PAUSE
      passed?(bytes) || (quick && take_repeat)
    end

    def passed?(bytes) = @lock.synchronize { bytes <= @largest_passed }

    def take_repeat
      @lock.synchronize do
        if Fanfold.now > @refill_at
          @repeats_left = SHARED_REPEATS
          @refill_at = Fanfold.now + PERIOD
        end
        @repeats_left -= 1
        @repeats_left >= 0
      end
    end
  end
  private_constant :BodyLimit
end
