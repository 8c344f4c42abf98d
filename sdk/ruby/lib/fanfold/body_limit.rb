# frozen_string_literal: true

module Fanfold
  # Finds out whether a report is too large for every route to the cluster. One response 413 does not
  # show that, because a proxy's backends can have different limits. A worker's reports share the
  # evidence, so that a limit costs repeated uploads only until it is known.
  class BodyLimit
    CONFIRMATIONS = 12 # rejections of a size or a smaller one, without a pass in between
    RECONFIRMATIONS = 6 # once some size is known to be too large, since each confirmation occupies slots
    QUICK_TRIES = 2 # later ones slow down, because a proxy may block a client that causes many errors
    PAUSE_STEP = 0.5
    MAX_PAUSE = 2
    # An attempt that must end is given this long. It then fails, or its work would be repeated.
    GRACE = 1

    def initialize
      @turn = Mutex.new
      @lock = Monitor.new
      @rejected = [] # the smallest sizes
      @needed = CONFIRMATIONS
    end

    def passed(bytes)
      @lock.synchronize { @needed = CONFIRMATIONS if @rejected.reject! { |size| size <= bytes } }
    end

    # Takes the error 413 of a report, and repeats the block, which uploads the report and returns its
    # error or nil. The result is again an error 413 if the report counts as too large.
    def confirm(attempt, bytes, error, &upload)
      return error if rejections(bytes) >= @needed

      uploads = Thread.new { @turn.synchronize { repeat(bytes, error, upload) } }
      uploads.report_on_exception = false # join raises it
      nil until uploads.join(0.1) || attempt.stopped || attempt.draining?
      uploads.join(GRACE) ? uploads.value : error
    ensure
      uploads&.kill
    end

    private

    def repeat(bytes, error, upload)
      while error&.status == 413 && !confirmed_by?(bytes)
        sleep(((rejections(bytes) - QUICK_TRIES) * PAUSE_STEP).clamp(0, MAX_PAUSE))
        error = upload.call
      end
      error
    end

    # Records a rejection, and returns whether its size now counts as too large.
    def confirmed_by?(bytes)
      @lock.synchronize do
        @rejected = [*@rejected, bytes].min(CONFIRMATIONS)
        @needed = RECONFIRMATIONS if @rejected.size == CONFIRMATIONS
        rejections(bytes) >= @needed
      end
    end

    def rejections(bytes) = @lock.synchronize { @rejected.count { |size| size <= bytes } }
  end
  private_constant :BodyLimit
end
