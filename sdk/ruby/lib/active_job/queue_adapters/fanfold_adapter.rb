# frozen_string_literal: true

require "active_job"
require_relative "../../fanfold/after_commit"
require_relative "../../fanfold/job_options"

module ActiveJob
  # Active Job looks for adapters here.
  module QueueAdapters
    # The adapter for config.active_job.queue_adapter = :fanfold.
    #
    # All classes share one task, so a worker can run those that load lazily. The class gives the
    # job its workflow's name.
    class FanfoldAdapter < (const_defined?(:AbstractAdapter) ? AbstractAdapter : Object)
      TASK = "active_job"

      def enqueue(job) = enqueue_at(job, nil)

      def enqueue_at(job, time)
        job.provider_job_id = Fanfold.client.submit_all([self.class.submission(job, time)]).first
      end

      def enqueue_all(jobs)
        Fanfold.client.submit_all(jobs.map { |job| self.class.submission(job, job.scheduled_at) }) do |i, id|
          jobs[i].provider_job_id = id
          jobs[i].try(:successfully_enqueued=, true)
        end.size
      end

      # Rails 7.2 asks this. Fanfold::AfterCommit does the same for Rails 8.
      def enqueue_after_transaction_commit? = true

      # A continuation asks this at each checkpoint. Rails passes the job from 8.2 on.
      def stopping?(_job = nil) = Fanfold.current&.draining? || false

      class << self
        def submission(job, time = nil)
          input = job.serialize
          delay = time && (time.to_f - Time.now.to_f)
          [TASK, input, Fanfold::JobOptions.of(job).update(delay:, unique: unique(job, input))]
        end

        # The handler of TASK.
        def call(input, attempt)
          application = Rails.application if defined?(Rails.application)
          application ? application.reloader.wrap { execute(input, attempt) } : execute(input, attempt)
        end

        private

        def execute(input, attempt)
          name = input["job_class"] if input.is_a?(Hash)
          raise Fanfold::NoEffect, "the input names no job_class" unless name.is_a?(String)

          job_class = name.constantize
          raise Fanfold::NoEffect, "#{name} is not a job class" unless job_class < ActiveJob::Base

          data = { "job_id" => attempt.job }.merge(input, "provider_job_id" => attempt.job)
          return Fanfold::JobResult.execute(data) if job_class.fanfold_settings[:result]

          ActiveJob::Base.execute(data)
          nil
        end

        def unique(job, input)
          return unless (by = job.class.fanfold_settings[:unique])

          key = JSON.generate(by == true ? input["arguments"] : Arguments.serialize([by.call(*job.arguments)]))
          # retry_on enqueues while the failed job still holds the key, and must not count as its duplicate.
          { key: OpenSSL::Digest.hexdigest("SHA256", key), onConflict: job.executions.positive? ? "wait" : "existing" }
        end
      end
    end
  end
end

ActiveSupport.on_load(:active_job) do
  class_attribute :fanfold_settings, instance_accessor: false, default: {}.freeze
  extend Fanfold::JobOptions
  Fanfold::AfterCommit.install(self)

  # The cluster repeats an interrupted job, so retry_on must not enqueue a second one.
  def rescue_with_handler(error) = Fanfold.current&.interrupted? ? nil : super
end
