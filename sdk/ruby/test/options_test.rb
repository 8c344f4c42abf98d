# frozen_string_literal: true

require_relative "helper"
require "sidekiq"

class OptionsTest < FanfoldTest
  class ChargeJob < Probe::NoteJob
    include Sidekiq::Worker::Options # as Sidekiq's engine does for every job class

    def perform
      super(self.class.name.demodulize)
      raise IOError
    end
  end

  def setup
    super
    use_own_namespace
  end

  def job_class(name, parent = ChargeJob, &body) = self.class.const_set(name, Class.new(parent, &body))

  def warnings = @log.string.scan(/fanfold: OptionsTest::(.*)/).flatten

  def test_sidekiq_retry_and_at_most_once_limit_the_runs
    never = job_class("Never") { sidekiq_options retry: false }
    base = job_class("Base") { fanfold_options attempts: 5 }
    classes = [
      job_class("Nearer", base) { sidekiq_options retry: false },
      never,
      job_class("Inherited", never),
      job_class("Zero") { sidekiq_options retry: 0 },
      job_class("Two") { sidekiq_options retry: 2 },
      job_class("Own", never) { fanfold_options attempts: 2 },
      job_class("Once") { fanfold_options at_most_once: true }
    ]
    with_worker { classes.each { |one| exhaust(one.perform_later.provider_job_id) } }
    assert_equal %w[Nearer Never Inherited Zero Two Two Two Own Own Once], notes
    assert_equal ["Own: fanfold_options overrides sidekiq_options retry"], warnings
  end

  def test_what_would_have_no_effect_is_rejected
    habits = job_class("Habits") do
      sidekiq_options dead: false, unique_for: 60, queue: :default, retry: 1_000_000
      sidekiq_retry_in { 1 }
      sidekiq_retries_exhausted { nil }
    end
    names = "sidekiq_options dead, sidekiq_options unique_for, sidekiq_retry_in, sidekiq_retries_exhausted"
    assert_includes assert_raises(ArgumentError) { habits.perform_later }.message, names
    assert job_class("Harmless") { sidekiq_options dead: true, queue: :low, backtrace: 5 }.perform_later
  end

  def test_a_priority_out_of_range_is_rejected
    assert ChargeJob.set(priority: 9).perform_later
    [-1, 10].each { |priority| assert_raises(ArgumentError) { ChargeJob.set(priority:).perform_later } }
  end

  def test_the_overlap_policy_reaches_the_schedule
    unique = job_class("Unique") { fanfold_options unique: true }
    stored = [nil, :allow, :queue_one, "cancel-old"].map do |overlap|
      unique.fanfold_schedule("rent", every: 1.day, overlap:)
      client.call("GetSchedule", name: "rent").dig("schedule", "schedule", "overlap")
    end
    assert_equal %w[SKIP ALLOW QUEUE_ONE CANCEL_OLD], stored
    assert_equal ["Unique: unique has no effect on the runs of the schedule rent"], warnings
    assert_equal "INVALID", assert_raises(Fanfold::Error) { unique.fanfold_schedule("x", every: 9, overlap: :no) }.code
  end
end
