# frozen_string_literal: true

# It needs Rails 8.
require "active_record"
require_relative "../helper"

# An adapter that sends no SQL is enough, because Active Record tracks its transactions itself.
class NoDatabase < ActiveRecord::ConnectionAdapters::AbstractAdapter
  def active? = true
  def reconnect = nil
end
ActiveRecord::ConnectionAdapters.register("none", "NoDatabase", __FILE__)
ActiveRecord::Base.establish_connection(adapter: "none")

class TransactionTest < FanfoldTest
  class ImmediateJob < Probe::NoteJob
    self.enqueue_after_transaction_commit = false
  end

  def setup
    super
    use_own_namespace
  end

  def jobs = client.call("ListJobs").fetch("jobs", []).size

  def enqueue_and_roll_back(job_class)
    ActiveRecord::Base.transaction do
      job_class.perform_later("text")
      raise ActiveRecord::Rollback
    end
  end

  def test_a_job_is_enqueued_after_the_commit
    ActiveRecord::Base.transaction do
      Probe::NoteJob.perform_later("text")
      assert_equal 0, jobs
    end
    assert_equal 1, jobs
  end

  def test_a_rollback_enqueues_nothing
    enqueue_and_roll_back(Probe::NoteJob)
    assert_equal 0, jobs
  end

  def test_a_class_can_choose_otherwise
    enqueue_and_roll_back(ImmediateJob)
    assert_equal 1, jobs
  end

  def test_the_configuration_can_choose_otherwise
    Rails.application.config.active_job.enqueue_after_transaction_commit = false
    enqueue_and_roll_back(Probe::NoteJob)
    assert_equal 1, jobs
  ensure
    Rails.application.config.active_job.delete(:enqueue_after_transaction_commit)
  end
end
