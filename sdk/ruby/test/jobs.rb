# frozen_string_literal: true

require "./config/environment"

Rails.application.executor.to_run { Thread.current[:in_executor] = true }
Rails.application.executor.to_complete { Thread.current[:in_executor] = false }

module Probe
  class NoteJob < ActiveJob::Base
    def perform(text, suffix: "") = File.write("notes", "#{text}#{suffix}\n", mode: "a")
  end

  class FlakyJob < NoteJob
    fanfold_options unique: ->(id, _) { id }, attempts: 1
    retry_on IOError, wait: 0, attempts: 3

    def perform(_id, text)
      super("#{text} #{executions} #{Thread.current[:in_executor]}")
      raise IOError, "no"
    end
  end

  # Stands in for ActiveJob::Continuable, which needs Rails 8.1. At each checkpoint that asks the
  # adapter, from 8.2 on with the job, and then enqueues the job again with its cursor.
  class ImportJob < NoteJob
    queue_as :import
    fanfold_options unique: -> { "one" }

    def cursor = @cursor || 0

    def serialize = super.merge("cursor" => cursor)

    def deserialize(data)
      super
      @cursor = data["cursor"]
    end

    def perform
      super("from #{cursor}")
      @cursor = cursor + 1
      adapter = self.class.queue_adapter
      sleep 0.02 until adapter.stopping? && adapter.stopping?(self)
      retry_job(wait: 1.hour)
      super("resumes as #{provider_job_id}")
    end
  end
end
