# frozen_string_literal: true

require_relative "helper"

class WorkerTest < FanfoldTest
  def sessions(queue) = client.call("ListWorkers").fetch("workers", []).select { |one| one.to_json.include?(queue) }

  # The shutdown period is longer than the test waits, so only the signal itself can interrupt the job.
  def test_a_continuation_resumes_at_its_cursor_after_quiet_and_after_a_deploy
    flags = ["-r", "#{__dir__}/jobs.rb", "-q", "import,0", "-t", "600", "--lease", "5"]
    Probe::ImportJob.perform_later
    with_process(*flags, err: "worker.log") do |pid|
      eventually { notes == ["from 0"] }
      Process.kill("TTIN", pid)
      eventually { File.read("worker.log").include?("jobs.rb") }
      Process.kill("TSTP", pid)
      eventually { notes.size == 2 && sessions("import").all? { |one| one["draining"] } }
      client.call("StartJob", id: notes.last.split.last)
      work(*flags) { notes.size == 3 }
      assert_match "resumes as", notes[3]
      assert_nil Process.wait(pid, Process::WNOHANG | Process::WUNTRACED)
    end
    assert_equal ["from 0", "from 1"], notes.grep(/from/)
  end

  def test_a_canceled_job_does_not_continue_after_a_deploy
    attempt = Fanfold::Attempt.new({}, "1", -> { true })
    assert_predicate attempt, :draining?
    attempt.stop(:canceled)
    refute_predicate attempt, :draining?
    refute_predicate ActiveJob::Base.queue_adapter, :stopping?
  end

  def test_an_unread_configuration_and_a_lost_lease_are_logged
    FileUtils.mkdir_p("other/config")
    File.write("other/config/sidekiq.yml", "")
    File.write("other/config/environment.rb", 'require "fanfold"; Fanfold.client = Fanfold::Client.new(namespace: "x")')
    Fanfold.client = Fanfold::Client.new(namespace: "x")
    with_process("-r", "other", "--lease", "1", err: "worker.log") do |pid|
      exhaust(client.submit("active_job", {}, attempts: 1))
      Process.kill("STOP", pid)
      eventually { sessions("default").empty? }
      Process.kill("CONT", pid)
      eventually { File.read("worker.log").match?(/sidekiq.yml is not read.*lost its lease of 1.0 s.*--lease/m) }
    end
  end

  def test_a_result_that_cannot_be_serialized_or_delivered_does_not_repeat_the_work
    use_own_namespace
    runs = []
    results = [-> { Float::NAN }, -> { raise Fanfold::Permanent, "x" * 9000 },
               -> { raise Fanfold::Permanent, "blocked" }, -> { "late" }]
    rejected = []
    polls = [404, 502, 200, nil, [403, "FORBIDDEN"]]
    # An empty request follows each rejection. In the end, one passes in a long series of rejections.
    reports = [502, 404, [401, "UNAUTHENTICATED"], nil, 403, [403, "FORBIDDEN"], nil, *([403] * 3)]
    reject = lambda do |body|
      next rejected.push(413).last if body.size > 9000
      next rejected.push(403).last if body.include?("blocked")
      next polls.shift if body.include?("waitMs")

      reports.shift if runs.last == 3 && body.include?("reports")
    end
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(n, _) { results[runs.push(n).last].call } }, via:) do
        assert_match "cannot be serialized", exhaust(client.submit("t", 0)).message
        assert_match "HTTP 413", exhaust(client.submit("t", 1)).message
        assert_match "the report was rejected", exhaust(client.submit("t", 2)).message
        assert_equal "late", client.result(client.submit("t", 3))
      end
    end
    assert_equal [0, 1, 2, 3], runs
    assert_equal 5, rejected.count(413) # a proxy may block a client that causes many more
    assert_equal 6, rejected.count(403)
    assert_equal 2, @log.string.scan("counts as failed").size
    assert_equal 1, @log.string.scan(/outcome of job \w{26} is not reported yet/).size
  end

  def test_a_report_that_never_arrives_is_held_until_its_job_is_canceled_and_delays_no_other
    use_own_namespace
    replaced = false
    reject = lambda do |body|
      replaced ||= body.include?("was rejected")
      200 if body.include?("swallowed")
    end
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(text, _) { text } }, via:) do
        id = client.submit("t", "swallowed")
        eventually { @log.string.include?("not reported yet") }
        assert_equal "next", client.result(client.submit("t", "next"))
        refute replaced
        client.cancel(id)
        eventually { replaced }
      end
    end
    refute_match "counts as failed", @log.string
  end

  # Many retries at once would keep a proxy's rate limit exceeded.
  def test_reports_stay_together_during_an_outage
    use_own_namespace
    ids = client.submit_all(Array.new(3) { ["t", 0] })
    seen = []
    reject = lambda do |body|
      next unless body.include?('"reports"')

      seen << body if body.include?("result") && seen.size < 5
      404 if seen.size < 5
    end
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(*) { 1 } }, via:) { ids.each { |id| client.result(id) } }
    end
    assert_equal [seen.first], seen.uniq
  end

  def test_a_result_passes_a_proxy_that_takes_turns_with_bad_backends
    use_own_namespace
    split = [404, nil, 404]
    answers = []
    behind_proxy(->(body) { answers.shift if body.include?('"reports"') }) do |via|
      with_worker({ "t" => ->(*) { 1 } }, via:) do
        [[404, nil, 404, 404] * 1000, split + ([403, nil] * 1000), [403, nil, 403] * 1000].each do |turns|
          answers = turns
          assert_equal 1, client.result(client.submit("t"))
        end
      end
    end
  end

  def test_a_result_passes_backends_with_different_body_limits
    use_own_namespace
    turns = [413, nil] + ([*[413] * 8, nil] * 10)
    behind_proxy(->(body) { turns.shift if body.size > 9000 }) do |via|
      with_worker({ "t" => ->(size, _) { "x" * size } }, via:) do
        [9200, 9100, 9000].each { |size| assert_equal size, client.result(client.submit("t", size)).size }
      end
    end
  end

  def test_a_report_that_always_gets_a_500_delays_no_other
    use_own_namespace
    tries = 0
    behind_proxy(->(body) { [500, "no code"] if body.include?("stuck") && (tries += 1) < 20 }) do |via|
      with_worker({ "t" => ->(text, _) { text } }, via:) do
        client.submit("t", "stuck")
        eventually { tries.positive? }
        assert_equal "next", client.result(client.submit("t", "next"))
        assert_operator tries, :<, 20
        tries = 20
      end
    end
  end

  # A rate limit that counts denied requests would otherwise stay exceeded until the lease has ended.
  # A slow machine only sends fewer requests.
  def test_polls_and_reports_slow_down_in_a_long_outage
    use_own_namespace
    client.submit("t")
    began = nil
    polls = late_reports = 0
    reject = lambda do |body|
      began ||= Fanfold.now if body.include?("result")
      next if !began || Fanfold.now > began + 7

      polls += 1 if body.include?("waitMs")
      late_reports += 1 if body.include?("result") && Fanfold.now > began + 4
      [503, "NO_LEADER"]
    end
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(*) { 1 } }, via:) { eventually { began && Fanfold.now > began + 7 } }
    end
    assert_operator late_reports, :<=, 4
    assert_operator polls, :<=, 23
  end

  def test_a_revoked_token_ends_the_worker_at_once
    use_own_namespace
    polls = 0
    behind_proxy(->(body) { [401, "UNAUTHENTICATED"] if body.include?("waitMs") && (polls += 1) > 1 }) do |via|
      assert_raises(Fanfold::Error) { via.worker({ "t" => ->(*) {} }, lease: 2).run }
    end
    assert_equal 2, polls
  end

  # The cluster tells the worker to stop an attempt at its timeout, but still accepts a result.
  def test_a_result_outlasts_an_outage_beyond_its_timeout
    use_own_namespace
    runs = 0
    polls = 0
    reject = lambda do |body|
      polls += 1 if body.match?(/"running":\["/)
      404 if body.include?("reports") && polls < 4
    end
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(*) { runs += 1 } }, via:) do
        assert_equal 1, client.result(client.submit("t", timeout: 0.5))
      end
    end
  end

  # The proxy holds the third request for each report until the other reports have got that far.
  def test_rejected_reports_are_confirmed_side_by_side
    use_own_namespace
    tries = Hash.new(0)
    reject = lambda do |body|
      names = body.scan(/blocked\d/)
      tries[names.first] += 1 if names.one?
      eventually { tries.size == 3 && tries.values.min >= 3 } if names.one? && tries[names.first] >= 3
      403 if names.any?
    end
    ids = client.submit_all(Array.new(3) { |n| ["t", "blocked#{n}"] })
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(text, _) { text } }, via:) do
        ids.each { |id| assert_match "HTTP 403", exhaust(id).message }
      end
    end
    refute_match "not reported yet", @log.string # as it would be after a request has timed out
  end

  def test_an_attempt_counts_as_failed_only_if_a_node_has_accepted_that
    use_own_namespace
    answers = [[403, "FORBIDDEN"], [409, "STALE"]]
    reject = lambda do |body|
      next 403 if body.include?("blocked") && answers.any?

      answers.shift if body.include?("was rejected")
    end
    runs = 0
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(*) { (runs += 1) == 1 ? "blocked" : answers.size } }, via:) do
        assert_equal 0, client.result(client.submit("t"))
      end
    end
    refute_match "counts as failed", @log.string
  end

  def test_a_shutdown_names_the_jobs_that_it_could_not_report
    use_own_namespace
    id = client.submit("t")
    behind_proxy(->(body) { 404 if body.include?("result") }) do |via|
      worker = via.worker({ "t" => ->(*) { 1 } }, lease: 5, drain: 0.1)
      thread = Thread.new { worker.run }
      eventually { @log.string.include?("not reported yet") }
      worker.stop
      thread.join
    end
    assert_match(/stops with 1 unreported jobs.*#{id}/, @log.string)
  end

  def test_the_error_of_a_background_thread_is_raised_by_run_and_not_in_the_main_thread
    use_own_namespace
    client.submit("t")
    Fanfold.logger = Object.new # it cannot log the handler's failure
    worker = client.worker({ "t" => ->(*) { raise IOError } }, lease: 5)
    capture_io { assert Thread.new { assert_raises(NoMethodError) { worker.run } }.join(90) }
  end
end
