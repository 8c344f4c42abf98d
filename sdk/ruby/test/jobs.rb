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
end
