# frozen_string_literal: true

module Fanfold
  # Decides whether a report is too large for every route to the cluster. One response 413 does not
  # show that, because a proxy's backends can have different limits. But most proxies have one limit.
  # Repeats then only occupy the link and a slot, and a proxy may block a client that causes many errors.
  # So all reports share a few repeats.
  #
  # A request that passes after a report of at most its size was rejected shows that the limits do differ.
  # Up to its size, repeats are then called checks, and continue until so many fail that the limit must
  # have been lowered.
  class BodyLimit
    SHARED_REPEATS = 3
    PERIOD = 60
    WINDOW = 1 # for shared repeats, from a report's first try
    SHARED_CHECKS = 11
    CHECK_WAIT = 5 # for the checks of other reports, which an outage can hold up
    CHECK_WAIT_STEP = 0.01
    MAX_TRIES = 24
    PAUSE = 0.2 # before a report gives up, it waits to see whether others pass

    def initialize
      @lock = Mutex.new
      @smallest_rejected = Float::INFINITY
      @largest_passed = 0 # of the requests that show that the limits differ
      @repeats_left = @checks_running = 0
      @failed_checks = [] # sizes; they start over when a request as large as one of them passes
      @refill_at = -Float::INFINITY
    end

    def passed(bytes)
      @lock.synchronize do
        @largest_passed = [@largest_passed, bytes].max if bytes >= @smallest_rejected
        @failed_checks.clear if @failed_checks.any? { |failed| failed <= bytes }
      end
    end

    # Repeats the block, which uploads a report and returns its error or nil. The result is an error
    # 413 only if the report counts as too large. An earlier error stands for the first try.
    def upload(attempt, bytes, earlier_error)
      began = Fanfold.now
      error = earlier_error || yield
      (1..).each do |tries|
        return error unless error&.status == 413 && await_repeat(attempt, bytes, tries, began)

        is_check = passed?(bytes)
        return error if is_check && !await_check(bytes)

        error = yield
        end_check(bytes, error) if is_check
        @lock.synchronize { @repeats_left = SHARED_REPEATS } unless error # the limits do differ
        return error if is_check && !passed?(bytes)
      end
    end

    private

    # Begins a check, unless those of other reports show first that the limit was lowered.
    def await_check(bytes)
      deadline = Fanfold.now + CHECK_WAIT
      while passed?(bytes)
        @lock.synchronize do
          next if @checks_running + @failed_checks.size >= SHARED_CHECKS && Fanfold.now < deadline

          @checks_running += 1
          return true
        end
        sleep CHECK_WAIT_STEP
      end
      false
    end

    def end_check(bytes, error)
      @lock.synchronize do
        @checks_running -= 1
        @failed_checks << bytes if error&.status == 413
        next if @failed_checks.size < SHARED_CHECKS

        @largest_passed = 0
        @failed_checks.clear
      end
    end

    # Returns whether a report that was rejected this often gets another try.
    def await_repeat(attempt, bytes, tries, began)
      @lock.synchronize { @smallest_rejected = [@smallest_rejected, bytes].min }
      if tries >= MAX_TRIES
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
