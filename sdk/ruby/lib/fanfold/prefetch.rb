# frozen_string_literal: true

module Fanfold
  # Decides how many jobs to fetch beyond a worker's threads. A thread would otherwise be idle for
  # two round trips after each short job.
  class Prefetch
    JOBS = 100
    SHORT = 0.005 # the longest mean duration, in seconds
    SAMPLE = 32 # fewer jobs between two decisions do not need it
    PAUSE = 10

    def initialize
      @lock = Mutex.new
      @count = @seconds = @paused_until = 0
    end

    def measure
      began = Fanfold.now
      yield
    ensure
      @lock.synchronize do
        @count += 1
        @seconds += Fanfold.now - began
      end
    end

    # Stops prefetching for a while, because jobs have waited behind slow ones.
    def pause = @paused_until = Fanfold.now + PAUSE

    def wanted
      @lock.synchronize do
        short = @count >= SAMPLE && @seconds < SHORT * @count && Fanfold.now > @paused_until
        @count = @seconds = 0
        short ? JOBS : 0
      end
    end
  end
  private_constant :Prefetch
end
