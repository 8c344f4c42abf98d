# frozen_string_literal: true

module Fanfold
  # Lets threads that submit at the same moment share a request, which costs several times as much
  # CPU time as a job in it. No job waits for a timer or for an earlier request, and there is no
  # background thread: whichever caller first takes a batch's lock sends it. Ruby releases that lock
  # even if the caller is killed, so the others are never stranded.
  class Batcher
    MAX_JOBS = 32

    # Once it is closed, its jobs do not change, and may have been sent.
    Batch = Struct.new(:pid, :lock, :jobs, :closed, :results, :error)

    # The block sends one request, and returns the results of its jobs. It gets a proc that returns
    # those jobs, and calls it once it is connected. Until then, a caller can withdraw its job.
    def initialize(&post)
      @post = post
      @lock = Mutex.new # guards what follows, and the jobs of an open batch
      @open = nil
      @callers = 0
    end

    # Makes one try, and returns the job's result. The job must be safe to repeat.
    def submit(job)
      batch = nil
      @lock.synchronize do
        batch = open_batch
        @callers += 1
        batch.jobs << job
      end
      batch.lock.synchronize { send_batch(batch) unless batch.closed }
      result_of(batch, job)
    ensure
      leave(batch, job) if batch
    end

    private

    def open_batch
      inherited = @open&.pid != Process.pid # the parent process sends its own jobs
      @callers = 0 if inherited
      @open = Batch.new(Process.pid, Mutex.new, []) if inherited || @open.closed || @open.jobs.size >= MAX_JOBS
      @open
    end

    def send_batch(batch)
      gather(batch)
      batch.results = @post.call(-> { close(batch) })
    rescue Error, JSON::JSONError, EncodingError => e
      batch.error = e
      close(batch)
    end

    def close(batch)
      @lock.synchronize { batch.closed = true }
      batch.jobs
    end

    # Threads whose results arrived together tend to submit again together, so let them run. A lone
    # caller does not yield, because a thread that is computing would keep it waiting.
    def gather(batch)
      while batch.jobs.size < @callers
        size = batch.jobs.size
        Thread.pass
        break if batch.jobs.size == size
      end
    end

    def result_of(batch, job)
      return batch.results[batch.jobs.index { |other| other.equal?(job) }] if batch.results
      return repeat(job) unless batch.error

      transient = batch.error.is_a?(Error) && batch.error.transient?
      raise batch.error.dup if transient || batch.jobs.one?

      send_alone(job) # another job may have caused the error
    end

    # The thread that sent the job was interrupted, which must not use up this caller's last try.
    def repeat(job)
      result = send_alone(job)
      result["error"] ? raise(Error.new(*result["error"].values_at("code", "message"))) : result
    rescue Error => e
      raise Error.new("OUTCOME_UNKNOWN", "the thread that sent the job was interrupted, and then: #{e.message}")
    end

    def send_alone(job) = @post.call(-> { [job] }).first

    # The job of a caller that was interrupted must not leave with a later one.
    def leave(batch, job)
      @lock.synchronize do
        @callers -= 1
        batch.jobs.delete_if { |other| other.equal?(job) } unless batch.closed
      end
    end
  end
  private_constant :Batcher
end
