# frozen_string_literal: true

require_relative "helper"

class RailsTest < FanfoldTest
  def test_the_example_of_the_guide
    2.times { load "enqueue.rb" }
    2.times { client.call("TriggerSchedule", name: "probe") }
    work("-q", "mail,3", "-q", "other") { client.call("ListJobs", state: "RUNNING", queue: "mail")["jobs"].nil? }
    assert_equal %w[ann bob probe probe], Dir["sent/*"].map { |file| File.read(file)[/\w+/] }.sort
  end

  def test_strict_queues_priorities_bulk_and_delays
    Probe::NoteJob.set(queue: "low").perform_later("low", suffix: :"!")
    jobs = %w[a b].map { |text| Probe::NoteJob.new(text) }
    assert_equal 2, ActiveJob::Base.queue_adapter.enqueue_all(jobs)
    assert_equal "Probe.NoteJob", client.call("GetJob", id: jobs.last.provider_job_id).dig("job", "workflow")
    Probe::NoteJob.set(priority: 0, wait_until: 1.hour.ago).perform_later("urgent")
    Probe::NoteJob.set(wait: 1.hour).perform_later("later")
    Process.wait(fork { exit!(Probe::NoteJob.perform_later("forked").provider_job_id.size) })
    work("-r", "#{__dir__}/jobs.rb", "-q", "default", "-q", "low", "-c", "1") { notes.size >= 5 }
    assert_equal %w[urgent a b forked low!], notes
  end

  def test_retry_on_of_a_unique_job_in_the_executor_and_other_classes
    ids = %w[first second].map { |text| Probe::FlakyJob.perform_later(7, text).provider_job_id }
    assert_equal(*ids)
    client.submit("active_job", { job_class: "File" })
    dead = -> { client.call("ListDead").fetch("jobs", []).map { |job| job["message"] } }
    work("-r", "#{__dir__}/jobs.rb") { dead.call.size == 2 }
    assert_equal ["first 1 true", "first 2 true", "first 3 true"], notes
    assert_equal ["File is not a job class", "no"], dead.call.sort
  end

  def test_jobs_do_not_wait_in_a_worker_behind_a_slow_one
    seen = Queue.new
    finish = Queue.new
    handler = ->(n, _) { n == 900 ? finish.pop : seen.push(n).size }
    ids = client.submit_all(Array.new(1000) { |n| ["count", n, { queue: "short" }] })
    workers = Array.new(2) { client.worker({ "count" => handler }, queues: ["short"], concurrency: 1) }
    threads = [Thread.new { workers.first.run }]
    Timeout.timeout(90) do
      sleep 0.05 until finish.num_waiting == 1
      threads << Thread.new { workers.last.run }
      ids.last(99).each { |id| client.result(id) }
    end
    finish << 0
    workers.each(&:stop)
    threads.each(&:join)
    assert_equal [*0..899, *901..999], Array.new(seen.size) { seen.pop }.sort
  end

  # The class stands in for the base class of Rails 8. nightly/transaction_test.rb has the real one.
  def test_jobs_wait_for_the_commit_unless_the_application_has_chosen_otherwise
    base = Class.new(ActiveJob::Base) { class_attribute :enqueue_after_transaction_commit, default: false }
    Fanfold::AfterCommit.install(base)
    immediate = Class.new(base) { self.enqueue_after_transaction_commit = false }
    elsewhere = Class.new(base) { self.queue_adapter = :inline }
    assert_equal [true, false, false], [Class.new(base), immediate, elsewhere].map(&:enqueue_after_transaction_commit)
  end

  def test_errors_have_codes_and_a_bulk_names_what_it_has_stored
    assert_equal "NOT_FOUND", assert_raises(Fanfold::Error) { client.call("GetSchedule", name: "none") }.code
    stored = []
    error = assert_raises(Fanfold::Error) { client.submit_all([["no name", 1], ["t", 2]]) { |i, _| stored << i } }
    assert_equal ["INVALID", [1]], [error.code, stored]
  end
end
