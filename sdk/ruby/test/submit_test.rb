# frozen_string_literal: true

require_relative "helper"

class SubmitTest < FanfoldTest
  # Passes the client's submissions to the block, with their number and a way to send them.
  def intercept
    use_own_namespace
    tries = 0
    client.define_singleton_method(:post) do |method, request|
      forward = -> { super(method, request) }
      method == "SubmitJobs" ? yield(tries += 1, request[:jobs], forward) : forward.call
    end
  end

  def test_an_unknown_outcome_says_how_to_repeat
    intercept do |try, _, forward|
      response = forward.call
      code = { 1 => "OUTCOME_UNKNOWN", 2 => "FORBIDDEN" }[try]
      code ? raise(Fanfold::Error.new(code, "failed")) : response
    end
    error = assert_raises(Fanfold::Error) { client.submit("t", 1) }
    assert_equal "OUTCOME_UNKNOWN", error.code
    assert_includes error.message, "id: #{error.job_ids.first.inspect}"
    client.submit("t", 1, id: error.job_ids.first)
    assert_equal(error.job_ids, client.call("ListJobs")["jobs"].map { |job| job["id"] })
  end

  def test_an_unknown_outcome_says_that_a_unique_key_needs_more_than_an_id
    intercept { |try, _, _| raise Fanfold::Error.new(try == 1 ? "OUTCOME_UNKNOWN" : "FORBIDDEN", "failed") }
    error = assert_raises(Fanfold::Error) { client.submit("t", 1, unique: "k") }
    assert_includes error.message, "a repeat can still create one"
  end

  def test_a_retry_that_creates_a_job_under_a_unique_key_warns
    intercept { |try, _, forward| try.odd? ? raise(Fanfold::Error.new("OUTCOME_UNKNOWN", "lost")) : forward.call }
    logged = []
    Fanfold.stub(:log, ->(line) { logged << line }) do
      client.submit("t", 1, unique: "a", key: "k")
      assert_empty logged.grep(/after a lost response/)
      client.submit("t", 2, unique: "b")
    end
    refute_empty logged.grep(/after a lost response/)
  end

  def test_jobs_keep_their_order_through_retries
    stored = []
    intercept do |try, jobs, _|
      raise Fanfold::Error.new("NO_LEADER", "failed") if try == 2

      accepted = jobs.first(400).map { |job| job[:id] }
      stored.concat(accepted)
      rejected = jobs.drop(400).map { { "error" => { "code" => "OVERLOADED" } } }
      { "results" => accepted.map { |id| { "id" => id } } + rejected }
    end
    assert_equal client.submit_all(Array.new(1500) { |i| ["t", i, { unique: "k" }] }), stored
  end
end
