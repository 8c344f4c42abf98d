# frozen_string_literal: true

require_relative "helper"

class BatcherTest < FanfoldTest
  def setup
    super
    @requests = []
  end

  # Returns a batcher whose first sender waits for @gate while it connects. The block runs for each
  # request.
  def gated_batcher
    gate = @gate = Queue.new
    Fanfold.const_get(:Batcher).new do |close|
      gate.pop
      jobs = close.call
      @requests << jobs.dup
      yield jobs if block_given?
      jobs.map(&:upcase)
    end
  end

  # Returns a thread for each job, once all are in one batch. A thread's value is its result or error.
  def join_batch(batcher, *jobs)
    jobs.map do |job|
      thread = Thread.new do
        batcher.submit(job)
      rescue StandardError => e
        e
      end
      eventually { thread.stop? }
      thread
    end
  end

  def outcomes(threads)
    @gate.close
    Timeout.timeout(90) { threads.map(&:value) }
  end

  def test_each_caller_of_a_shared_request_gets_its_own_result
    assert_equal %w[A B C], outcomes(join_batch(gated_batcher, "a", "b", "c"))
    assert_equal [%w[a b c]], @requests
  end

  def test_a_bad_job_fails_only_its_own_caller
    [Fanfold::Error.new("INVALID", "bad"), JSON::GeneratorError.new("bad")].each do |error|
      batcher = gated_batcher { |jobs| raise error if jobs.include?("bad") }
      assert_equal ["A", error, "C"], outcomes(join_batch(batcher, "a", "bad", "c"))
    end
  end

  def test_an_unknown_outcome_reaches_every_caller
    batcher = gated_batcher { raise Fanfold::Error.new("OUTCOME_UNKNOWN", "lost") }
    assert_equal %w[OUTCOME_UNKNOWN OUTCOME_UNKNOWN], outcomes(join_batch(batcher, "a", "b")).map(&:code)
    assert_equal [%w[a b]], @requests
  end

  def test_a_sender_that_is_killed_in_flight_leaves_the_others_a_try
    batcher = gated_batcher do |jobs|
      Thread.current.kill if jobs.include?("a")
      raise Fanfold::Error.new("UNAVAILABLE", "refused") if jobs == %w[c]
    end
    _, repeated, failed = outcomes(join_batch(batcher, "a", "b", "c"))
    assert_equal %w[B OUTCOME_UNKNOWN], [repeated, failed.code]
  end

  def test_the_job_of_a_caller_that_is_killed_while_another_connects_is_not_sent
    sender, other = join_batch(gated_batcher, "a", "b")
    other.kill.join
    assert_equal %w[A], outcomes([sender])
    assert_equal [%w[a]], @requests
  end

  def test_the_job_of_a_caller_that_is_killed_before_the_request_is_not_sent
    sender, other = join_batch(gated_batcher, "a", "b")
    sender.kill.join
    assert_equal %w[B], outcomes([other])
    assert_equal [%w[b]], @requests
  end

  def test_a_forked_process_does_not_send_the_jobs_of_its_parent
    batcher = gated_batcher
    threads = join_batch(batcher, "a")
    pid = fork do
      @gate.close
      batcher.submit("b")
    ensure
      exit!(@requests == [%w[b]])
    end
    assert_predicate Process.wait2(pid).last, :success?
    assert_equal %w[A], outcomes(threads)
  end

  def test_threads_get_the_ids_of_their_own_jobs
    use_own_namespace
    wanted = Array.new(5) { Array.new(20) { Fanfold.const_get(:Messages).new_id } }
    threads = wanted.map { |ids| Thread.new { ids.map { |id| client.submit("t", 1, id:) } } }
    assert_equal wanted, threads.map(&:value)
  end

  # Reports whether the block's submission goes through the batcher, some seconds after a response.
  def shared?(idle: 0, &submit)
    shared = false
    client.submit("t", 1)
    answer = ->(_) { { "id" => "1" }.tap { shared = true } }
    client.instance_variable_get(:@connection).instance_variable_set(:@answered, 0)
    client.instance_variable_get(:@batcher).stub(:submit, answer) { Fanfold.stub(:now, idle, &submit) }
    shared
  end

  def submit_in_thread(input, **options) = Thread.new { client.submit("t", input, **options) }.join

  def test_only_small_repeatable_jobs_of_a_busy_client_share_a_request
    use_own_namespace
    assert(shared? { submit_in_thread(1) })
    refute(shared? { submit_in_thread("x" * 20_000) })
    refute(shared? { submit_in_thread(1, unique: "k") })
    refute(shared?(idle: 2) { submit_in_thread(1) })
    refute(shared? { client.submit("t", 1) }, "a trap could suspend the main thread")
  end

  def test_a_thread_that_must_connect_sends_alone
    use_own_namespace
    idle = client.instance_variable_get(:@connection).instance_variable_get(:@idle)
    refute(shared? { idle.each(&:finish).clear && submit_in_thread(1) })
  end

  def test_traced_jobs_are_sent_alone
    use_own_namespace
    tracer = Module.new { def request(...) = super(...).itself }
    Net::HTTP.prepend(tracer)
    refute(shared? { submit_in_thread(1) })
  ensure
    tracer.remove_method(:request)
  end
end
