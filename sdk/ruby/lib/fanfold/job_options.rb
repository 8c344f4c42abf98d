# frozen_string_literal: true

require_relative "sidekiq_options"

module Fanfold
  # What every Active Job class gains.
  module JobOptions
    # Sets attempts, timeout, at_most_once, and the unique key: true for all arguments, or a
    # function of them. With result: true, the value of perform is stored for Client#result.
    def fanfold_options(**options)
      options.assert_valid_keys(:attempts, :timeout, :at_most_once, :unique, :result)
      require "active_support/json" if options[:result] # for as_json, outside Rails
      @fanfold_attempts = options[:attempts] if options.key?(:attempts) # not inherited; for SidekiqOptions
      self.fanfold_settings = fanfold_settings.merge(options)
    end

    # Creates or updates a schedule, as Client#schedule does.
    def fanfold_schedule(id, arguments = [], cron: nil, zone: nil, every: nil, overlap: nil)
      task, input, options = ActiveJob::QueueAdapters::FanfoldAdapter.submission(new(*arguments))
      input = input.except("job_id", "enqueued_at") # each run has its own
      if options[:unique] && overlap.to_s.casecmp?("allow")
        Warnings.once("#{self}: unique has no effect on the runs of the schedule #{id}")
      end
      Fanfold.client.schedule(id, task, input, cron:, zone:, every:, overlap:, **options.except(:unique, :delay))
    end

    # For the adapter: the options of Client#submit that follow from a job's declarations.
    def self.of(job) # :nodoc:
      priority = job.priority
      unless priority.nil? || (0..9).cover?(priority)
        raise ArgumentError, "#{job.class}: priorities go from 0, the first, to 9, but it has #{priority}"
      end

      settings = SidekiqOptions.apply(job.class, job.class.fanfold_settings).except(:result)
      settings.merge(name: job.class.name.gsub("::", "."), queue: job.queue_name, priority:)
    end
  end
end
