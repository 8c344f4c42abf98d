# frozen_string_literal: true

module Fanfold
  # Decides whether a report is too large for every route to the cluster. One response 413 does not
  # show that, because a proxy's backends can have different limits.
  class BodyLimit
    # Most proxies have one limit. So the uploads are few and brief: they occupy the link and a slot,
    # the attempt's timeouts keep running, and a proxy may block a client that causes many errors.
    TRIES = 3
    SECONDS = 1
    TRIES_IF_MIXED = 12 # once a size that was rejected is known to pass
    PAUSE = 0.2 # before giving up, so that the reports under way can show that

    def initialize
      @lock = Mutex.new
      forget
    end

    def passed(bytes) = @lock.synchronize { @largest_passed = [@largest_passed, bytes].max }

    # Repeats the block, which uploads a report and returns its error or nil. The result is an error
    # 413 only if the report counts as too large.
    def upload(attempt, bytes)
      deadline = Fanfold.now + SECONDS
      (1..).each do |tries|
        error = yield
        return error unless error&.status == 413

        @lock.synchronize { @smallest_rejected = [@smallest_rejected, bytes].min }
        next if tries < TRIES && Fanfold.now < deadline

        forget if tries >= TRIES_IF_MIXED
        sleep PAUSE unless mixed?
        return error if tries >= TRIES_IF_MIXED || !mixed? || attempt.stopped
      end
    end

    private

    def mixed? = @lock.synchronize { @largest_passed >= @smallest_rejected }

    def forget
      @lock.synchronize do
        @largest_passed = 0
        @smallest_rejected = Float::INFINITY
      end
    end
  end
  private_constant :BodyLimit
end
