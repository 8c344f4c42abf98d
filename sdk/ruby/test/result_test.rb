# frozen_string_literal: true

require_relative "helper"

class ResultTest < FanfoldTest
  class SumJob < ActiveJob::Base
    fanfold_options result: true
    retry_on IOError, wait: 0
    discard_on KeyError
    before_perform { throw :abort if arguments.first == "abort" }

    def perform(how, plus: 0)
      raise IOError if how == "retry" && executions < 3
      raise KeyError, "gone" if how == "discard"

      how == "cycle" ? [].tap { |outer| outer << outer } : { sum: executions + plus }
    end
  end

  class SilentJob < SumJob
    fanfold_options result: false
  end

  class PatientJob < ActiveJob::Base
    fanfold_options result: true
    retry_on StandardError, wait: 0
    rescue_from(Fanfold::RetryAfter) { |error| raise error }

    def perform
      raise Fanfold::RetryAfter, 0 if executions == 1 && Fanfold.current.number == 1

      Fanfold.current.number
    end
  end

  def setup
    super
    use_own_namespace
  end

  def result_of(job) = client.result(job.provider_job_id)

  def test_a_result_is_stored_on_request_and_only_for_finished_work
    with_worker do
      assert_equal({ "sum" => 5 }, result_of(SumJob.perform_later("plain", plus: 4)))
      assert_equal({ "sum" => 3 }, result_of(SumJob.perform_later("retry")))
      assert_nil result_of(SilentJob.perform_later("plain"))
      { "discard" => "gone", "abort" => "callback", "cycle" => "cannot be serialized" }.each do |how, why|
        assert_includes assert_raises(Fanfold::Error) { result_of(SumJob.perform_later(how)) }.message, why
      end
    end
  end

  def test_the_guides_handler_lets_a_chosen_delay_pass_retry_on
    with_worker { assert_equal 2, result_of(PatientJob.perform_later) }
  end

  class CatchAllJob < ActiveJob::Base
    retry_on Exception, wait: 0
    after_enqueue { File.write("notes", "enqueued") }

    def perform
      Fanfold.current.stop(:shutdown)
      Fanfold.current.check!
    end
  end

  def report_of(input)
    attempt = Fanfold::Attempt.new({ "task" => "t", "input" => input }, "1")
    JSON.parse(attempt.run("t" => ActiveJob::QueueAdapters::FanfoldAdapter))
  end

  def test_retry_on_does_not_copy_a_stopped_job
    use_own_namespace
    assert report_of(CatchAllJob.new.serialize)["release"]
    assert_empty notes
  end

  def test_an_input_that_is_no_job_has_no_effect
    [5, {}, { "job_class" => "String" }].each { |input| assert report_of(input).dig("error", "noEffect") }
  end

  def test_odd_progress_is_made_valid
    attempt = Fanfold::Attempt.new({ "lease" => "x" }, "1")
    attempt.progress(Float::NAN, -1, "\xFF" * 300)
    assert_equal({ lease: "x", done: 0, total: 0, note: "\uFFFD" * 255 }, attempt.latest_progress)
  end
end
